//! Runs that are killed at any time, and parallel runs.
//!
//! `spec(nodes, hz)` is a spec whose deployment `s` has that many servers on the host `a`. Another `hz` changes the
//! redis.conf of each one, such as `s/a-6379/redis.conf`. `fresh_render` gives what a spec renders into an empty
//! directory.

use std::assert_matches;
use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Stdio};
use std::time::{Duration, Instant};

use cachewright_test_servers::random;

use super::{Tree, WORK_DIR, Workspace, spec};
use crate::support::cli::{cachewright, capture};

fn start(workspace: &Workspace, spec: &Path) -> Child {
    let mut command = cachewright();
    command.arg("render").arg(spec).arg("-o").arg(workspace.out_dir());
    command.stdout(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap()
}

/// When a run is killed.
enum KillPoint {
    /// This long after the process was spawned.
    AfterStart(Duration),
    /// Some time after it has started to move files into place.
    AfterMovesBegin(Duration),
}

/// Starts a run and kills it. Returns whether it was still working.
fn kill(workspace: &Workspace, spec: &Path, kill_point: &KillPoint) -> bool {
    let mut child = start(workspace, spec);
    match kill_point {
        KillPoint::AfterStart(delay) => std::thread::sleep(*delay),
        KillPoint::AfterMovesBegin(delay) => {
            // `render` saves this copy of the new manifest before it moves files. The waits spin, because they are very
            // short.
            let pending = workspace.out_dir().join(WORK_DIR).join("pending-0.json");
            while !pending.exists() && child.try_wait().unwrap().is_none() {
                std::hint::spin_loop();
            }
            let started = Instant::now();
            while started.elapsed() < *delay {
                std::hint::spin_loop();
            }
        }
    }
    child.kill().unwrap();
    child.wait().unwrap().signal().is_some()
}

/// Asserts that each file in `current` equals its version in one of `renders`, and that no file common to all `renders`
/// is missing.
#[track_caller]
fn assert_old_or_new(current: &Tree, renders: &[&Tree]) {
    for (path, file) in current.iter().filter(|(path, _)| !path.starts_with(WORK_DIR)) {
        assert!(renders.iter().any(|tree| tree.get(path) == Some(file)), "{path} is neither old nor new");
    }
    for path in renders[0].keys().filter(|path| renders.iter().all(|tree| tree.contains_key(*path))) {
        assert!(current.contains_key(path), "{path} is gone");
    }
}

#[test]
#[ignore = "is heavy: run scripts/test --faults"]
fn heavy_a_killed_run_leaves_every_file_old_or_new() {
    let workspace = Workspace::new();
    let mut rng = fastrand::Rng::with_seed(random::seed());
    // The same nodes with other settings, more and fewer nodes, and a different deployment.
    let texts = [spec(80, 10), spec(80, 20), spec(50, 30), super::spec_with_deployment("other", 30, 10)];
    let specs: Vec<PathBuf> = texts
        .iter()
        .enumerate()
        .map(|(number, text)| workspace.write_file(&format!("{number}.toml"), text))
        .collect();
    let fresh_renders: Vec<Tree> = specs.iter().map(|spec| workspace.fresh_render(spec)).collect();
    let started = Instant::now();
    workspace.render_ok(&specs[0]);
    let run_micros = u64::try_from(started.elapsed().as_micros()).unwrap();

    // Runs that were killed while still working, that left their work directory, and that left old and new files mixed.
    let mut killed = 0;
    let mut left_work_dir = 0;
    let mut mixed = 0;
    // The index of the spec that was last rendered completely.
    let mut current = 0;
    let mut round = 0;
    // How many runs are killed in the middle depends on the machine, so repeat until there are enough.
    while round < 40 || killed <= 20 || left_work_dir <= 10 || mixed <= 3 {
        round += 1;
        assert!(round < 1000, "{killed} {left_work_dir} {mixed}: too few to tell");
        // The indexes of the specs whose files may be in the directory.
        let mut touched = vec![current];
        // Kill one or two runs in a row before one can finish.
        for _ in 0..=rng.u64(..2) {
            let next = rng.usize(..specs.len());
            let kill_point = if round % 2 == 0 {
                KillPoint::AfterStart(Duration::from_micros(rng.u64(..run_micros)))
            } else {
                KillPoint::AfterMovesBegin(Duration::from_micros(rng.u64(..2000)))
            };
            killed += usize::from(kill(&workspace, &specs[next], &kill_point));
            touched.push(next);
            let mut tree = workspace.output_tree();
            // A run undoes the strict umask of a new directory only at its end. The next complete run does it too,
            // which is checked below.
            for (path, (mode, _)) in &mut tree {
                if path.ends_with('/') && *mode == 0o750 {
                    *mode = 0o755;
                }
            }
            assert_old_or_new(&tree, &touched.iter().map(|spec| &fresh_renders[*spec]).collect::<Vec<_>>());
            left_work_dir += usize::from(workspace.out_dir().join(WORK_DIR).exists());
            let visible: Tree = tree.into_iter().filter(|(path, _)| !path.starts_with(WORK_DIR)).collect();
            let is_consistent = fresh_renders.contains(&visible);
            mixed += usize::from(!is_consistent);
            // `render --check` exits with 1 exactly if the directory differs from the spec's complete output.
            let code = workspace.render_check(&specs[next]).code;
            assert_eq!(code, Some(i32::from(visible != fresh_renders[next])));
        }

        // The next run always succeeds, with the same spec or another one.
        current = rng.usize(..specs.len());
        workspace.render_ok(&specs[current]);
        assert_eq!(workspace.output_tree(), fresh_renders[current]);
    }
    eprintln!("{killed} runs killed, {left_work_dir} left their work, {mixed} a mixture of old and new");
}

#[test]
fn concurrent_runs_leave_one_complete_output() {
    let workspace = Workspace::new();
    let specs =
        [workspace.write_file("one.toml", &spec(40, 10)), workspace.write_file("two.toml", &spec(30, 20))];
    let fresh_renders = [workspace.fresh_render(&specs[0]), workspace.fresh_render(&specs[1])];
    let mut done = 0;
    let mut refused = 0;
    let mut rounds = 0;
    // Repeat until at least one run has been refused because another one held the lock.
    while rounds < 10 || refused == 0 {
        rounds += 1;
        assert!(rounds < 200, "{done} runs, and none met another");
        let children: Vec<Child> = (0..6).map(|number| start(&workspace, &specs[number % 2])).collect();
        for child in children {
            let output = child.wait_with_output().unwrap();
            let printed = String::from_utf8(output.stderr).unwrap();
            match output.status.code() {
                Some(0) => done += 1,
                Some(2) => {
                    refused += 1;
                    assert!(printed.contains("another cachewright is writing"), "{printed}");
                }
                code => panic!("{code:?}: {printed}"),
            }
        }
        let tree = workspace.output_tree();
        assert!(fresh_renders.contains(&tree), "neither of the two: {:?}", tree.keys().collect::<Vec<_>>());
    }
    eprintln!("{done} runs, {refused} refused");
    assert!(done >= rounds, "in each round, at least one finishes");
}

#[test]
fn checking_during_a_run_never_fails() {
    let workspace = Workspace::new();
    let specs =
        [workspace.write_file("one.toml", &spec(40, 10)), workspace.write_file("two.toml", &spec(40, 20))];
    workspace.render_ok(&specs[0]);
    for round in 0..10 {
        let mut child = start(&workspace, &specs[(round + 1) % 2]);
        let run =
            capture(cachewright().args(["render", "--check", "-o"]).arg(workspace.out_dir()).arg(&specs[0]));
        assert_matches!(run.code, Some(0 | 1));
        assert!(child.wait().unwrap().success());
    }
}

#[test]
fn dirs_that_a_killed_run_emptied_are_removed() {
    let workspace = Workspace::new();
    workspace.render_ok(&workspace.write_file("old.toml", &super::spec_with_deployment("other", 1, 10)));
    for file in
        workspace.output_tree().keys().filter(|path| path.starts_with("other/") && !path.ends_with('/'))
    {
        std::fs::remove_file(workspace.out_dir().join(file)).unwrap();
    }
    workspace.render_ok(&workspace.write_file("new.toml", &spec(1, 10)));
    assert!(!workspace.out_dir().join("other").exists());
}
