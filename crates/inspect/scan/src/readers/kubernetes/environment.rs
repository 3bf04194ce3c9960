//! A container's variables, `$(NAME)` references to them, and placeholders that a deployment tool fills in.
//!
//! A value that is only known at deployment or at run time becomes an *unknown* [`MappedText`], which rules skip.
//! The `budget` limits the work that hostile manifests can cause. Its `add_…` methods return false once it is spent.

use std::sync::LazyLock;

use cachewright_diagnostic::MappedText;
use regex::bytes::Regex;

use super::pod::Pod;
use crate::process::Environment;
use crate::readers::placeholders::{PLACEHOLDER, mark_placeholders, regex, replace_matches};
use crate::yaml::Yaml;

/// What the kubelet expands: `$(NAME)`, and `$$` for a literal `$`.
static REFERENCE: LazyLock<Regex> = LazyLock::new(|| regex(r"\$\$|\$\(([\w.-]+)\)"));
/// A shell variable without a default, as the value of an option.
static OPTION_VARIABLE: LazyLock<Regex> = LazyLock::new(|| regex(r#"--[a-z-]+ +"?\$\{([A-Z0-9_]+)\}"#));

impl Pod<'_> {
    /// The variables of a container: `HOSTNAME`, then `envFrom`, then `env`.
    pub(super) fn environment(&self, container: &Yaml) -> Environment {
        let mut env = Environment::default();
        let span = self.workload.name.span();
        let hostname = self.hostname().map(|name| MappedText::derived(name, span));
        env.set("HOSTNAME", hostname.unwrap_or_else(|| MappedText::unknown("HOSTNAME", span)), None);
        for source in container["envFrom"].items() {
            self.import_variables(source, &mut env);
        }
        for variable in container["env"].items() {
            let Some(name) = variable["name"].text() else { continue };
            let value = match variable["value"].text() {
                Some(value) => Some(self.expand(&mark_placeholders(value), &mut env)),
                // With only a name, the variable is empty.
                None if variable["value"].is_null() && variable["valueFrom"].is_null() => {
                    Some(name.with_text(""))
                }
                None => self.value_from(&variable["valueFrom"], container),
            };
            // The value is unknown, for example because its Secret is not among the manifests.
            let value = value.unwrap_or_else(|| {
                self.manifests.placeholder(name, &variable["valueFrom"]["secretKeyRef"], self.workload)
            });
            env.set(name, value, Some(name.span()));
        }
        env
    }

    /// Adds the keys of the `ConfigMap` or Secret that an entry of `envFrom` names.
    fn import_variables(&self, source: &Yaml, env: &mut Environment) {
        let prefix = source["prefix"].as_str().unwrap_or_default();
        for (kind, field) in [("ConfigMap", "configMapRef"), ("Secret", "secretRef")] {
            let Some(reference) = source[field]["name"].text() else { continue };
            let span = reference.span();
            let Some(resource) = self.manifests.find(kind, reference, self.workload) else {
                // From now on, a variable that looks unset may be set by this source.
                env.unread_source = Some(span);
                continue;
            };
            for key in resource.data.keys() {
                if !self.manifests.budget.add_items(1) {
                    break;
                }
                let name = format!("{prefix}{key}");
                let value = resource.value(key, span).unwrap_or_else(|| MappedText::unknown(&name, span));
                self.manifests.budget.add_bytes(name.len() + value.len());
                env.set(&name, value, None);
            }
        }
    }

    /// Resolves a `valueFrom`. `None` if the value is unknown.
    fn value_from(&self, source: &Yaml, container: &Yaml) -> Option<MappedText> {
        let (kind, selector) = source.entries().first()?;
        let value = match kind.as_str() {
            "secretKeyRef" => self.manifests.selected_value("Secret", selector, self.workload)?,
            "configMapKeyRef" => self.manifests.selected_value("ConfigMap", selector, self.workload)?,
            "fieldRef" => kind.with_text(self.field(selector["fieldPath"].as_str()?)?),
            "resourceFieldRef" => {
                kind.with_text(super::runtime::resource_field(selector, container)?.to_string())
            }
            _ => return None,
        };
        self.manifests.budget.add_bytes(value.len()).then_some(value)
    }

    /// Resolves the `fieldPath` of a `fieldRef`.
    fn field(&self, path: &str) -> Option<String> {
        match path {
            "metadata.name" => self.name.clone(),
            "metadata.namespace" => Some(self.workload.namespace_or_default().to_owned()),
            _ => self.label(path.strip_circumfix("metadata.labels['", "']")?),
        }
    }

    /// The container's `[command, args]`, with their references expanded. Each is `None` if it is absent or empty.
    pub(super) fn command_line(
        &self,
        container: &Yaml,
        env: &mut Environment,
    ) -> [Option<Vec<MappedText>>; 2] {
        // Once a shell has been named, the remaining arguments are its script. There, `${NAME}` is left for the shell to
        // expand. In other arguments, it is most likely a placeholder of a deployment tool.
        let mut is_script = false;
        ["command", "args"].map(|field| {
            let mut args = Vec::new();
            for item in container[field].items() {
                let mut text =
                    item.text().cloned().unwrap_or_else(|| MappedText::unknown("argument", item.span));
                if is_script {
                    assume_option_variables(&text, env);
                } else {
                    text = mark_undeclared_placeholders(&text, env);
                }
                is_script |= matches!(text.rsplit('/').next(), Some("sh" | "bash" | "ash" | "dash"));
                args.push(self.expand(&text, env));
            }
            (!args.is_empty()).then_some(args)
        })
    }

    /// Expands `$(NAME)` as the kubelet does: `$$` is `$`, and a reference to an unset variable stays as it is.
    pub(super) fn expand(&self, text: &MappedText, env: &mut Environment) -> MappedText {
        replace_matches(text, &REFERENCE, |name, written| {
            // Only `$$` has no name. Keep its second `$`.
            if name.is_empty() {
                return Some(written.slice(1..2));
            }
            // An undeclared name in lower case, such as `$(hostname)`, is a command for the shell. Check that first, because
            // after an unreadable `envFrom`, `env.read` takes any name for a variable with an unknown value.
            if !env.contains(name) && name.contains(char::is_lowercase) {
                return None;
            }
            // The kubelet adds variables such as `REDIS_SERVICE_HOST` for the Services of the namespace.
            let is_service_link = name.contains("_SERVICE_");
            let value = env
                .read(name)
                .or_else(|| is_service_link.then(|| MappedText::unknown(name, written.span())))?;
            let budget = &self.manifests.budget;
            (budget.add_bytes(value.len()) && budget.add_items(value.parts().count())).then_some(value)
        })
    }
}

/// Declares the variable in `--option ${NAME}` with an unknown value if the container lacks it, because a deployment tool
/// probably fills it in.
fn assume_option_variables(script: &MappedText, env: &mut Environment) {
    // This only visits the matches, and replaces none.
    replace_matches(script, &OPTION_VARIABLE, |name, written| {
        if !env.contains(name) {
            env.set(name, MappedText::unknown(name, written.span()), None);
        }
        None
    });
}

/// Makes placeholders unknown, except for a `${NAME}` that refers to a variable of the container.
fn mark_undeclared_placeholders(text: &MappedText, env: &Environment) -> MappedText {
    replace_matches(text, &PLACEHOLDER, |name, written| {
        (!env.contains(name)).then(|| MappedText::unknown(name, written.span()))
    })
}

/// Replaces the placeholders for which there is a value.
pub(super) fn fill_placeholders(text: &MappedText, value: impl Fn(&str) -> Option<MappedText>) -> MappedText {
    replace_matches(text, &PLACEHOLDER, |name, _| value(name))
}
