//! Output paths that cannot or must not be written.
//!
//! `spec(nodes, hz)` is a spec whose deployment `s` has that many servers on the host `a`. Another `hz` changes the
//! redis.conf of each one, such as `s/a-6379/redis.conf`. `fresh_render` gives what a spec renders into an empty
//! directory.

use std::ffi::OsStr;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::Command;

use cachewright_test_servers::files::set_mode;
use cachewright_test_servers::tools::run_successfully;

use super::{WORK_DIR, Workspace, spec, tree};
use crate::support::cli::{Run, cachewright, capture, unprivileged};

const CONF: &str = "s/a-6379/redis.conf";

fn render_to(spec: &Path, out: &Path) -> Run {
    capture(cachewright().arg("render").arg(spec).arg("-o").arg(out))
}

/// Renders as a user other than root, because root ignores file permissions.
fn render_unprivileged(workspace: &Workspace, spec: &Path, out: &Path) -> Run {
    capture(unprivileged(workspace.dir.path()).arg("render").arg(spec).arg("-o").arg(out))
}

/// Asserts a readable error that contains all `words`, and no raw error number.
#[track_caller]
fn assert_fails(run: &Run, words: &[&str]) {
    assert_eq!(run.code, Some(2), "{run:?}");
    for word in words {
        assert!(run.err.contains(word), "no {word}: {}", run.err);
    }
    assert!(!run.err.contains("os error") && run.err.starts_with("error: "), "{}", run.err);
}

#[test]
fn links_do_not_lead_outside() {
    let workspace = Workspace::new();
    let spec_path = workspace.write_file("one.toml", &spec(2, 10));
    let elsewhere = workspace.path("elsewhere");
    for (link, target) in [
        ("s", "elsewhere"),
        ("s/a-6379", "elsewhere"),
        (CONF, "elsewhere/file"),
        (WORK_DIR, "elsewhere"),
        ("manifest.json", "elsewhere/file"),
    ] {
        std::fs::create_dir_all(workspace.out_dir().join(link).parent().unwrap()).unwrap();
        std::fs::create_dir_all(&elsewhere).unwrap();
        std::fs::write(elsewhere.join("file"), "mine\n").unwrap();
        symlink(workspace.path(target), workspace.out_dir().join(link)).unwrap();
        assert_fails(&workspace.render(&spec_path), &[link, "symbolic link"]);
        assert_eq!(tree(&elsewhere).len(), 1, "{link}");
        assert_eq!(std::fs::read(elsewhere.join("file")).unwrap(), b"mine\n");
        std::fs::remove_dir_all(workspace.out_dir()).unwrap();
        std::fs::remove_dir_all(&elsewhere).unwrap();
    }
}

#[test]
fn the_output_dir_may_be_a_symlink() {
    let workspace = Workspace::new();
    let spec_path = workspace.write_file("one.toml", &spec(2, 10));
    std::fs::create_dir(workspace.path("real")).unwrap();
    symlink(workspace.path("real"), workspace.out_dir()).unwrap();
    workspace.render_ok(&spec_path);
    assert_eq!(tree(&workspace.path("real")), workspace.fresh_render(&spec_path));
    // A dangling symlink is rejected.
    std::fs::remove_dir_all(workspace.path("real")).unwrap();
    assert_fails(&workspace.render(&spec_path), &["symbolic link"]);
}

#[test]
fn removing_does_not_follow_links() {
    let workspace = Workspace::new();
    let spec_path = workspace.write_file("one.toml", &spec(2, 10));
    workspace.render_ok(&spec_path);
    // Move the rendered files elsewhere, and leave a symlink to them in their place.
    std::fs::rename(workspace.out_dir().join("s"), workspace.path("kept")).unwrap();
    symlink(workspace.path("kept"), workspace.out_dir().join("s")).unwrap();
    let kept = tree(&workspace.path("kept"));
    let run =
        workspace.render_ok(&workspace.write_file("two.toml", &super::spec_with_deployment("other", 1, 10)));
    assert!(run.err.contains("warning: "), "{}", run.err);
    assert_eq!(tree(&workspace.path("kept")), kept);
}

#[test]
fn a_manifest_cannot_name_files_outside() {
    let workspace = Workspace::new();
    let spec_path = workspace.write_file("one.toml", &spec(2, 10));
    workspace.render_ok(&spec_path);
    let victim = workspace.write_file("victim", "");
    // The hash of an empty file, so that the victim looks like an unchanged file of an earlier run, which `render`
    // removes.
    let sha256 = "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855";
    for path in ["../victim", "s/../../victim", victim.to_str().unwrap(), "./../victim", "", "s/"] {
        let manifest = serde_json::json!({
            "format": 1, "spec": "t",
            "files": [{ "path": path, "sha256": sha256, "mode": "0644", "install": "replace", "deployment": "s" }],
        });
        std::fs::write(workspace.out_dir().join("manifest.json"), manifest.to_string()).unwrap();
        assert_fails(&workspace.render(&spec_path), &["manifest.json", "outside the output directory"]);
        assert!(victim.exists());
    }
}

#[test]
fn a_corrupt_manifest_is_an_error() {
    let workspace = Workspace::new();
    let spec_path = workspace.write_file("one.toml", &spec(2, 10));
    workspace.render_ok(&spec_path);
    let path = workspace.out_dir().join("manifest.json");
    let original = std::fs::read_to_string(&path).unwrap();
    for damaged in [
        "",
        "{}",
        "[]",
        "\u{0}",
        &original[..original.len() / 2],
        &original.replace("\"format\": 1", "\"format\": 2"),
    ] {
        std::fs::write(&path, damaged).unwrap();
        let before = workspace.output_tree();
        assert_fails(&workspace.render(&spec_path), &["manifest.json", "version control"]);
        assert_fails(&workspace.render_check(&spec_path), &["manifest.json"]);
        assert_eq!(workspace.output_tree(), before);
    }
    std::fs::write(&path, original).unwrap();
    workspace.render_ok(&spec_path);
}

#[test]
fn wrong_types_of_files_are_rejected() {
    let workspace = Workspace::new();
    let spec_path = workspace.write_file("one.toml", &spec(2, 10));
    let file = workspace.write_file("file", "mine\n");
    assert_fails(&render_to(&spec_path, &file), &["file", "is not a directory"]);
    assert_fails(&render_to(&spec_path, &file.join("below")), &["below"]);

    // A file in the place of a directory.
    std::fs::create_dir(workspace.out_dir()).unwrap();
    std::fs::write(workspace.out_dir().join("s"), "mine\n").unwrap();
    assert_fails(&workspace.render(&spec_path), &["out/s is a file, but a directory should be there"]);
    std::fs::remove_file(workspace.out_dir().join("s")).unwrap();

    // A directory in the place of a file, and a pipe without a writer.
    std::fs::create_dir_all(workspace.out_dir().join(CONF)).unwrap();
    assert_fails(&workspace.render(&spec_path), &[CONF, "is a directory, but a file should be there"]);
    std::fs::remove_dir(workspace.out_dir().join(CONF)).unwrap();
    assert!(Command::new("mkfifo").arg(workspace.out_dir().join(CONF)).status().unwrap().success());
    assert_fails(&workspace.render(&spec_path), &[CONF, "is a pipe, but a file should be there"]);
    std::fs::remove_file(workspace.out_dir().join(CONF)).unwrap();
    workspace.render_ok(&spec_path);
    assert_eq!(workspace.output_tree(), workspace.fresh_render(&spec_path));
}

#[test]
fn a_dir_that_cannot_be_written_stays_as_it_is() {
    let workspace = Workspace::new();
    let first_spec = workspace.write_file("one.toml", &spec(2, 10));
    let second_spec = workspace.write_file("two.toml", &spec(2, 20));
    workspace.render_ok(&first_spec);
    let before = workspace.output_tree();
    let render = || render_unprivileged(&workspace, &second_spec, &workspace.out_dir());

    // A read-only output directory.
    set_mode(&workspace.out_dir(), 0o555);
    assert_fails(&render(), &["cannot write", "Permission denied"]);
    assert_eq!(workspace.output_tree(), before);

    // If only one subdirectory is read-only, the files in writable directories are not replaced either.
    set_mode(&workspace.out_dir(), 0o777);
    set_mode(&workspace.out_dir().join("s/a-6380"), 0o555);
    set_mode(&workspace.out_dir().join("s/a-6379"), 0o777);
    for path in before.keys().filter(|path| path.ends_with("redis.conf")) {
        set_mode(&workspace.out_dir().join(path), 0o644);
    }
    let before = workspace.output_tree();
    assert_fails(&render(), &["cannot write to", "a-6380", "Permission denied"]);
    assert_eq!(workspace.output_tree(), before);
    for dir in ["s/a-6379", "s/a-6380"] {
        set_mode(&workspace.out_dir().join(dir), 0o755);
    }

    // A file that cannot be read.
    set_mode(&workspace.out_dir().join(CONF), 0o200);
    assert_fails(&render(), &["cannot read", CONF, "Permission denied"]);
    set_mode(&workspace.out_dir().join(CONF), 0o600);

    // A directory that cannot be created.
    let below = workspace.path("closed");
    std::fs::create_dir(&below).unwrap();
    set_mode(&below, 0o555);
    let run = render_unprivileged(&workspace, &second_spec, &below.join("out"));
    assert_fails(&run, &["cannot create the directory", "Permission denied"]);
    workspace.render_ok(&second_spec);
    assert_eq!(workspace.output_tree(), workspace.fresh_render(&second_spec));
}

/// A small separate file system.
struct Tmpfs {
    mount_point: PathBuf,
}

impl Tmpfs {
    fn mount(mount_point: &Path, size: &str) -> Self {
        std::fs::create_dir(mount_point).unwrap();
        let options = format!("size={size},mode=777");
        run_successfully(
            Command::new("mount").args(["-t", "tmpfs", "-o", &options, "cachewright-test"]).arg(mount_point),
        );
        Tmpfs { mount_point: mount_point.to_owned() }
    }
}

impl Drop for Tmpfs {
    fn drop(&mut self) {
        let _ = Command::new("umount").args([OsStr::new("-l"), self.mount_point.as_os_str()]).status();
    }
}

#[test]
#[ignore = "needs root: run scripts/test --faults"]
fn a_full_disk_leaves_everything_as_it_was_as_root() {
    let workspace = Workspace::new();
    let tmpfs = Tmpfs::mount(&workspace.path("small"), "512k");
    let out = tmpfs.mount_point.join("out");
    let render = |spec: &Path| render_to(spec, &out);
    let first_spec = workspace.write_file("one.toml", &spec(4, 10));
    let fits = render(&first_spec);
    assert_eq!(fits.code, Some(0), "{fits:?}");
    let before = tree(&out);
    let large = workspace.write_file("large.toml", &spec(1000, 20));
    let full = render(&large);
    assert_fails(&full, &["No space left on device", "out/s/"]);
    assert_eq!(tree(&out), before);
    // The failed attempt uses no space, so smaller output still fits.
    let second_spec = workspace.write_file("two.toml", &spec(4, 20));
    assert_eq!(render(&second_spec).code, Some(0));
    assert_eq!(tree(&out), workspace.fresh_render(&second_spec));
    // If the output directory did not exist before the failed run, it does not exist afterwards.
    std::fs::remove_dir_all(&out).unwrap();
    assert_fails(&render(&large), &["No space left on device"]);
    assert!(!out.exists());
}

#[test]
#[ignore = "needs root: run scripts/test --faults"]
fn a_read_only_file_system_is_an_error_as_root() {
    let workspace = Workspace::new();
    let tmpfs = Tmpfs::mount(&workspace.path("small"), "1m");
    let out = tmpfs.mount_point.join("out");
    let first_spec = workspace.write_file("one.toml", &spec(4, 10));
    assert_eq!(render_to(&first_spec, &out).code, Some(0));
    let read_only =
        Command::new("mount").args(["-o", "remount,ro"]).arg(&tmpfs.mount_point).status().unwrap();
    assert!(read_only.success());
    let before = tree(&out);
    let second_spec = workspace.write_file("two.toml", &spec(4, 20));
    let run = render_to(&second_spec, &out);
    assert_fails(&run, &["cannot write", "Read-only file system"]);
    assert_eq!(tree(&out), before);
    // Comparing needs no write permission.
    let check =
        |spec: &Path| capture(cachewright().args(["render", "--check"]).arg(spec).arg("-o").arg(&out)).code;
    assert_eq!((check(&first_spec), check(&second_spec)), (Some(0), Some(1)));
}

#[test]
fn one_writer_at_a_time() {
    let workspace = Workspace::new();
    let first_spec = workspace.write_file("one.toml", &spec(2, 10));
    workspace.render_ok(&first_spec);
    let before = workspace.output_tree();
    let lock = std::fs::File::open(workspace.out_dir()).unwrap();
    lock.lock().unwrap();
    let second_spec = workspace.write_file("two.toml", &spec(2, 20));
    assert_fails(&workspace.render(&second_spec), &["another cachewright is writing", "lock"]);
    // Checking does not have to wait.
    assert_eq!(workspace.render_check(&first_spec).code, Some(0));
    drop(lock);
    assert_eq!(workspace.output_tree(), before);
    workspace.render_ok(&second_spec);
}

/// An attacker could prepare a checkout with links in place of all names that a run uses itself.
#[test]
fn links_in_the_work_dir_are_not_followed() {
    for name in ["staged", ".gitignore", "pending-0.json"] {
        let workspace = Workspace::new();
        let spec_path = workspace.write_file("one.toml", &spec(2, 10));
        let foreign_file = workspace.write_file("precious", "mine\n");
        let work = workspace.out_dir().join(WORK_DIR);
        // The link points at a file that must stay unchanged, or at one that must not be created.
        for (target, content) in [(foreign_file.clone(), Some("mine\n")), (workspace.path("made"), None)] {
            std::fs::create_dir_all(&work).unwrap();
            symlink(&target, work.join(name)).unwrap();
            let run = workspace.render(&spec_path);
            // This is the manifest of an interrupted run, which `render` has to read. It can simply replace the other
            // two.
            if name == "pending-0.json" {
                assert_fails(&run, &[name, "is a symbolic link, but a file should be there"]);
            } else {
                assert_eq!(run.code, Some(0), "{name}: {run:?}");
                assert_eq!(workspace.output_tree(), workspace.fresh_render(&spec_path), "{name}");
            }
            assert_eq!(std::fs::read_to_string(&target).ok().as_deref(), content, "{name}");
            std::fs::remove_dir_all(workspace.out_dir()).unwrap();
        }
    }
}

#[test]
fn a_pipe_as_a_pending_manifest_does_not_block() {
    let workspace = Workspace::new();
    let spec_path = workspace.write_file("one.toml", &spec(2, 10));
    std::fs::create_dir_all(workspace.out_dir().join(WORK_DIR)).unwrap();
    let pipe = workspace.out_dir().join(WORK_DIR).join("pending-0.json");
    assert!(Command::new("mkfifo").arg(&pipe).status().unwrap().success());
    assert_fails(&workspace.render(&spec_path), &["pending-0.json", "is a pipe, but a file should be there"]);
}

#[test]
fn incomplete_manifests_of_killed_runs_are_removed() {
    let workspace = Workspace::new();
    let spec_path = workspace.write_file("one.toml", &spec(2, 10));
    std::fs::create_dir_all(workspace.out_dir().join(WORK_DIR)).unwrap();
    std::fs::create_dir(workspace.out_dir().join(WORK_DIR).join("staged")).unwrap();
    std::fs::write(workspace.out_dir().join(WORK_DIR).join("staged/manifest.json"), "{").unwrap();
    workspace.render_ok(&spec_path);
    assert_eq!(workspace.output_tree(), workspace.fresh_render(&spec_path));
}
