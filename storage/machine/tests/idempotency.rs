//! Idempotency keys, which exist since level 5.

use zyflow_machine::Level;
use zyflow_machine::command::{Body, Command};
use zyflow_machine::id::RequestId;
use zyflow_machine::outcome::{Outcome, Reject};

use crate::harness::{Node, command};

fn send(node: &mut Node, request: &str, body: Body) -> Outcome {
    let request = Some(RequestId::keyed(b"key", request.as_bytes()));
    node.apply(vec![Command { request, ..command(body) }]).outcomes.remove(0)
}

fn create(name: &str) -> Body {
    Body::CreateProject { name: name.to_owned(), files: vec!["tasks.md".to_owned()] }
}

#[test]
fn only_an_accepted_command_uses_up_a_key() {
    let node = &mut Node::default();
    node.run(Body::RaiseLevel { to: Level(4) });
    assert_eq!(send(node, "a", create("web")), Outcome::Rejected(Reject::SessionExpired));

    node.run(Body::RaiseLevel { to: Level(5) });
    assert!(matches!(send(node, "a", Body::CloseSession), Outcome::Accepted { .. }));
    assert!(matches!(send(node, "a", create("")), Outcome::Rejected(_)));
    let first = send(node, "a", create("web"));
    assert!(matches!(first, Outcome::Accepted { .. }));
    for retry in [Body::CloseSession, create("web")] {
        assert_eq!(send(node, "a", retry), Outcome::Duplicate(Box::new(first.clone())));
    }
    assert!(matches!(send(node, "b", create("app")), Outcome::Rejected(Reject::Invalid(_))));
}
