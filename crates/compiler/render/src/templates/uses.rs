//! Lists the filters, tags and templates that a template refers to, from minijinja's tokens.

use cachewright_diagnostic::{Sources, Span, Spanned};
use cachewright_model::spec::TemplateFile;
use minijinja::machinery::{Token, tokenize};
use minijinja::syntax::SyntaxConfig;

// The recursion limit of minijinja 3.1 does not cover chains of operators or of `elif`. Compiling a very long one
// overflows the stack.
pub(super) const MAX_TOKENS_PER_TAG: usize = 2000;
pub(super) const MAX_ELIF: usize = 200;

/// What one template uses, as far as its tokens show.
#[derive(Debug, Default)]
pub(super) struct TemplateUses<'t> {
    pub(super) filters: Vec<Spanned<&'t str>>,
    /// The keyword of each `{% … %}`.
    pub(super) tags: Vec<Spanned<&'t str>>,
    /// The templates that it includes, extends or imports.
    pub(super) templates: Vec<&'t str>,
    /// Whether it includes, extends or imports a template whose name is only known at render time.
    pub(super) has_dynamic_includes: bool,
    /// Calls of `loop.cycle` that may have no arguments, on which minijinja 3.1 panics.
    pub(super) empty_cycle_calls: Vec<Span>,
    /// Where the template exceeds `MAX_TOKENS_PER_TAG` or `MAX_ELIF`. Such a template must not be compiled.
    pub(super) limit_exceeded_at: Option<Span>,
}

impl<'t> TemplateUses<'t> {
    /// Stops at the first invalid token, as the compiler does.
    pub(super) fn read(file: &'t TemplateFile, syntax: &SyntaxConfig) -> Self {
        // `false`: the text is a whole template, not a single expression.
        let tokens: Vec<(Token<'t>, Span)> = tokenize(&file.text, false, syntax.clone())
            .map_while(Result::ok)
            .map(|(token, span)| {
                (token, Sources::span(file.source, span.start_offset as usize..span.end_offset as usize))
            })
            .collect();
        let mut uses = TemplateUses::default();
        for tag in tokens.split(|(token, _)| {
            matches!(token, Token::TemplateData(_) | Token::BlockEnd | Token::VariableEnd)
        }) {
            uses.add_tag(tag);
        }
        let excess_elif = uses.tags.iter().filter(|tag| tag.value == "elif").nth(MAX_ELIF);
        uses.limit_exceeded_at = uses.limit_exceeded_at.or(excess_elif.map(|tag| tag.span));
        uses
    }

    /// `tag` has the tokens of one `{{ … }}` or `{% … %}`, without the closing one.
    fn add_tag(&mut self, tag: &[(Token<'t>, Span)]) {
        if tag.len() > MAX_TOKENS_PER_TAG {
            self.limit_exceeded_at.get_or_insert(tag[0].1);
        }
        // A filter is a name after `|`.
        for pair in tag.windows(2) {
            if let [(Token::Pipe, _), (Token::Ident(name), span)] = pair {
                self.filters.push(Spanned::new(name, *span));
            }
        }
        // `.cycle()`, or `.cycle(*list)` and `.cycle(**map)`, which may expand to nothing.
        for call in tag.windows(4) {
            if let [(Token::Dot, _), (Token::Ident("cycle"), span), (Token::ParenOpen, _), (next, _)] = call
                && matches!(next, Token::ParenClose | Token::Mul | Token::Pow)
            {
                self.empty_cycle_calls.push(*span);
            }
        }
        if let [(Token::BlockStart, _), (Token::Ident(keyword), span), arguments @ ..] = tag {
            self.tags.push(Spanned::new(keyword, *span));
            match (*keyword, arguments) {
                ("filter", [(Token::Ident(name), span), ..]) => {
                    self.filters.push(Spanned::new(name, *span));
                }
                ("include" | "extends" | "import" | "from", _) => self.add_templates(arguments),
                _ => {}
            }
        }
    }

    /// `arguments` are the tokens after `include`, `extends`, `import` or `from`.
    fn add_templates(&mut self, arguments: &[(Token<'t>, Span)]) {
        // The names are fixed in `include "a"`, in `from "a" import …` and in `include ["a", "b"]`.
        self.has_dynamic_includes |= !matches!(
            arguments,
            [(Token::Str(_), _)]
                | [(Token::Str(_), _), (Token::Ident(_), _), ..]
                | [(Token::BracketOpen, _), ..]
        );
        for (token, _) in arguments {
            if let Token::Str(name) = token {
                self.templates.push(name);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_filters_and_templates_only_in_code() {
        for (text, filters, templates, computes_names) in [
            ("{{ a|safe }} {%- filter upper | e -%} x | no {% endfilter %}", "safe e upper", "", false),
            ("{{ '}}|safe' }}{# {{ x|safe }} #}{% raw %}{{ x|safe }}{% endraw %}", "", "", false),
            ("{% extends 'a' %}{% from 'b' import x %}{% include ['c', 'd'] %}", "", "a b c d", false),
            ("{% include name %}", "", "", true),
            ("{% include 'a' ~ name %}", "", "a", true),
        ] {
            let source = Sources::default().add("a.j2", text);
            let file = TemplateFile { name: "a.j2".into(), text: text.into(), source };
            let uses = TemplateUses::read(&file, &SyntaxConfig::default());
            let found: Vec<&str> = uses.filters.iter().map(|filter| &text[filter.span.range()]).collect();
            assert_eq!(found.join(" "), filters, "{text}");
            assert_eq!(uses.templates.join(" "), templates, "{text}");
            assert_eq!(uses.has_dynamic_includes, computes_names, "{text}");
        }
    }
}
