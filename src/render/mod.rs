//! A checked model as files: a typed document per file, quoted by `text`, placed by a template.
//!
//! Here live the artifacts and what goes into them. Pure: no file is read or written, no clock is looked
//! at, and nothing but the model and the secrets decides about a byte. Nothing is judged here either but own
//! templates: what a server would refuse is `check`'s business, and what a format cannot hold is an
//! [`RenderError`].

mod artifact;
mod artifacts;
mod block;
mod bootstrap;
mod bytes;
mod clash;
mod clients;
mod cluster_script;
mod data;
mod endpoint;
mod error;
mod folders;
#[cfg(test)]
mod host_tests;
mod integrations;
mod made;
mod manifest;
mod memcached;
mod memcached_unit;
mod reference;
mod replicas_script;
mod run;
mod secret;
mod sentinel_conf;
mod sentinel_lines;
mod server_conf;
mod start_script;
mod start_secrets;
mod sysconfig;
mod sysctl;
mod templates;
#[cfg(test)]
mod tests;
pub mod tree;
mod unit;
mod users_acl;

pub use artifact::{Artifact, Install, SecretPlace, SecretSlot};
pub use bootstrap::client;
pub use bytes::{Bytes, sha256_hex};
pub(crate) use endpoint::{link_port, meeting, port_setting, text_setting};
pub use error::{Problem, RenderError};
pub use manifest::{Manifest, Versions, versions};
pub use reference::markdown as templates_markdown;
pub(crate) use secret::password_hash;
pub use secret::{Secret, SecretSource};
pub(crate) use server_conf::file_name as conf_file;
pub(crate) use templates::environment;
pub(crate) use users_acl::password_place;

use std::convert::Infallible;
use std::sync::mpsc::sync_channel;
use std::thread;

use crate::check::Checked;
use crate::diagnostic::Diagnostics;
use crate::model::Model;
use made::Made;
use manifest::Record;
use run::{Item, Run};

/// The path of the manifest, which lists every other file.
pub const MANIFEST: &str = "manifest.json";

/// Files that may wait for being taken.
const WAITING: usize = 256;

/// How to render.
#[derive(Clone, Copy, Default)]
pub struct RenderOptions<'a> {
    /// Where secrets come from, for files that hold them. Without it no file holds a secret: each
    /// has its place marked where the format knows comments.
    pub secrets: Option<&'a dyn SecretSource>,
    /// How files lie below the output folder.
    pub layout: Layout,
}

/// How files lie below the output folder.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Layout {
    /// `DEPLOYMENT/NODE/FILE`.
    #[default]
    Deployment,
    /// `HOST/DEPLOYMENT/NODE/FILE`: one folder holds all that a host gets. What belongs to a whole deployment
    /// stays at `DEPLOYMENT/FILE`.
    Host,
}

impl std::fmt::Debug for RenderOptions<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("RenderOptions")
            .field("secrets", &self.secrets.is_some())
            .field("layout", &self.layout)
            .finish()
    }
}

/// Why a rendering did not come to its end.
#[derive(Debug)]
pub enum Stopped<E> {
    /// Everything that prevents a file: see [`Problem`].
    Errors(Vec<RenderError>),
    /// Who took the files could not go on.
    Sink(E),
}

/// Passes every file of every node to `sink`, on a second thread, as soon as it is rendered: one deployment after
/// another, always in the same order, which is not that of their paths. Returns the manifest of these files.
///
/// Errors are only returned at the end, and then some files are missing: do not put any into place before this
/// returns.
///
/// # Errors
/// Everything that prevents a file; otherwise the first error of the sink, which gets no more files after it.
pub fn emit_to<E: Send>(
    model: &Checked<Model>,
    options: &RenderOptions<'_>,
    mut sink: impl FnMut(Artifact) -> Result<(), E> + Send,
) -> Result<Manifest, Stopped<E>> {
    let (mut records, mut taken) = (Vec::new(), Ok(()));
    let (sender, receiver) = sync_channel(WAITING);
    let made = thread::scope(|scope| {
        scope.spawn(|| {
            for Item { artifact, wanted } in receiver {
                records.push(Record::of(&artifact));
                if wanted && taken.is_ok() {
                    taken = sink(artifact);
                }
            }
        });
        // Sending only fails if the other thread panicked: then this one does too, at the end of the scope.
        let made = rendered(model, options, |_| true, &mut |item| drop(sender.send(item)));
        drop(sender);
        made
    });
    // The sink may have failed because the paths of two files clash: then report the clash.
    let records = made.and_then(|made| made.finish(records)).map_err(Stopped::Errors)?;
    taken.map_err(Stopped::Sink)?;
    Ok(Manifest::new(&model.name, versions(model), records))
}

/// Every file of every node, by path, the manifest among them.
///
/// # Errors
/// Everything that prevents a file: see [`Problem`].
pub fn emit(model: &Checked<Model>, options: &RenderOptions<'_>) -> Result<Vec<Artifact>, Vec<RenderError>> {
    let mut artifacts = Vec::new();
    let kept = emit_to(model, options, |artifact| {
        artifacts.push(artifact);
        Ok::<(), Infallible>(())
    });
    match kept {
        Ok(manifest) => {
            artifacts.push(manifest.artifact());
            artifacts.sort_by(|a, b| a.path.cmp(&b.path));
            Ok(artifacts)
        }
        Err(Stopped::Errors(errors)) => Err(errors),
        Err(Stopped::Sink(never)) => match never {},
    }
}

/// The file with this path; `None` if there is no such file. Only its deployment is rendered.
///
/// # Errors
/// Everything that prevents a file of its deployment; for the manifest, any file.
pub fn emit_one(
    model: &Checked<Model>,
    options: &RenderOptions<'_>,
    path: &str,
) -> Result<Option<Artifact>, Vec<RenderError>> {
    let Some((first, rest)) = path.split_once('/') else {
        return Ok(emit(model, options)?.into_iter().find(|artifact| artifact.path == path));
    };
    let (mut records, mut found) = (Vec::new(), None);
    let mut take = |item: Item| {
        records.push(Record::of(&item.artifact));
        if item.artifact.path == path {
            found = Some(item.artifact);
        }
    };
    let second = rest.split('/').next().filter(|_| options.layout == Layout::Host);
    let made = rendered(model, options, |name| name == first || Some(name) == second, &mut take)?;
    made.finish(records)?;
    Ok(found)
}

/// Renders the deployments and sets of sentinels whose folders are wanted, and hands all files to `sink`, also those
/// behind an error.
fn rendered<'a>(
    model: &'a Model,
    options: &RenderOptions<'a>,
    wanted: impl Fn(&str) -> bool,
    sink: &'a mut dyn FnMut(Item),
) -> Result<Made, Vec<RenderError>> {
    let mut run = Run::new(model, options, sink)?;
    for deployment in model.deployments.iter().filter(|deployment| wanted(&deployment.name)) {
        server_conf::emit(&mut run, deployment);
        users_acl::emit(&mut run, deployment);
        bootstrap::emit(&mut run, deployment);
        unit::emit(&mut run, deployment);
    }
    for set in model.sentinels.iter().filter(|set| wanted(&sentinel_conf::folder(set))) {
        sentinel_conf::emit(&mut run, set);
        users_acl::emit_sentinels(&mut run, set);
        unit::emit_sentinels(&mut run, set);
    }
    for deployment in model.memcached.iter().filter(|deployment| wanted(&deployment.name)) {
        memcached::emit(&mut run, deployment);
    }
    sysctl::Files::new(model).emit(&mut run, &wanted);
    clients::emit(&mut run);
    integrations::emit(&mut run);
    artifacts::emit(&mut run, &wanted);
    Ok(run.done())
}

/// What is wrong with the own templates and artifacts of a model, as far as that shows without rendering: what
/// cannot be compiled, what is refused, what nothing uses.
pub fn check_templates(model: &Model) -> Diagnostics {
    templates::check(model)
}
