//! Templates of configuration files, Compose files and manifests, such as `redis.conf.j2` in an Ansible role.
//!
//! Only `diff` reads them. The variables are set elsewhere, so no rule can judge such a server, but an edit still shows what it
//! changes. A Jinja template is run with the defaults of its role. Any other is read as it is written.

mod jinja;

use cachewright_diagnostic::MappedText;
use cachewright_model::{Unknown, UnknownScope};

use crate::loader::{InputFile, Templates};
use crate::server::mark_placeholders;
use crate::unsupported::UnsupportedFormat;
use crate::yaml::Yaml;
use crate::{ConfigKind, ExistingServer, InputFormat, Loader};

pub(super) fn read(inputs: &[InputFile], loader: &mut Loader<'_>) -> Vec<ExistingServer> {
    inputs.iter().flat_map(|input| read_one(input, loader)).collect()
}

fn read_one(template: &InputFile, loader: &mut Loader<'_>) -> Vec<ExistingServer> {
    let by_name = UnsupportedFormat::from_name(&template.path);
    let is_jinja = by_name == Some(UnsupportedFormat::Jinja);
    let rendered = if is_jinja { loader.attempt(|loader| jinja::render(template, loader)) } else { None };
    loader.templates = if rendered.is_some() { Templates::Rendered } else { Templates::Failed };
    let text = rendered.unwrap_or_else(|| mark_placeholders(&template.text, &[]));

    // The name of the file that it renders.
    let path = if by_name.is_some() { template.path.with_extension("") } else { template.path.clone() };
    let known_lines = without_placeholder_lines(&text);
    let mut servers = match InputFormat::detect(&path, &known_lines) {
        Some(format @ (InputFormat::Compose | InputFormat::Kubernetes))
            if Yaml::parse(&known_lines).is_ok() =>
        {
            super::read(format, &[InputFile { path, text: known_lines }], loader)
        }
        _ => {
            let file = InputFile { path: template.path.clone(), text };
            let kind = ConfigKind::detect(&path, &known_lines);
            Vec::from_iter(kind.map(|kind| ExistingServer::from_file(kind, &file, loader)))
        }
    };
    for server in &mut servers {
        let reason = "it is a template, and the values that its variables get are not known";
        // The reason why a fork is not checked at all comes first.
        let index = if server.is_fork() { server.unknowns.len() } else { 0 };
        server.unknowns.insert(index, Unknown::new(UnknownScope::AnyLine, server.declaration.span, reason));
    }
    servers
}

/// Drops the lines that start with a condition or a loop. What is left has all branches, one after the other.
fn without_placeholder_lines(text: &MappedText) -> MappedText {
    let lines = text.split_inclusive('\n').filter(|line| !line.trim_start().starts_with("${"));
    lines.map(|line| text.slice_ref(line)).collect()
}
