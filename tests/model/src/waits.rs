//! What the rules tell the engine about their waits.

use super::script::{Schedule, Style, script};
use super::world::World;

/// The node of the model applies nothing before `deliver`, so each answer comes before its revision.
#[test]
fn the_revisions_of_a_new_session_and_of_an_edit_are_awaited_until_they_are_applied() {
    let schedule = Schedule { copies: 1, style: Style::Plain, is_bound: true, noise: 1, actions: Vec::new() };
    let mut world = World::new(&schedule, None);
    world.hear_all(0);
    let mut awaits_after = |actions: &str| {
        for action in &script(actions) {
            world.act(action);
        }
        (world.copies[0].syncer.as_mut().unwrap().awaits_revision(), world.proposals)
    };
    assert_eq!(awaits_after("0 step"), (false, 0));
    assert_eq!(awaits_after("0 save add 0; 0 step; 0 step; 0 step; 0 step"), (true, 0), "the session is open");
    assert_eq!(awaits_after("0 deliver; 0 step; 0 step"), (false, 1), "the edit is on its way");
    assert_eq!(awaits_after("0 step; 0 step"), (true, 1), "the edit is accepted");
    assert_eq!(awaits_after("0 deliver; 0 step"), (false, 1));
}
