//! GitHub Flavored Markdown. The results are safe in paragraphs, headings and table cells.

use super::escape_controls_inline;

/// A value as inline code.
pub fn code(value: &str) -> String {
    // Parsers disagree about `\\|` inside a code span in a table, so pipes go between spans.
    escape_controls_inline(value).split('|').map(code_span).collect::<Vec<_>>().join("\\|")
}

fn code_span(value: &str) -> String {
    if value.is_empty() {
        return String::new();
    }
    let longest_run = value.split(|c| c != '`').map(str::len).max().unwrap_or(0);
    let fence = "`".repeat(longest_run + 1);
    let padding = if longest_run > 0 { " " } else { "" };
    format!("{fence}{padding}{value}{padding}{fence}")
}

/// A message in which backticks mark code. Words that could be markup become code too: GitHub links URLs, `@mentions`
/// and `#references` even if they are escaped with backslashes.
pub fn text(message: &str) -> String {
    let mut escaped = String::new();
    for (index, part) in escape_controls_inline(message).split('`').enumerate() {
        let is_in_backticks = index % 2 == 1;
        if is_in_backticks {
            escaped += &code(part);
        } else {
            escaped += &part.split(' ').map(escape_word).collect::<Vec<_>>().join(" ");
        }
    }
    escaped
}

fn escape_word(word: &str) -> String {
    if is_plain(word) {
        return word.replace('_', "\\_");
    }
    // These marks belong to the sentence.
    let (value, marks) = word.split_at(word.trim_end_matches([',', ';']).len());
    code(value) + marks
}

/// A value between HTML tags, where Markdown does not apply.
pub fn html_text(value: &str) -> String {
    escape_controls_inline(value).replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;")
}

fn is_plain(word: &str) -> bool {
    let is_url = word.contains("://") || word.to_ascii_lowercase().contains("www.");
    !is_url && word.chars().all(|c| !c.is_ascii_punctuation() || ",.;:?()'\"-_/%+=".contains(c))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use pulldown_cmark::{Event, Options, Parser, Tag};

    use super::*;

    #[test]
    fn mentions_and_urls_become_code() {
        assert_eq!(
            text("set `hz`, @team #1 www.a.invalid http://b"),
            "set `hz`, `@team` `#1` `www.a.invalid` `http://b`"
        );
    }

    proptest! {
        #[test]
        fn values_stay_in_their_cell_and_add_no_markup(value in r"([`\\| \n*_a]|``|<img>|\[a\]\(b\)|@team){0,12}") {
            let table = format!("| a | b | c |\n|---|---|---|\n| {} | {} | last |\n", code(&value), text(&value));
            let events: Vec<_> = Parser::new_ext(&table, Options::ENABLE_TABLES).collect();
            prop_assert!(events.contains(&Event::Text("last".into())), "{table}");
            for event in events {
                match event {
                    Event::Text(text) => prop_assert!(!text.contains('@'), "{table}"),
                    Event::Start(Tag::Table(_) | Tag::TableHead | Tag::TableRow | Tag::TableCell)
                    | Event::End(_)
                    | Event::Code(_) => {}
                    other => prop_assert!(false, "{other:?} in {table}"),
                }
            }
        }
    }
}
