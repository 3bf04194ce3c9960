//! Places that cannot or must not be written to.

use std::ffi::OsStr;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::{Place, WORK, spec, tree};
use crate::support::cli::{Run, finish, program, unprivileged};
use crate::support::files::set_mode;
use crate::support::tools::succeed;

const CONF: &str = "s/a-6379/redis.conf";

#[track_caller]
fn refused(run: &Run, words: &[&str]) {
    assert_eq!(run.code, Some(2), "{run:?}");
    for word in words {
        assert!(run.err.contains(word), "no {word}: {}", run.err);
    }
    assert!(!run.err.contains("os error") && run.err.starts_with("error: "), "{}", run.err);
}

#[test]
fn links_do_not_lead_outside() {
    let place = Place::new();
    let one = place.spec("one.toml", &spec(2, 10));
    let elsewhere = place.path("elsewhere");
    for (link, target) in [
        ("s", "elsewhere"),
        ("s/a-6379", "elsewhere"),
        (CONF, "elsewhere/file"),
        (WORK, "elsewhere"),
        ("manifest.json", "elsewhere/file"),
    ] {
        std::fs::create_dir_all(place.out().join(link).parent().unwrap()).unwrap();
        std::fs::create_dir_all(&elsewhere).unwrap();
        std::fs::write(elsewhere.join("file"), "mine\n").unwrap();
        symlink(place.path(target), place.out().join(link)).unwrap();
        refused(&place.render(&one), &[link, "symbolic link"]);
        assert_eq!(tree(&elsewhere).len(), 1, "{link}");
        assert_eq!(std::fs::read(elsewhere.join("file")).unwrap(), b"mine\n");
        std::fs::remove_dir_all(place.out()).unwrap();
        std::fs::remove_dir_all(&elsewhere).unwrap();
    }
}

#[test]
fn a_link_to_the_output_folder_is_the_users_choice() {
    let place = Place::new();
    let one = place.spec("one.toml", &spec(2, 10));
    std::fs::create_dir(place.path("real")).unwrap();
    symlink(place.path("real"), place.out()).unwrap();
    place.rendered(&one);
    assert_eq!(tree(&place.path("real")), place.clean(&one));
    // A broken link does not count.
    std::fs::remove_dir_all(place.path("real")).unwrap();
    refused(&place.render(&one), &["symbolic link"]);
}

#[test]
fn removing_does_not_follow_links() {
    let place = Place::new();
    let one = place.spec("one.toml", &spec(2, 10));
    place.rendered(&one);
    // The old files, behind a link.
    std::fs::rename(place.out().join("s"), place.path("kept")).unwrap();
    symlink(place.path("kept"), place.out().join("s")).unwrap();
    let kept = tree(&place.path("kept"));
    let run = place.rendered(&place.spec("two.toml", &super::deployment("other", 1, 10)));
    assert!(run.err.contains("warning: "), "{}", run.err);
    assert_eq!(tree(&place.path("kept")), kept);
}

#[test]
fn a_manifest_cannot_name_files_outside() {
    let place = Place::new();
    let one = place.spec("one.toml", &spec(2, 10));
    place.rendered(&one);
    let victim = place.spec("victim", "");
    let sha256 = "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855";
    for path in ["../victim", "s/../../victim", victim.to_str().unwrap(), "./../victim", "", "s/"] {
        let manifest = serde_json::json!({
            "format": 1, "spec": "t",
            "files": [{ "path": path, "sha256": sha256, "mode": "0644", "install": "replace", "deployment": "s" }],
        });
        std::fs::write(place.out().join("manifest.json"), manifest.to_string()).unwrap();
        refused(&place.render(&one), &["manifest.json", "outside the folder"]);
        assert!(victim.exists());
    }
}

#[test]
fn a_damaged_manifest_is_not_guessed_at() {
    let place = Place::new();
    let one = place.spec("one.toml", &spec(2, 10));
    place.rendered(&one);
    let path = place.out().join("manifest.json");
    let whole = std::fs::read_to_string(&path).unwrap();
    for damaged in
        ["", "{}", "[]", "\u{0}", &whole[..whole.len() / 2], &whole.replace("\"format\": 1", "\"format\": 2")]
    {
        std::fs::write(&path, damaged).unwrap();
        let before = place.tree();
        refused(&place.render(&one), &["manifest.json", "version control"]);
        refused(&place.check(&one), &["manifest.json"]);
        assert_eq!(place.tree(), before);
    }
    std::fs::write(&path, whole).unwrap();
    place.rendered(&one);
}

#[test]
fn wrong_types_of_files_are_refused() {
    let place = Place::new();
    let one = place.spec("one.toml", &spec(2, 10));
    let file = place.spec("file", "mine\n");
    refused(&finish(program().arg("render").arg(&one).arg("-o").arg(&file)), &["file", "is not a folder"]);
    refused(&finish(program().arg("render").arg(&one).arg("-o").arg(file.join("below"))), &["below"]);
    // A file in the place of a folder.
    std::fs::create_dir(place.out()).unwrap();
    std::fs::write(place.out().join("s"), "mine\n").unwrap();
    refused(&place.render(&one), &["out/s is a file, but a folder should be there"]);
    std::fs::remove_file(place.out().join("s")).unwrap();
    // A folder in the place of a file, and a pipe without a writer.
    std::fs::create_dir_all(place.out().join(CONF)).unwrap();
    refused(&place.render(&one), &[CONF, "is a folder, but a file should be there"]);
    std::fs::remove_dir(place.out().join(CONF)).unwrap();
    assert!(Command::new("mkfifo").arg(place.out().join(CONF)).status().unwrap().success());
    refused(&place.render(&one), &[CONF, "is a pipe, but a file should be there"]);
    std::fs::remove_file(place.out().join(CONF)).unwrap();
    place.rendered(&one);
    assert_eq!(place.tree(), place.clean(&one));
}

#[test]
fn a_folder_that_cannot_be_written_stays_as_it_is() {
    let place = Place::new();
    let one = place.spec("one.toml", &spec(2, 10));
    let two = place.spec("two.toml", &spec(2, 20));
    place.rendered(&one);
    let before = place.tree();
    let render =
        || finish(unprivileged(place.folder.path()).arg("render").arg(&two).arg("-o").arg(place.out()));
    set_mode(&place.out(), 0o555);
    refused(&render(), &["cannot write", "Permission denied"]);
    assert_eq!(place.tree(), before);
    // Only a subfolder: other files are not moved either.
    set_mode(&place.out(), 0o777);
    set_mode(&place.out().join("s/a-6380"), 0o555);
    set_mode(&place.out().join("s/a-6379"), 0o777);
    for path in before.keys().filter(|path| path.ends_with("redis.conf")) {
        set_mode(&place.out().join(path), 0o644);
    }
    let before = place.tree();
    refused(&render(), &["cannot write to", "a-6380", "Permission denied"]);
    assert_eq!(place.tree(), before);
    set_mode(&place.out().join("s/a-6380"), 0o755);
    // A file that cannot be read.
    set_mode(&place.out().join(CONF), 0o200);
    refused(&render(), &["cannot read", CONF, "Permission denied"]);
    set_mode(&place.out().join(CONF), 0o600);
    // A folder that cannot be created.
    let below = place.path("closed");
    std::fs::create_dir(&below).unwrap();
    set_mode(&below, 0o555);
    let run =
        finish(unprivileged(place.folder.path()).arg("render").arg(&two).arg("-o").arg(below.join("out")));
    refused(&run, &["cannot create the folder", "Permission denied"]);
    place.rendered(&two);
    assert_eq!(place.tree(), place.clean(&two));
}

/// A small separate file system.
struct Small {
    at: PathBuf,
}

impl Small {
    fn mount(at: &Path, size: &str) -> Self {
        std::fs::create_dir(at).unwrap();
        let options = format!("size={size},mode=777");
        succeed(Command::new("mount").args(["-t", "tmpfs", "-o", &options, "cachewright-test"]).arg(at));
        Small { at: at.to_owned() }
    }
}

impl Drop for Small {
    fn drop(&mut self) {
        let _ = Command::new("umount").args([OsStr::new("-l"), self.at.as_os_str()]).status();
    }
}

#[test]
#[ignore = "needs root: run scripts/test --hosts"]
fn a_full_disk_leaves_everything_as_it_was_as_root() {
    let place = Place::new();
    let small = Small::mount(&place.path("small"), "256k");
    let out = small.at.join("out");
    let render = |spec: &Path| finish(program().arg("render").arg(spec).arg("-o").arg(&out));
    let one = place.spec("one.toml", &spec(4, 10));
    let fits = render(&one);
    assert_eq!(fits.code, Some(0), "{fits:?}");
    let before = tree(&out);
    let large = place.spec("large.toml", &spec(1000, 20));
    let full = render(&large);
    refused(&full, &["No space left on device", "out/s/"]);
    assert_eq!(tree(&out), before);
    // The failed attempt uses no space, so smaller output still fits.
    let two = place.spec("two.toml", &spec(4, 20));
    assert_eq!(render(&two).code, Some(0));
    assert_eq!(tree(&out), place.clean(&two));
    // If there was nothing before, nothing is left.
    std::fs::remove_dir_all(&out).unwrap();
    refused(&render(&large), &["No space left on device"]);
    assert!(!out.exists());
}

#[test]
#[ignore = "needs root: run scripts/test --hosts"]
fn a_file_system_that_cannot_be_written_as_root() {
    let place = Place::new();
    let small = Small::mount(&place.path("small"), "1m");
    let out = small.at.join("out");
    let one = place.spec("one.toml", &spec(4, 10));
    assert_eq!(finish(program().arg("render").arg(&one).arg("-o").arg(&out)).code, Some(0));
    let read_only = Command::new("mount").args(["-o", "remount,ro"]).arg(&small.at).status().unwrap();
    assert!(read_only.success());
    let before = tree(&out);
    let two = place.spec("two.toml", &spec(4, 20));
    let run = finish(program().arg("render").arg(&two).arg("-o").arg(&out));
    refused(&run, &["cannot write", "Read-only file system"]);
    assert_eq!(tree(&out), before);
    // Comparing needs no write permission.
    let check =
        |spec: &Path| finish(program().args(["render", "--check"]).arg(spec).arg("-o").arg(&out)).code;
    assert_eq!((check(&one), check(&two)), (Some(0), Some(1)));
}

#[test]
fn one_writer_at_a_time() {
    let place = Place::new();
    let one = place.spec("one.toml", &spec(2, 10));
    place.rendered(&one);
    let before = place.tree();
    let lock = std::fs::File::open(place.out()).unwrap();
    lock.lock().unwrap();
    let two = place.spec("two.toml", &spec(2, 20));
    refused(&place.render(&two), &["another cachewright is writing", "lock"]);
    // Checking does not have to wait.
    assert_eq!(place.check(&one).code, Some(0));
    drop(lock);
    assert_eq!(place.tree(), before);
    place.rendered(&two);
}

/// An attacker could prepare a checkout with links in place of all names that a run uses itself.
#[test]
fn links_in_the_work_folder_are_not_followed() {
    for name in ["staged", ".gitignore", "pending-0.json"] {
        let place = Place::new();
        let one = place.spec("one.toml", &spec(2, 10));
        let precious = place.spec("precious", "mine\n");
        let work = place.out().join(WORK);
        for (target, content) in [(precious.clone(), Some("mine\n")), (place.path("made"), None)] {
            std::fs::create_dir_all(&work).unwrap();
            symlink(&target, work.join(name)).unwrap();
            let run = place.render(&one);
            if name == "pending-0.json" {
                refused(&run, &[name, "is a symbolic link, but a file should be there"]);
            } else {
                assert_eq!(run.code, Some(0), "{name}: {run:?}");
                assert_eq!(place.tree(), place.clean(&one), "{name}");
            }
            assert_eq!(std::fs::read_to_string(&target).ok().as_deref(), content, "{name}");
            std::fs::remove_dir_all(place.out()).unwrap();
        }
    }
}

#[test]
fn a_pipe_as_a_pending_manifest_does_not_block() {
    let place = Place::new();
    let one = place.spec("one.toml", &spec(2, 10));
    std::fs::create_dir_all(place.out().join(WORK)).unwrap();
    let pipe = place.out().join(WORK).join("pending-0.json");
    assert!(Command::new("mkfifo").arg(&pipe).status().unwrap().success());
    refused(&place.render(&one), &["pending-0.json", "is a pipe, but a file should be there"]);
}

#[test]
fn incomplete_manifests_of_killed_runs_are_removed() {
    let place = Place::new();
    let one = place.spec("one.toml", &spec(2, 10));
    std::fs::create_dir_all(place.out().join(WORK)).unwrap();
    std::fs::create_dir(place.out().join(WORK).join("staged")).unwrap();
    std::fs::write(place.out().join(WORK).join("staged/manifest.json"), "{").unwrap();
    place.rendered(&one);
    assert_eq!(place.tree(), place.clean(&one));
}
