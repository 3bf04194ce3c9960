//! Compiles and renders the built-in templates and the custom templates of a spec.

use std::collections::BTreeMap;

use minijinja::syntax::SyntaxConfig;
use minijinja::value::Serde;
use minijinja::{AutoEscape, Environment, UndefinedBehavior};
use serde::Serialize;

use super::error::RenderErrorKind;

mod custom;
mod failure;
mod filters;
mod forbidden;
mod uses;

pub use self::custom::untrusted_environment;
pub(super) use self::custom::{CustomRenderer, check};
pub use self::filters::FILTERS;

/// The name and the source text of a built-in template.
pub type Template = (&'static str, &'static str);

/// The templates that belong to no platform.
const BUILT_IN: &[Template] = &[
    ("redis.conf.j2", include_str!("../../../../../templates/redis.conf.j2")),
    ("sentinel.conf.j2", include_str!("../../../../../templates/sentinel.conf.j2")),
    ("haproxy.cfg.j2", include_str!("../../../../../templates/haproxy.cfg.j2")),
    ("integrations/rules.yml.j2", include_str!("../../../../../templates/integrations/rules.yml.j2")),
    (
        "integrations/dashboard.json.j2",
        include_str!("../../../../../templates/integrations/dashboard.json.j2"),
    ),
    ("clients/python/__init__.py.j2", include_str!("../../../../../templates/clients/python/__init__.py.j2")),
];

/// The built-in templates. Each is compiled when it is first used, because a spec needs few of them.
#[derive(Debug)]
pub(super) struct BuiltInTemplates(Environment<'static>);

/// A strict environment without auto-escaping or access to files.
pub fn environment<'t>() -> Result<Environment<'t>, minijinja::Error> {
    let mut environment = Environment::new();
    environment.set_undefined_behavior(UndefinedBehavior::Strict);
    environment.set_auto_escape_callback(|_| AutoEscape::None);
    let syntax =
        SyntaxConfig::builder().keep_trailing_newline(true).trim_blocks(true).lstrip_blocks(true).build()?;
    environment.set_syntax(syntax);
    Ok(environment)
}

impl BuiltInTemplates {
    pub(super) fn new(platform_templates: &[Template]) -> Result<Self, RenderErrorKind> {
        let mut environment = environment().map_err(|error| engine_error(&error))?;
        filters::register(&mut environment);
        let texts: BTreeMap<&str, &str> = BUILT_IN.iter().chain(platform_templates).copied().collect();
        environment.set_loader(move |name| Ok(texts.get(name).map(ToString::to_string)));
        Ok(BuiltInTemplates(environment))
    }

    pub(super) fn render(&self, template: &str, data: impl Serialize) -> Result<String, RenderErrorKind> {
        let template = self.0.get_template(template).map_err(|error| engine_error(&error))?;
        template.render(Serde(data)).map_err(|error| engine_error(&error))
    }
}

/// Converts a minijinja error using its short message, because the long form prints the template's variables.
fn engine_error(error: &minijinja::Error) -> RenderErrorKind {
    RenderErrorKind::Template { message: error.to_string() }
}
