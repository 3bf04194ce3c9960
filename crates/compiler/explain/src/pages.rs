//! The pages in `docs/`: rules, the servers' errors, and guides.

use cachewright_diagnostic::Rule;
use cachewright_diagnostic::output::table::TextTable;
use regex::{Captures, Regex};

use super::rules::rule_table;
use crate::{LookupError, errors};

/// Embeds Markdown pages from a directory of `docs/`, as a slice of `(name, text)`.
macro_rules! pages {
    ($dir:literal: $($name:literal)*) => {
        &[$(($name, include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/../../../docs/", $dir, $name, ".md"))),)*]
    };
}
pub(crate) use pages;

/// The name and text of each guide. The macro includes `docs/NAME.md`; the empty string selects no subdirectory.
const GUIDES: &[(&str, &str)] = pages! { "":
    "analyze" "apply" "apply-reference" "backup" "check" "cluster" "commands" "connect" "defaults" "diff" "drift" "drift-reference" "editor" "eviction" "files" "fleets" "guide" "hit-rate" "hosts" "import" "install"
    "integrations" "json" "keyspaces" "language" "leaving" "leaving-bitnami" "libraries" "limits" "memcached" "memory" "modules" "moving-in" "performance" "platforms" "restore" "rollout" "secrets"
    "templates" "tls" "tutorial" "upgrade" "versions"
};

/// Words that people look up, and the sections that cover them.
const ALIASES: [(&str, &str); 4] = [
    ("ansible", "files"),
    ("spec", "language"),
    ("topology", "language#hosts-and-topologies"),
    ("vault", "secrets#from-a-vault"),
];

/// Every page starts with its title. An error page continues with an empty line and a summary.
const TITLE_LINE: usize = 0;
const SUMMARY_LINE: usize = 2;

/// Tables of all pages. `width` is that of the terminal.
pub(crate) fn list(width: Option<usize>) -> String {
    let errors = page_table(["ERROR", "MEANING"], errors::PAGES, SUMMARY_LINE).render(width);
    let guides = page_table(["TOPIC", "TITLE"], GUIDES, TITLE_LINE).render(width);
    let settings = "For the settings of a server, add `--engine ENGINE` or `--version VERSION`.\n";
    [&rule_table().render(width), &errors, &guides, settings].join("\n")
}

/// A table with the name of each page, and the text of its line with the index `line`.
fn page_table(header: [&str; 2], pages: &[(&str, &str)], line: usize) -> TextTable {
    let mut table = TextTable::with_header(header);
    for (name, page) in pages {
        table.row([*name, page.lines().nth(line).unwrap_or_default().trim_matches(['#', ' ', '.'])]);
    }
    table
}

/// The name and text of every page.
fn all() -> impl Iterator<Item = (&'static str, &'static str)> {
    Rule::all().map(|rule| (rule.name, rule.page)).chain([GUIDES, errors::PAGES].concat())
}

pub(crate) fn names() -> impl Iterator<Item = &'static str> {
    all().map(|(name, _)| name)
}

/// The page `NAME`, or the section `NAME#SECTION`, as Markdown.
pub(crate) fn by_name(topic: &str) -> Result<Option<String>, LookupError> {
    let alias = ALIASES.iter().find(|(word, _)| word.eq_ignore_ascii_case(topic));
    let topic = alias.map_or(topic, |(_, section)| section);
    let (name, anchor) = match topic.split_once('#') {
        Some((name, anchor)) => (name, Some(anchor)),
        None => (topic, None),
    };
    let Some((name, page)) = all().find(|(known, _)| known.eq_ignore_ascii_case(name)) else {
        return Ok(None);
    };
    let text = match anchor {
        Some(anchor) => section(page, anchor)
            .ok_or_else(|| LookupError::NoSection { page: name, anchor: anchor.to_owned() })?,
        None => page.to_owned(),
    };
    Ok(Some(links_as_commands(&text, name)))
}

/// The page that explains the last error in a message, a trace or a log, as Markdown. It names those of the others.
pub(crate) fn by_message(message: &str) -> Option<String> {
    let found = errors::find(message);
    let ((name, page), others) = found.split_first()?;
    let mut text = links_as_commands(page, name);
    if !others.is_empty() {
        text.push_str("\n## Also in your text\n\n");
    }
    for (name, page) in others {
        let summary = page.lines().nth(SUMMARY_LINE).unwrap_or_default();
        text.extend(["- `cachewright explain ", name, "`: ", summary, "\n"]);
    }
    Some(text)
}

/// The heading with this anchor and its text, up to the next heading of the same or a higher level.
fn section(page: &str, anchor: &str) -> Option<String> {
    let mut in_code = false;
    // Each line with its heading level, or `None` if it is no heading.
    let mut lines = page.split_inclusive('\n').map(|line| {
        in_code ^= line.starts_with("```");
        // In a code block, `#` starts a comment.
        let level = line.len() - line.trim_start_matches('#').len();
        (line, if level > 0 && !in_code { Some(level) } else { None })
    });
    let (heading, level) = lines.find(|(line, level)| level.is_some() && to_anchor(line) == anchor)?;
    let body = lines.take_while(|(_, other)| other.is_none() || *other > level).map(|(line, _)| line);
    Some(std::iter::once(heading).chain(body).collect())
}

/// The anchor of a heading, as GitHub and mdBook derive it.
fn to_anchor(heading: &str) -> String {
    let title = heading.trim_start_matches('#').trim().to_lowercase().replace(' ', "-");
    title.replace(|c: char| !c.is_alphanumeric() && c != '-' && c != '_', "")
}

/// Replaces links to other pages with the commands that show them, because a terminal cannot follow links. `current` is
/// the name of the page that `text` is from.
fn links_as_commands(text: &str, current: &str) -> String {
    // Matches `[LABEL](DIR/PAGE.md#ANCHOR)`, and captures the label, the page and the anchor. The last two are optional.
    // `[ -Z^-~\n]` is a line break, or printable ASCII other than square brackets and the backslash.
    let link = Regex::new(r"(?-u)\[([ -Z^-~\n]+)\]\((?:[./a-z]*/)?(?:([\w-]+)\.md)?(#[\w-]+)?\)")
        .expect("tests use it");
    link.replace_all(text, |found: &Captures<'_>| link_as_command(found, current)).into_owned()
}

/// The replacement for one match of the pattern in [`links_as_commands`].
fn link_as_command(link: &Captures<'_>, current: &str) -> String {
    let label = &link[1];
    let page = link.get(2).map(|page| page.as_str());
    let anchor = link.get(3).map(|anchor| anchor.as_str());
    match (page, anchor) {
        (None, None) => link[0].to_owned(),
        (Some("README"), _) => format!("{label} (`cachewright explain`)"),
        _ => format!(
            "{label} (`cachewright explain {}{}`)",
            page.unwrap_or(current),
            anchor.unwrap_or_default()
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_section_ends_at_the_next_one() {
        let text = by_name("drift#through-a-bastion---via").unwrap().unwrap();
        assert!(text.starts_with("## Through a bastion") && text.contains("# the spec's address"), "{text}");
        assert!(!text.contains("## Accept known drift"), "{text}");
    }

    #[test]
    fn every_file_is_a_page() {
        for (dir, pages) in [("docs", GUIDES), ("docs/errors", errors::PAGES)] {
            for entry in std::fs::read_dir(format!("{}/../../../{dir}", env!("CARGO_MANIFEST_DIR"))).unwrap()
            {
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
                assert_eq!(
                    by_name(name).unwrap(),
                    Some(text.expect(name)),
                    "another page has the name {name}"
                );
            }
        }
    }
}
