//! Roots on a real file system, with every way around them that a path can take.

use std::fs;
use std::os::unix::fs::symlink;

use tempfile::TempDir;

use super::*;

struct Machine {
    folder: TempDir,
    roots: Roots,
}

impl Machine {
    /// `open` is the root, beside it is `closed`; each has a folder `app`. The node's data lies in the root.
    fn new() -> Self {
        let folder = tempfile::tempdir().unwrap();
        for made in ["open/app", "closed/app", "opening", "open/node/data", "open/keys"] {
            fs::create_dir_all(folder.path().join(made)).unwrap();
        }
        let file = |name: &str| folder.path().join(name);
        let roots = Roots {
            folders: vec![file("open")],
            own: vec![file("open/node/data"), file("open/keys/data.key")],
            home: None,
        };
        Self { folder, roots }
    }

    fn file(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    fn is_open(&self, name: &str) -> bool {
        match self.roots.check(&self.file(name)) {
            Ok(()) => true,
            Err(RootsError::Outside(roots)) => {
                assert_eq!(roots, self.file("open").display().to_string());
                false
            }
            Err(error) => panic!("{name}: {error}"),
        }
    }
}

#[test]
fn only_what_lies_below_a_root_is_open_however_it_is_spelled() {
    let machine = Machine::new();
    for open in ["open/app", "open//app/", "open/./app", "closed/../open/app", "open/not/yet", "open/not/../app"] {
        assert!(machine.is_open(open), "{open}");
    }
    let closed = ["closed/app", "opening", "", "open/../closed/app", "open/app/../../closed", "closed/not/yet"];
    for closed in closed.into_iter().chain(["open/not/../../closed/app", "open/../../../../../../../../.."]) {
        assert!(!machine.is_open(closed), "{closed}");
    }
}

#[test]
fn links_count_as_where_they_lead() {
    let machine = Machine::new();
    for (link, to) in [
        ("open/out", "closed"),
        ("closed/in", "open"),
        ("open/nowhere", "closed/nowhere"),
        ("open/round", "open/round"),
        ("open/again", "open/out"),
    ] {
        symlink(machine.file(to), machine.file(link)).unwrap();
    }
    for closed in ["open/out", "open/out/app", "open/out/not/yet", "open/again/app", "open/nowhere", "open/round/app"] {
        assert!(!machine.is_open(closed), "{closed}");
    }
    for open in ["closed/in/app", "open/out/in/app", "open/out/../open/app"] {
        assert!(machine.is_open(open), "{open}");
    }
}

#[test]
fn a_root_may_be_a_link_and_may_be_made_later() {
    let mut machine = Machine::new();
    machine.roots.folders = vec![machine.file("later")];
    let check = |name: &str| machine.roots.check(&machine.file(name)).is_ok();
    assert!(!check("later/app") && !check("open/app"));
    symlink(machine.file("open"), machine.file("later")).unwrap();
    assert!(check("later/app") && check("open/app") && !check("closed/app"));
    fs::remove_file(machine.file("later")).unwrap();
    fs::create_dir_all(machine.file("later/app")).unwrap();
    assert!(check("later/app") && !check("open/app"));
}

#[test]
fn without_roots_nothing_is_open() {
    let mut machine = Machine::new();
    machine.roots.folders.clear();
    assert_eq!(machine.roots.check(&machine.file("open/app")), Err(RootsError::NoRoots));
}

#[test]
fn data_and_keys_of_the_node_stay_its_own() {
    let machine = Machine::new();
    symlink(machine.file("open/node"), machine.file("open/alias")).unwrap();
    for own in ["open", "open/node", "open/node/data", "open/node/data/log", "open/keys", "open/alias/data"] {
        assert_eq!(machine.roots.check(&machine.file(own)), Err(RootsError::OfTheNode), "{own}");
    }
    assert!(machine.is_open("open/node/other") && machine.is_open("open/app"));
}

#[test]
fn the_home_of_a_person_counts_and_that_of_a_service_does_not() {
    let cases = [
        (PERSON_UID_MIN, false, true),
        // A unit of the system with `User=`.
        (PERSON_UID_MIN, true, false),
        (PERSON_UID_MIN - 1, false, false),
        (NOBODY_UID, false, false),
        (0, false, true),
        (0, true, false),
    ];
    let place = PathBuf::from("/srv/ann");
    for (uid, is_service, is_root) in cases {
        assert_eq!(
            home_of_person(uid, place.clone(), is_service),
            is_root.then(|| place.clone()),
            "{uid} {is_service}"
        );
    }
    for nowhere in ["/", "", "relative"] {
        assert_eq!(home_of_person(PERSON_UID_MIN, nowhere.into(), false), None, "{nowhere}");
    }
}
