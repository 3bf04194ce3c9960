//! The pages of `cachewright explain`: rules, the servers' errors, and the documentation. Installed users have no `docs/`,
//! so messages refer to these.

use cachewright_diagnostic::output::table::TextTable;
use cachewright_diagnostic::{Rule, closest_match};
use cachewright_servers::{errors, pages};
use regex::{Captures, Regex};

use super::rules::rule_table;

const GUIDES: &[(&str, &str)] = pages! { "":
    "analyze" "apply" "check" "cluster" "diff" "drift" "editor" "guide" "hit-rate" "hosts" "import" "install"
    "integrations" "json" "keyspaces" "language" "libraries" "memory" "performance" "platforms" "rollout" "secrets" "templates" "tutorial"
    "upgrade" "versions"
};

/// Tables of all pages. `width` is that of the terminal.
pub fn list(width: Option<usize>) -> String {
    let table = |header, pages: &[(&str, &str)], line: usize| {
        let mut table = TextTable::with_header(header);
        for (name, page) in pages {
            table.row([*name, page.lines().nth(line).unwrap_or_default().trim_matches(['#', ' ', '.'])]);
        }
        table.render(width)
    };
    let (errors, guides) =
        (table(["ERROR", "MEANING"], errors::PAGES, 2), table(["TOPIC", "TITLE"], GUIDES, 0));
    [rule_table().render(width), errors, guides].join("\n")
}

/// `topic` is the name of a page, optionally with `#SECTION`, or a message of a server.
pub fn page(topic: &str) -> Result<String, String> {
    let pages = Rule::all().map(|rule| (rule.name, rule.page)).chain([GUIDES, errors::PAGES].concat());
    let (name, anchor) = topic.split_once('#').map_or((topic, None), |(name, anchor)| (name, Some(anchor)));
    let named = pages.clone().find(|(known, _)| known.eq_ignore_ascii_case(name));
    let Some((name, page)) = named.or_else(|| errors::find(topic)) else {
        // A log line may hold a secret, so it is not repeated.
        return Err(match closest_match(topic, pages.map(|(name, _)| name)) {
            Some(similar) => format!("there is no such topic; did you mean `{similar}`?"),
            None => "there is no page about this; `cachewright explain` lists all pages, and `cachewright catalog` the settings".to_owned(),
        });
    };
    let text = match anchor.filter(|_| named.is_some()) {
        Some(anchor) => section(page, anchor).ok_or_else(|| format!("`{name}` has no section `{anchor}`"))?,
        None => page.to_owned(),
    };
    Ok(links_as_commands(&text, name))
}

/// The heading with this anchor, and everything below it.
fn section(page: &str, anchor: &str) -> Option<String> {
    let mut in_code = false;
    let mut lines = page.split_inclusive('\n').map(|line| {
        in_code ^= line.starts_with("```");
        (line, Some(line.len() - line.trim_start_matches('#').len()).filter(|level| *level > 0 && !in_code))
    });
    let (heading, level) = lines.find(|(line, level)| level.is_some() && to_anchor(line) == anchor)?;
    let body = lines.take_while(|(_, other)| other.is_none() || *other > level).map(|(line, _)| line);
    Some(std::iter::once(heading).chain(body).collect())
}

/// As GitHub and mdBook derive it.
fn to_anchor(heading: &str) -> String {
    let title = heading.trim_start_matches('#').trim().to_lowercase().replace(' ', "-");
    title.replace(|c: char| !c.is_alphanumeric() && c != '-' && c != '_', "")
}

/// `current` is the name of the page.
fn links_as_commands(text: &str, current: &str) -> String {
    let link = Regex::new(r"(?-u)\[([ -Z^-~\n]+)\]\((?:[./a-z]*/)?(?:([\w-]+)\.md)?(#[\w-]+)?\)")
        .expect("tests use it");
    let as_command = |found: &Captures<'_>| {
        let part = |index| found.get(index).map(|part| part.as_str());
        match (part(2), part(3)) {
            (None, None) => found[0].to_owned(),
            (Some("README"), _) => format!("{} (`cachewright explain`)", &found[1]),
            (name, anchor) => {
                format!(
                    "{} (`cachewright explain {}{}`)",
                    &found[1],
                    name.unwrap_or(current),
                    anchor.unwrap_or_default()
                )
            }
        }
    };
    link.replace_all(text, as_command).into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_section_ends_at_the_next_one() {
        let text = page("drift#through-a-bastion---via").unwrap();
        assert!(text.starts_with("## Through a bastion") && text.contains("# the spec's address"), "{text}");
        assert!(!text.contains("## Accept known drift"), "{text}");
    }

    #[test]
    fn every_file_is_a_page() {
        for (dir, pages) in [("docs", GUIDES), ("docs/errors", errors::PAGES)] {
            for entry in std::fs::read_dir(format!("{}/../../{dir}", env!("CARGO_MANIFEST_DIR"))).unwrap() {
                let file = entry.unwrap().file_name().into_string().unwrap();
                let Some(name) =
                    file.strip_suffix(".md").filter(|name| !["README", "SUMMARY"].contains(name))
                else {
                    continue;
                };
                let text = pages
                    .iter()
                    .find(|(known, _)| *known == name)
                    .map(|(_, text)| links_as_commands(text, name));
                assert_eq!(page(name).ok(), Some(text.expect(name)), "another page has the name {name}");
            }
        }
    }

    #[test]
    fn messages_and_pages_refer_only_to_topics_that_exist() {
        let files = ["src/**/*.rs", "templates/**/*.*", "schemas/*.toml"].into_iter().flat_map(|pattern| {
            glob::glob(&format!("{}/../../{pattern}", env!("CARGO_MANIFEST_DIR")))
                .unwrap()
                .map(Result::unwrap)
        });
        let sources = files.filter(|path| !path.ends_with("explain.rs")).flat_map(std::fs::read_to_string);
        let names = Rule::all()
            .map(|rule| rule.name)
            .chain(GUIDES.iter().chain(errors::PAGES).map(|(name, _)| *name));
        let reference = Regex::new(r"(?-u)cachewright explain ([a-z][\w#-]+)`").unwrap();
        for text in names.map(|name| page(name).unwrap()).chain(sources) {
            for found in reference.captures_iter(&text) {
                assert!(page(&found[1]).is_ok(), "{}", &found[0]);
            }
        }
    }
}
