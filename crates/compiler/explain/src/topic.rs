//! Decides what a topic means: a page of the documentation, an entry of the catalog, or a message of a server.

use cachewright_diagnostic::closest_match;
use cachewright_servers::catalog::{Engine, VersionRange};

use crate::catalog::{self, VersionFilter};
use crate::{nearest, pages};

/// The answer to a topic.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Page {
    /// For a terminal, pass it to [`crate::markdown::for_terminal`].
    Markdown(String),
    /// Already laid out for the requested width.
    Text(String),
}

/// Why a topic has no page. No message repeats an unknown topic, because a pasted log line may hold a secret.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum LookupError {
    #[error("there is no page about this; `cachewright explain` lists all pages")]
    NotFound,
    #[error("there is no such topic; did you mean `{}`?", .0.join("` or `"))]
    Misspelled(Vec<String>),
    #[error(
        "no page has this message; these are the nearest:\n\n{}\nTo read one, run `cachewright explain NAME`.",
        nearest::list(.0)
    )]
    UnknownMessage(Vec<&'static str>),
    #[error("`{page}` has no section `{anchor}`; it has {}", .sections.join(", "))]
    NoSection { page: &'static str, anchor: String, sections: Vec<String> },
    #[error("cachewright does not know version {versions}; it knows {}", catalog::supported_versions(.engines))]
    UnknownVersion { versions: VersionRange, engines: Vec<Engine> },
    #[error(
        "{} {versions} has no `{name}`; `cachewright explain {name} --engine {engine}` shows which versions have it",
        .engine.title()
    )]
    NotInVersion { name: String, engine: Engine, versions: VersionRange },
}

/// The tables of all pages or, with a filter, of all settings of one version. `width` is in columns.
pub fn list(filter: VersionFilter, width: Option<usize>) -> Result<String, LookupError> {
    if filter.is_set() { catalog::list(filter, width) } else { Ok(pages::list(width)) }
}

/// Looks up the name of a page (optionally with `#SECTION`), a setting, a command, an ACL rule, a part of such a name,
/// or a message of a server. The first of these that matches is the answer. If none does, the error suggests similar
/// names or messages. `width` is in columns.
pub fn explain(topic: &str, filter: VersionFilter, width: Option<usize>) -> Result<Page, LookupError> {
    let scopes = filter.scopes()?;
    // Some names are both, such as the guide `cluster` and the command. Asking for a version picks the command.
    if filter.is_set()
        && let Some(text) = catalog::describe(topic, &scopes, width)?
    {
        return Ok(Page::Text(text));
    }
    if let Some(mut text) = pages::by_name(topic)? {
        if let Some(engine) = catalog::engine_with(topic, &scopes) {
            let command = format!("cachewright explain {topic} --engine {engine}");
            text = format!("{text}\nFor the command or setting of this name, run `{command}`.\n");
        }
        return Ok(Page::Markdown(text));
    }
    if let Some(text) = catalog::describe(topic, &scopes, width)? {
        return Ok(Page::Text(text));
    }
    if let Some(text) = pages::by_message(topic) {
        return Ok(Page::Markdown(text));
    }
    if let Some(table) = catalog::search(topic, &scopes, width) {
        return Ok(Page::Text(table));
    }
    let mut similar: Vec<String> =
        closest_match(topic, pages::names()).map(str::to_owned).into_iter().collect();
    similar.extend(catalog::similar_names(topic, &scopes));
    if !similar.is_empty() {
        return Err(LookupError::Misspelled(similar));
    }
    let names = nearest::find(topic);
    Err(if names.is_empty() { LookupError::NotFound } else { LookupError::UnknownMessage(names) })
}

#[cfg(test)]
mod tests {
    use regex::Regex;

    use super::*;

    fn text(topic: &str, engine: Option<Engine>) -> String {
        let page = explain(topic, VersionFilter { engine, versions: None }, None);
        let (Page::Markdown(text) | Page::Text(text)) =
            page.unwrap_or_else(|error| panic!("{topic}: {error}"));
        text
    }

    #[test]
    fn a_page_with_the_name_of_a_command_leads_to_it() {
        let guide = text("cluster", None);
        assert!(guide.starts_with("## Grow"), "{guide}");
        assert!(guide.ends_with("run `cachewright explain cluster --engine redis`.\n"), "{guide}");
        assert!(text("cluster", Some(Engine::Redis)).starts_with("cluster"));
    }

    #[test]
    fn a_list_names_the_version_that_it_chose() {
        let redis = list(VersionFilter { engine: Some(Engine::Redis), versions: None }, None).unwrap();
        assert!(redis.contains("\nThis is Redis 8.12. "), "{redis}");
        let valkey = list(VersionFilter { engine: None, versions: "8.1".parse().ok() }, None).unwrap();
        assert!(valkey.contains("\nThis is Valkey 8.1. "), "{valkey}");
    }

    #[test]
    fn listed_names_have_a_page() {
        for engine in Engine::ALL {
            let list = list(VersionFilter { engine: Some(engine), versions: None }, None).unwrap();
            let (table, _) = list.split_once("\nThis is ").unwrap();
            for row in table.lines().skip(1).filter(|line| !line.starts_with('#') && !line.is_empty()) {
                text(row.split(' ').next().unwrap(), Some(engine));
            }
        }
    }

    #[test]
    fn a_setting_is_not_taken_for_a_message() {
        assert!(text("oom-score-adj", None).starts_with("oom-score-adj "));
        assert!(text("OOM command not allowed when used memory > 'maxmemory'.", None).starts_with("# OOM"));
    }

    /// The lines have the servers' wording, with made-up addresses and IDs.
    #[test]
    fn pasted_lines_lead_to_their_pages() {
        for row in include_str!("../../../../tests/data/pasted-lines.tsv").lines() {
            let (name, line) = row.split_once('\t').unwrap();
            assert_eq!(text(line, None).lines().next(), Some(format!("# {name}").as_str()), "{line}");
        }
    }

    #[test]
    fn an_unknown_message_lists_the_nearest_pages_and_is_not_repeated() {
        let error = explain("hunter2: somaxconn looks low", VersionFilter::default(), None).unwrap_err();
        insta::assert_snapshot!(error.to_string(), @r"
        no page has this message; these are the nearest:

          kernel-warnings: A kernel setting, `somaxconn` or transparent huge pages, can slow the server down.

        To read one, run `cachewright explain NAME`.
        ");
    }

    #[test]
    fn messages_and_pages_refer_only_to_topics_that_exist() {
        let mut texts: Vec<String> = pages::names().map(|name| text(name, None)).collect();
        // A string literal or a doc comment can go on in the next line.
        let continuation = Regex::new(r"(?-u)\\\n *|\n *///").unwrap();
        for pattern in ["src/**/*.rs", "crates/*/*/src/**/*.rs", "templates/**/*.*", "schemas/*.toml"] {
            for path in glob::glob(&format!("{}/../../../{pattern}", env!("CARGO_MANIFEST_DIR"))).unwrap() {
                let text = std::fs::read_to_string(path.unwrap());
                texts.extend(text.map(|text| continuation.replace_all(&text, "").into_owned()));
            }
        }
        let reference = Regex::new(r"(?-u)cachewright explain ([a-z][\w#-]+)[`'\x22]").unwrap();
        for found in texts.iter().flat_map(|text| reference.captures_iter(text)) {
            let topic = &found[1];
            let scopes = VersionFilter::default().scopes().unwrap();
            let exists = matches!(pages::by_name(topic), Ok(Some(_)))
                || catalog::engine_with(topic, &scopes).is_some();
            // The rules of `analyze` and `deploy` are not linked into this test.
            let rule_page = format!("{}/../../../docs/rules/{topic}.md", env!("CARGO_MANIFEST_DIR"));
            assert!(exists || std::path::Path::new(&rule_page).exists(), "{}", &found[0]);
        }
    }
}
