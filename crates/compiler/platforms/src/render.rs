//! Renders a model: the files of its nodes, those of its platforms, and the rest.

use cachewright_model::{Checked, Deployment, Model};
use cachewright_render::{
    Artifact, Layout, MANIFEST, RenderError, RenderOptions, Renderer, render_manifest, scripts,
};

use crate::backend::by_platform;

/// Renders all files, including the manifest, sorted by path. On failure, returns all errors.
pub fn render_all(
    model: &Checked<Model>,
    options: &RenderOptions<'_>,
) -> Result<Vec<Artifact>, Vec<RenderError>> {
    let mut files = render_selected(model, options, |_| true)?;
    let index = files.partition_point(|file| file.path.as_str() < MANIFEST);
    files.insert(index, render_manifest(model, &files));
    Ok(files)
}

/// The errors that [`render_all`] would return without secrets. It skips the manifest, which hashes every file and
/// cannot fail.
pub fn render_errors(model: &Checked<Model>) -> Vec<RenderError> {
    match render_selected(model, &RenderOptions::default(), |_| true) {
        Ok(_) => Vec::new(),
        Err(errors) => errors,
    }
}

/// Renders the file with this path, if there is one. Other deployments are skipped, so their secrets are not needed.
pub fn render_file(
    model: &Checked<Model>,
    options: &RenderOptions<'_>,
    path: &str,
) -> Result<Option<Artifact>, Vec<RenderError>> {
    let files = match path.split_once('/') {
        // A file at the top, such as the manifest, may depend on all deployments.
        None => render_all(model, options)?,
        // Which scripts there are depends on all deployments, but not on their secrets.
        Some((scripts::DIR, name)) if !name.contains('/') => {
            render_selected(model, &RenderOptions { secrets: None, ..*options }, |_| true)?
        }
        Some((first, rest)) => {
            // In the host layout, the deployment comes after the host, except for files of the whole deployment.
            let second = match options.layout {
                Layout::Host => rest.split('/').next(),
                Layout::Deployment => None,
            };
            render_selected(model, options, |name| name == first || Some(name) == second)?
        }
    };
    Ok(files.into_iter().find(|file| file.path == path))
}

/// `is_selected` filters deployments by their directory.
fn render_selected<'a>(
    model: &'a Checked<Model>,
    options: &RenderOptions<'a>,
    is_selected: impl Fn(&str) -> bool,
) -> Result<Vec<Artifact>, Vec<RenderError>> {
    // The files of a managed cache are not in a directory with its name, and never need secrets.
    let is_needed =
        |deployment: &&Deployment| deployment.managed.is_some() || is_selected(&deployment.dir_name());
    let deployments: Vec<&Deployment> = model.deployments.iter().filter(is_needed).collect();
    let platforms = by_platform(deployments.iter().copied());
    let templates: Vec<_> = platforms.iter().flat_map(|(backend, _)| backend.templates()).copied().collect();

    let mut renderer = Renderer::new(model, options, &templates)?;
    renderer.add_each(&deployments, |renderer, deployment| {
        if deployment.managed.is_none() {
            renderer.add_node_files(deployment);
        }
    });
    for (backend, deployments) in platforms {
        backend.render(&mut renderer, &deployments);
    }
    renderer.add_other_files(is_selected);
    renderer.finish()
}
