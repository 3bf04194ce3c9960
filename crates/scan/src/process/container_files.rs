//! Compares the configuration files that a container has with those that its servers read.

use std::path::{Path, PathBuf};

use cachewright_diagnostic::{Diagnostic, Sources, Span, Spanned, builtin};
use cachewright_model::runtime::Storage;
use cachewright_servers::catalog::image::Image;

use super::{Container, FileEntry, LookupError};
use crate::server::{UnreadConfig, describe_file, server_binary};
use crate::{ConfigKind, ExistingServer, FileKind, Loader};

impl Container {
    /// An error if the file certainly does not exist in this container of an unmodified `image`.
    pub(super) fn diagnose_missing(&self, file: &UnreadConfig, image: &Image) -> Option<Diagnostic> {
        let is_missing = match (&file.error, self.runtime.mount_containing(&file.path)) {
            (LookupError::NotMounted, None) => !image.own_files.iter().any(|own| file.path.starts_with(own)),
            // Someone may have put the file into a data volume.
            (LookupError::Missing, Some(mount)) => mount.storage == Storage::Config,
            _ => false,
        };
        let (span, name) = (file.written.span(), describe_file(&file.written));
        let is_config_volume =
            self.runtime.mount_containing(&file.path).is_some_and(|mount| mount.storage == Storage::Config);
        if is_config_volume
            && self.files.lookup(&file.path).is_ok_and(|entry| matches!(entry.value, FileEntry::Directory))
        {
            let title = format!("`{}` gets nothing from {name}: it is a directory", self.name.as_str());
            let help = "set `subPath` of the mount to the key that has the file";
            return Some(Diagnostic::new(builtin::MISSING_CONFIG_FILE, span, title).help(help));
        }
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

    /// Empty if the server reads any of its files: a shared directory often has one file for each role.
    pub(super) fn unused_config_files(
        &self,
        server: &ExistingServer,
        loader: &mut Loader<'_>,
    ) -> Vec<Spanned<PathBuf>> {
        let stems: &[&str] = match server.kind {
            ConfigKind::Sentinel => &["sentinel"],
            ConfigKind::Memcached => &["memcached"],
            _ => &["redis", "valkey"],
        };
        // SASL has its own file named memcached.conf.
        let is_candidate = |path: &PathBuf| {
            let has = |word: &str| path.to_string_lossy().contains(word);
            path.extension().is_some_and(|extension| extension == "conf")
                && stems.iter().any(|stem| has(stem))
                && !has("sasl")
                && has("sentinel") == (server.kind == ConfigKind::Sentinel)
        };
        let (root, mut unused) = (Path::new("/"), Vec::<Spanned<PathBuf>>::new());
        for (path, entry) in self.files.entries_below(root) {
            let inside = stems.iter().map(|stem| root.join(path).join(format!("{stem}.conf")));
            for path in inside.chain([root.join(path)]).filter(is_candidate) {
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

/// Goes by the origin of the text, because a script may have copied the file.
fn reads_from(server: &ExistingServer, file: Span, sources: &Sources) -> bool {
    let overlaps =
        |span: Span| span.source == file.source && span.start <= file.end && file.start <= span.end;
    server.docs.iter().any(|(id, _)| sources.mapped_source(*id).parts().any(|part| overlaps(part.span())))
}
