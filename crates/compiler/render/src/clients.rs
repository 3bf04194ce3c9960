//! Renders the built-in Python client and the `per = "user"` artifacts for each user with keyspaces.
//!
//! A keyspace is a family of keys that the spec declares, such as the entries of one cache.

use std::path::Path;

use cachewright_model::spec::ArtifactScope;
use cachewright_model::{Checked, Model, identifier};
use minijinja::Value;
use minijinja::value::Serde;

use super::artifact::WORLD_READABLE_MODE;
use super::data::PerUser;
use super::renderer::Renderer;
use super::{Artifact, RenderError, RenderOptions};

/// The output directory that has a Python package for each user with keyspaces.
pub const PYTHON_DIR: &str = "clients/python";
/// The file in [`PYTHON_DIR`] with the environment variables that give each package the URLs of its servers.
pub const URLS_FILE: &str = "urls.env";

macro_rules! modules {
    ($($name:literal)*) => {
        &[$(($name, include_str!(concat!("../../../../templates/clients/python/_runtime/", $name, ".py")))),*]
    };
}

/// The name and text of the modules that are the same in every Python client.
const RUNTIME: &[(&str, &str)] = modules!(
    "__init__" "changes" "codec" "deployment" "differences" "drivers" "endpoint" "entries" "functions" "hashes"
    "housekeeper" "keys" "keyspaces" "loader" "local" "queue" "tags" "updates" "url"
);

pub(super) fn emit(renderer: &mut Renderer<'_>) {
    let model = renderer.model;
    let users: Vec<PerUser> = PerUser::all(model, None).collect();
    emit_python(renderer, &users);
    for data in users {
        for artifact in
            model.templates.artifacts.iter().filter(|artifact| artifact.scope == ArtifactScope::User)
        {
            let path = format!("clients/{}/{}", data.user, artifact.path.value);
            renderer.record_custom_path(path.clone(), artifact.path.span);
            renderer.try_add_global(
                &path,
                artifact.mode,
                renderer.custom_templates.render(&artifact.template, &Value::from(Serde(&data))),
            );
        }
    }
}

/// Adds a package for each user, and [`URLS_FILE`].
fn emit_python(renderer: &mut Renderer<'_>, users: &[PerUser]) {
    let mut lines = vec![
        "# Rendered by cachewright. Give each application its variables. They hold no secrets.\n".to_owned(),
    ];
    for user in users {
        emit_package(renderer, user);
        lines.extend(
            user.connections
                .iter()
                .map(|connection| format!("{}='{}'\n", connection.variable, connection.url())),
        );
    }
    if !users.is_empty() {
        renderer.add_global(&format!("{PYTHON_DIR}/{URLS_FILE}"), WORLD_READABLE_MODE, lines.concat());
    }
}

fn emit_package(renderer: &mut Renderer<'_>, data: &PerUser) {
    let package = format!("{PYTHON_DIR}/{}", identifier(&data.user));
    let declarations = renderer.templates.render("clients/python/__init__.py.j2", data);
    renderer.try_add_global(&format!("{package}/__init__.py"), WORLD_READABLE_MODE, declarations);
    for (name, text) in RUNTIME {
        let text = format!("# Rendered by cachewright. Do not edit.\n{text}");
        renderer.add_global(&format!("{package}/_runtime/{name}.py"), WORLD_READABLE_MODE, text);
    }
}

/// Renders only the Python clients, for the servers of `up`. They read all their passwords from files in `secrets_dir`.
pub fn local_clients(model: &Checked<Model>, secrets_dir: &Path) -> Result<Vec<Artifact>, Vec<RenderError>> {
    let mut renderer = Renderer::new(model, &RenderOptions::default(), &[])?;
    emit_python(&mut renderer, &PerUser::all(model, Some(secrets_dir)).collect::<Vec<_>>());
    renderer.finish()
}
