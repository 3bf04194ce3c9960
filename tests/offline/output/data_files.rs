//! Changes that affect which data servers load at their next start.

use super::{Workspace, spec};

#[test]
fn changes_to_data_files_give_a_warning() {
    let changes = [
        ("hz = 10", "hz = 10, appendonly = false", "`appendonly` changed"),
        ("hz = 10", "hz = 10, dbfilename = \"x\"", "`dbfilename` changed: the next start looks for"),
        ("config =", "data-dir = \"/srv/x\"\nconfig =", "`dir` changed: the next start looks for"),
        ("hz = 10", "hz = 10, databases = 4", "with keys in a database above the limit does not start"),
    ];
    for (old, new, expected) in changes {
        let workspace = Workspace::new();
        workspace.render_ok(&workspace.write_file("one.toml", &spec(2, 10)));
        let run = workspace.render_ok(&workspace.write_file("one.toml", &spec(2, 20)));
        assert!(!run.err.contains("warning"), "{}", run.err);
        let changed = workspace.write_file("one.toml", &spec(2, 10).replace(old, new));
        for run in [workspace.render_check(&changed), workspace.render_ok(&changed)] {
            assert!(run.err.contains(expected) && run.err.contains("s/a-6379/redis.conf"), "{}", run.err);
        }
        let run = workspace.render_ok(&changed);
        assert!(!run.err.contains("warning"), "{}", run.err);
    }
}
