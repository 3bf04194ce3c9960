//! Changes that affect which data servers load at their next start.

use super::{Place, spec};

#[test]
fn changes_of_data_files_are_announced() {
    let changes = [
        (
            "hz = 10",
            "hz = 10, appendonly = true, dbfilename = \"x\"",
            "`appendonly`, `dbfilename` changed, so the server may read other data",
        ),
        ("config =", "data-dir = \"/srv/x\"\nconfig =", "a-6379, then start it"),
        ("hz = 10", "hz = 10, databases = 4", "with keys in database 4 or above does not start"),
    ];
    for (old, new, expected) in changes {
        let place = Place::new();
        place.rendered(&place.spec("one.toml", &spec(2, 10)));
        let run = place.rendered(&place.spec("one.toml", &spec(2, 20)));
        assert!(!run.err.contains("warning"), "{}", run.err);
        let changed = place.spec("one.toml", &spec(2, 10).replace(old, new));
        for run in [place.check(&changed), place.rendered(&changed)] {
            assert!(run.err.contains(expected) && run.err.contains("s/a-6379/redis.conf"), "{}", run.err);
        }
        let run = place.rendered(&changed);
        assert!(!run.err.contains("warning"), "{}", run.err);
    }
}
