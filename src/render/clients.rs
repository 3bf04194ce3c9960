//! Renders the built-in Python client and the `per = "user"` artifacts for each user with keyspaces.

use minijinja::Value;
use minijinja::value::Serde;

use super::artifact::WORLD_READABLE_MODE;
use super::data::PerUser;
use super::renderer::Renderer;
use crate::model::identifier;
use crate::spec::ArtifactScope;

pub(super) fn emit(renderer: &mut Renderer<'_>) {
    let model = renderer.model;
    for data in PerUser::all(model) {
        let path = format!("clients/python/{}.py", identifier(&data.user));
        renderer.try_add_global(
            &path,
            WORLD_READABLE_MODE,
            renderer.templates.render("clients/python.py.j2", &data),
        );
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
