//! Which files belong to cachewright, and which do not.

use std::os::unix::fs::{MetadataExt, PermissionsExt};

use super::{Place, WORK, deployment, spec};
use crate::support::cli::{finish, program};

const CONF: &str = "s/a-6379/redis.conf";

#[test]
fn unchanged_files_are_not_written_again() {
    let place = Place::new();
    let one = place.spec("one.toml", &spec(2, 10));
    place.rendered(&one);
    let stamp = |path: &str| {
        let metadata = std::fs::metadata(place.out().join(path)).unwrap();
        (metadata.ino(), metadata.mtime_nsec(), metadata.mtime())
    };
    let paths = [CONF, "manifest.json"];
    let before = paths.map(stamp);
    let run = place.rendered(&one);
    assert_eq!(paths.map(stamp), before);
    assert!(run.err.starts_with("0 files written to ") && run.err.contains("unchanged"), "{}", run.err);
    // A change to one node does not affect the other.
    let node = format!("{}[redis.s.nodes.a-6380.config]\nhz = 20\n", spec(2, 10));
    place.rendered(&place.spec("two.toml", &node));
    assert_eq!(stamp(CONF), before[0]);
    assert_ne!(stamp("manifest.json"), before[1]);
}

#[test]
fn files_that_are_no_longer_rendered_are_removed_with_their_folders() {
    let place = Place::new();
    place.rendered(&place.spec("one.toml", &spec(3, 10)));
    assert!(place.out().join("s/a-6381/redis.conf").exists());
    let two = place.spec("two.toml", &deployment("other", 1, 10));
    let run = place.rendered(&two);
    assert!(run.err.contains("removed"), "{}", run.err);
    assert_eq!(place.tree(), place.clean(&two));
    assert!(!place.out().join("s").exists());
}

#[test]
fn files_of_another_spec_are_not_replaced() {
    let place = Place::new();
    place.rendered(&place.spec("one.toml", &spec(2, 10)));
    let before = place.tree();
    let other = place.spec("two.toml", &spec(1, 20).replace("name = \"t\"", "name = \"u\""));
    for run in [place.render(&other), place.check(&other)] {
        assert_eq!((run.code, run.out.as_str()), (Some(2), ""), "{run:?}");
        for word in ["manifest.json", "`t`", "`u`", "another folder", "`\"spec\": \"u\"`"] {
            assert!(run.err.contains(word), "no {word}: {}", run.err);
        }
    }
    assert_eq!(place.tree(), before);
    // The advice about renamed specs works.
    let manifest = place.out().join("manifest.json");
    let text = std::fs::read_to_string(&manifest).unwrap();
    std::fs::write(&manifest, text.replace("\"spec\": \"t\"", "\"spec\": \"u\"")).unwrap();
    place.rendered(&other);
    assert_eq!(place.tree(), place.clean(&other));
}

#[test]
fn repairs_are_reported() {
    let place = Place::new();
    let one = place.spec("one.toml", &spec(2, 10));
    place.rendered(&one);
    let conf = place.out().join(CONF);
    std::fs::set_permissions(&conf, std::fs::Permissions::from_mode(0o600)).unwrap();
    let run = place.rendered(&one);
    assert!(run.err.contains("the mode of 1 file corrected") && !run.err.contains("by hand"), "{}", run.err);
    std::fs::write(&conf, "hz 99\n").unwrap();
    let run = place.rendered(&one);
    let warning =
        format!("warning: 1 file had been changed by hand, and these changes were overwritten: {CONF}\n");
    assert!(run.err.starts_with(&warning) && run.err.contains("\n1 file written to "), "{}", run.err);
    // Changes from the spec do not count as manual changes.
    let run = place.rendered(&place.spec("one.toml", &spec(2, 20)));
    assert!(!run.err.contains("by hand"), "{}", run.err);
    let many = place.spec("one.toml", &spec(7, 20));
    place.rendered(&many);
    for port in 6379..6386 {
        std::fs::write(place.out().join(format!("s/a-{port}/redis.conf")), "hz 9\n").unwrap();
    }
    let run = place.rendered(&many);
    assert!(run.err.contains("7 files had been") && run.err.contains(" and 2 more\n"), "{}", run.err);
}

#[test]
fn foreign_files_are_not_touched() {
    let place = Place::new();
    let one = place.spec("one.toml", &spec(2, 10));
    std::fs::create_dir_all(place.out().join("s/a-6380")).unwrap();
    let foreign = ["README.md", "s/notes.txt", "s/a-6380/redis.conf.bak"];
    for path in foreign {
        std::fs::write(place.out().join(path), "mine\n").unwrap();
    }
    place.rendered(&one);
    place.rendered(&place.spec("two.toml", &deployment("other", 1, 10)));
    for path in foreign {
        assert_eq!(std::fs::read(place.out().join(path)).unwrap(), b"mine\n", "{path}");
    }
    assert!(!place.out().join(CONF).exists());
}

#[test]
fn a_foreign_file_in_the_way_is_not_replaced() {
    let place = Place::new();
    let one = place.spec("one.toml", &spec(2, 10));
    std::fs::create_dir_all(place.out().join("s/a-6379")).unwrap();
    std::fs::write(place.out().join(CONF), "mine\n").unwrap();
    let before = place.tree();
    let run = place.render(&one);
    assert_eq!(run.code, Some(2));
    assert!(run.err.contains(CONF) && run.err.contains("in the way"), "{}", run.err);
    assert_eq!(place.tree(), before);
    // A file with exactly the right content is accepted, whoever created it.
    std::fs::write(place.out().join(CONF), &place.clean(&one)[CONF].1).unwrap();
    place.rendered(&one);
    assert_eq!(place.tree(), place.clean(&one));
}

#[test]
fn manual_changes_are_replaced_as_long_as_the_file_is_rendered() {
    let place = Place::new();
    let one = place.spec("one.toml", &spec(2, 10));
    place.rendered(&one);
    std::fs::write(place.out().join(CONF), "port 1\n").unwrap();
    place.rendered(&one);
    assert_eq!(place.tree(), place.clean(&one));
    // When it is no longer rendered, it belongs to them.
    std::fs::write(place.out().join(CONF), "port 1\n").unwrap();
    let two = place.spec("two.toml", &deployment("other", 1, 10));
    let run = place.rendered(&two);
    assert!(run.err.contains("warning: ") && run.err.contains(CONF), "{}", run.err);
    assert_eq!(std::fs::read(place.out().join(CONF)).unwrap(), b"port 1\n");
    assert!(!place.out().join("s/a-6380").exists());
    let again = place.rendered(&two);
    assert!(!again.err.contains("warning: "), "said once: {}", again.err);
}

#[test]
fn modes_are_corrected_without_writing() {
    let place = Place::new();
    let one = place.spec("one.toml", &spec(2, 10));
    place.rendered(&one);
    let path = place.out().join(CONF);
    let before = std::fs::metadata(&path).unwrap();
    std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o777)).unwrap();
    place.rendered(&one);
    let after = std::fs::metadata(&path).unwrap();
    assert_eq!(after.mode(), before.mode());
    assert_eq!((after.ino(), after.mtime_nsec()), (before.ino(), before.mtime_nsec()));
}

#[test]
fn missing_files_and_manifests_are_restored() {
    let place = Place::new();
    let one = place.spec("one.toml", &spec(2, 10));
    place.rendered(&one);
    std::fs::remove_file(place.out().join(CONF)).unwrap();
    place.rendered(&one);
    std::fs::remove_file(place.out().join("manifest.json")).unwrap();
    place.rendered(&one);
    assert_eq!(place.tree(), place.clean(&one));
}

#[test]
fn no_temporary_files_are_left() {
    let place = Place::new();
    let one = place.spec("one.toml", &spec(2, 10));
    // Possible leftovers of an old killed run.
    let work = place.out().join(WORK);
    std::fs::create_dir_all(work.join("staged/s/a-1")).unwrap();
    std::fs::write(work.join("staged/s/a-1/redis.conf"), "port 1\n").unwrap();
    std::fs::write(work.join("pending-0.new"), "{").unwrap();
    place.rendered(&one);
    assert_eq!(place.tree(), place.clean(&one));
    assert!(!work.exists());
}

#[test]
fn files_with_secrets_are_private() {
    let place = Place::new();
    let text =
        spec(1, 10).replace("config = {", "config = { requirepass = { env = \"CW_OUTPUT_PASSWORD\" },");
    let one = place.spec("one.toml", &text);
    place.rendered(&one);
    let mode = || std::fs::metadata(place.out().join("s/a/redis.conf")).unwrap().mode() & 0o777;
    assert_eq!(mode(), 0o640);
    let mut command = program();
    command.arg("render").arg(&one).arg("-o").arg(place.out()).arg("--with-secrets");
    let run = finish(command.env("CW_OUTPUT_PASSWORD", "hunter2"));
    assert_eq!(run.code, Some(0), "{run:?}");
    assert_eq!(mode(), 0o600);
}

/// One of our files becomes a folder, and the reverse: files of earlier runs are never in the way.
#[test]
fn files_can_become_folders_and_the_reverse() {
    let place = Place::new();
    std::fs::create_dir(place.path("templates")).unwrap();
    std::fs::write(place.path("templates/x.j2"), "{{ node.name }}\n").unwrap();
    let with = |name: &str, path: &str| place.spec(name, &super::with_artifact(path));
    let (flat, deep) = (with("flat.toml", "x"), with("deep.toml", "x/y"));
    for (from, to) in [(&flat, &deep), (&deep, &flat)] {
        let _ = std::fs::remove_dir_all(place.out());
        place.rendered(from);
        let before = place.tree();
        let check = place.check(to);
        assert_eq!(check.code, Some(1), "{check:?}");
        assert_eq!(place.tree(), before);
        let run = place.rendered(to);
        assert!(!run.err.contains("warning"), "{}", run.err);
        assert_eq!(place.tree(), place.clean(to));
        // Files of others, or with manual changes, stay.
        std::fs::remove_dir_all(place.out()).unwrap();
        place.rendered(from);
        let theirs = if *from == flat { "s/a-6379/x" } else { "s/a-6379/x/theirs" };
        std::fs::write(place.out().join(theirs), "mine\n").unwrap();
        let before = place.tree();
        let run = place.render(to);
        assert_eq!(run.code, Some(2), "{run:?}");
        assert!(run.err.contains("should be there\nmove it away"), "{}", run.err);
        assert_eq!(place.tree(), before);
        assert_eq!(place.check(to).code, Some(2));
    }
}
