//! The examples in `docs/templates.md` render exactly as shown.

use std::path::PathBuf;

use cachewright_test_servers::files::repo_path;

use crate::support::cli::cachewright;

fn page() -> PathBuf {
    repo_path("docs/templates.md")
}

/// Returns the file name and content of each fenced code block in `section` that has a `file=` attribute.
fn files(section: &str) -> Vec<(&str, &str)> {
    let blocks = section.split("\n```").skip(1).step_by(2);
    let named = blocks.filter_map(|block| {
        let (info, text) = block.split_once('\n')?;
        Some((info.split_once("file=")?.1, text))
    });
    named.collect()
}

#[test]
fn the_examples_render_as_shown() {
    let text = std::fs::read_to_string(page()).unwrap();
    let examples: Vec<&str> =
        text.split("\n## ").filter(|section| section.starts_with("Example: ")).collect();
    assert_eq!(examples.len(), 2);
    for example in examples {
        let title = example.lines().next().unwrap();
        let dir = tempfile::tempdir().unwrap();
        let (expected, given): (Vec<_>, Vec<_>) =
            files(example).into_iter().partition(|(path, _)| path.starts_with("out/"));
        assert!(!expected.is_empty() && given.len() > 1, "{title}");
        for (path, text) in given {
            let path = dir.path().join(path);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, format!("{text}\n")).unwrap();
        }
        for args in [&["check", "--deny", "warnings", "shop.toml"][..], &["render", "shop.toml", "-o", "out"]]
        {
            let mut command = cachewright();
            let run = command.args(args).current_dir(dir.path()).output().unwrap();
            let printed = String::from_utf8_lossy_owned([run.stdout, run.stderr].concat());
            assert!(run.status.success(), "{title}: {printed}");
        }
        for (path, text) in expected {
            let rendered = std::fs::read_to_string(dir.path().join(path)).unwrap();
            assert_eq!(rendered, format!("{text}\n"), "{title}: {path}");
        }
    }
}
