//! Compares the configuration files that a container has with those that its servers read.

use std::path::{Path, PathBuf};

use cachewright_diagnostic::{Diagnostic, Sources, Span, Spanned, builtin};
use cachewright_model::runtime::Storage;
use cachewright_servers::catalog::image::Image;

use super::{Container, FileEntry, LookupError};
use crate::server::{UnreadConfig, describe_file, server_binary};
use crate::{ConfigKind, ExistingServer, FileKind, Loader};

impl Container {
    /// The error for a configuration file that the server could not read, in a container of an unmodified `image`.
    /// There is one if the path is a directory, is the name of the server itself, or certainly does not exist.
    pub(super) fn diagnose_missing(&self, file: &UnreadConfig, image: &Image) -> Option<Diagnostic> {
        let mount = self.runtime.mount_containing(&file.path);
        let is_config_volume = mount.is_some_and(|mount| mount.storage == Storage::Config);
        let is_missing = match &file.error {
            LookupError::NotMounted => {
                mount.is_none() && !image.own_files.iter().any(|own| file.path.starts_with(own))
            }
            // Someone may have put the file into a data volume.
            LookupError::Missing => is_config_volume,
            LookupError::Unreadable(..) => false,
        };
        let span = file.written.span();
        let name = describe_file(&file.written);

        if is_config_volume
            && self.files.lookup(&file.path).is_ok_and(|entry| matches!(entry.value, FileEntry::Directory))
        {
            let title = format!(
                "`{}` reads no settings from {name}, because that path is a directory",
                self.name.as_str()
            );
            let help = "to mount a single file, set `subPath` of the mount to the key that holds the file";
            return Some(Diagnostic::new(builtin::MISSING_CONFIG_FILE, span, title).help(help));
        }
        // As in `redis-server redis-server`, where the command repeats the program of the entrypoint.
        let (problem, help) = if server_binary(&file.written).is_some() {
            (format!("it takes {name} as its configuration file"), "remove this argument")
        } else if is_missing && !file.path.starts_with("/dev") && !self.runtime.is_managed {
            (format!("{name} is not in the container"), "mount the file at this path, or correct the path")
        } else {
            return None;
        };
        let title = format!("`{}` does not start: {problem}", self.name.as_str());
        Some(Diagnostic::new(builtin::MISSING_CONFIG_FILE, span, title).help(help))
    }

    /// The configuration files in the container that seem to be meant for the server. Empty if the server reads any of
    /// them, because a shared directory often has one file for each role.
    pub(super) fn unused_config_files(
        &self,
        server: &ExistingServer,
        loader: &mut Loader<'_>,
    ) -> Vec<Spanned<PathBuf>> {
        let root = Path::new("/");
        let mut unused: Vec<Spanned<PathBuf>> = Vec::new();
        for (path, entry) in self.files.entries_below(root) {
            // The entry may be a directory with the file in it, or the file itself.
            let inside =
                file_stems(server.kind).iter().map(|stem| root.join(path).join(format!("{stem}.conf")));
            for path in inside.chain([root.join(path)]).filter(|path| looks_like_config(path, server.kind)) {
                let Ok(text) = self.files.read(&path, FileKind::ServerConfig, loader) else { continue };
                if reads_from(server, text.span(), &loader.sources) {
                    return Vec::new();
                }
                if !text.trim().is_empty() && unused.iter().all(|other| other.value != path) {
                    unused.push(Spanned::new(path, entry.span));
                }
            }
        }
        unused
    }
}

fn file_stems(kind: ConfigKind) -> &'static [&'static str] {
    match kind {
        ConfigKind::Sentinel => &["sentinel"],
        ConfigKind::Memcached => &["memcached"],
        ConfigKind::Server | ConfigKind::Acl => &["redis", "valkey"],
    }
}

/// Whether a path suggests the configuration file of this kind of server.
fn looks_like_config(path: &Path, kind: ConfigKind) -> bool {
    let text = path.to_string_lossy();
    // SASL has its own file named memcached.conf.
    let is_for_sasl = text.contains("sasl");
    path.extension().is_some_and(|extension| extension == "conf")
        && file_stems(kind).iter().any(|stem| text.contains(stem))
        && !is_for_sasl
        && text.contains("sentinel") == (kind == ConfigKind::Sentinel)
}

/// Whether a server reads text from `file`. This goes by the origin of the text, because a script may have copied it.
fn reads_from(server: &ExistingServer, file: Span, sources: &Sources) -> bool {
    let overlaps =
        |span: Span| span.source == file.source && span.start <= file.end && file.start <= span.end;
    server.docs.iter().any(|(id, _)| sources.mapped_source(*id).parts().any(|part| overlaps(part.span())))
}
