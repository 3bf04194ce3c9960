//! Replaces the secret text of a stack by stand-ins such as `HIDDEN1`, so that no message of a rule can contain it.
//!
//! [`Stack::concealed`] copies the stack, rewrites each server's configuration and parses it again. It then does the
//! same for the host names and paths around the server. A *placeholder* is something else: the `${NAME}` that a
//! reader puts where a value is only known at run time.

use std::collections::BTreeMap;
use std::ops::Range;
use std::path::PathBuf;

use cachewright_diagnostic::{MappedText, Provenance, SourceId, Sources, Span};
use cachewright_model::runtime::{Files, ImageUse, Networking, Placement, Runtime, Start};
use cachewright_servers::text::acl::AclFile;
use cachewright_servers::text::conf::ConfDoc;

use super::pieces::{Context, pieces, pieces_of_text};
use super::{PublicWords, config_sources};
use crate::{ExistingServer, Stack};

/// The start of each stand-in. With a number after it, it is valid as a file name, a host name, a user name and a
/// command name.
const PREFIX: &str = "HIDDEN";

/// Whether text has a stand-in, and so would be wrong in the user's file.
pub(crate) fn has_stand_in(text: &str) -> bool {
    text.to_ascii_uppercase().contains(PREFIX)
}

impl Stack {
    /// The stack that rules see. Equal text gets the same stand-in, so they can still compare servers, paths and users.
    /// Its servers and real files are those of this stack, in the same order.
    pub(crate) fn concealed(&self) -> Stack {
        let mut stack = self.clone();
        let mut stand_ins = StandIns::default();
        for server in &mut stack.servers {
            for id in config_sources(server) {
                // Readers may copy a server, and the copies share their sources. So this starts from the real text.
                let text = self.sources.mapped_source(id);
                let replacements = stand_ins.replacements(&text, server);
                if !replacements.is_empty() {
                    replace(server, id, &text, &replacements, &mut stack.sources);
                }
            }
            stand_ins.conceal_surroundings(server);
        }
        stack
    }
}

/// A byte range of the real text, and the stand-in that takes its place.
struct Replacement {
    range: Range<usize>,
    text: MappedText,
}

/// The number of each stand-in, by its real text in lower case: servers ignore the case of most names.
#[derive(Default)]
struct StandIns(BTreeMap<String, usize>);

impl StandIns {
    /// The stand-in for `real`. Text that was not seen before gets the next number.
    fn get(&mut self, real: &str) -> String {
        let next = self.0.len() + 1;
        format!("{PREFIX}{}", self.0.entry(real.to_lowercase()).or_insert(next))
    }

    /// The stand-ins for the secret pieces of a text and for placeholders with secret names, in order and without overlaps.
    fn replacements(&mut self, text: &MappedText, server: &ExistingServer) -> Vec<Replacement> {
        let mut replacements = Vec::new();
        // Passwords (`Context::Kept`) need no stand-in: they become references before any rule sees them.
        if text.is_secret() {
            for piece in pieces(text, server.kind).into_iter().filter(|piece| piece.context != Context::Kept)
            {
                let real = text.slice(piece.range.clone());
                if real.is_secret() {
                    let text = MappedText::derived(self.get(&real), real.span());
                    replacements.push(Replacement { range: piece.range, text });
                }
            }
        }
        let mut start = 0;
        // Placeholders are not among the pieces, but a script can build a variable's name from a secret.
        for part in text.parts() {
            if part.has(Provenance::Unknown) && !server.public_words.allows_variable(&part) {
                let text = MappedText::unknown(&self.get(&part), part.span());
                replacements.push(Replacement { range: start..start + part.len(), text });
            }
            start += part.len();
        }
        replacements.sort_by_key(|replacement| replacement.range.start);
        replacements
    }

    /// Conceals the names and paths around a server, which have no source map.
    ///
    /// This and [`Self::conceal_runtime`] name every field, so that a new one does not compile until it is listed here.
    fn conceal_surroundings(&mut self, server: &mut ExistingServer) {
        let ExistingServer {
            addresses,
            runtime,
            public_words,
            // These have their stand-ins already, or keep their marks.
            docs: _,
            acl_file: _,
            env: _,
            // Written in the open. Readers leave confidential text out of the reasons.
            declaration: _,
            unknowns: _,
            live: _,
            // No text.
            kind: _,
            project: _,
            has_inactive_profile: _,
            engine: _,
            release: _,
            may_be_outdated: _,
            module_image: _,
            order: _,
        } = server;
        for address in addresses {
            *address = self.conceal_text(address, public_words);
        }
        if let Some(runtime) = runtime {
            self.conceal_runtime(runtime, public_words);
        }
    }

    fn conceal_runtime(&mut self, runtime: &mut Runtime, words: &PublicWords) {
        let Runtime {
            image,
            placement,
            network,
            files,
            start,
            // No rule reads these, and they only have text that is written in the open.
            other_keys: _,
            values: _,
            // No text from the input.
            platform: _,
            is_image_only: _,
            settings_field: _,
            operator_users_note: _,
            is_managed: _,
            is_partly_read: _,
            limits: _,
            probes: _,
        } = runtime;
        let ImageUse {
            // It keeps its marks.
            name: _,
            // No text from the input.
            known: _,
            retirement: _,
            flags_variable: _,
            primary_password_variable: _,
            directives: _,
            command_without_modules: _,
            root_without_setuid: _,
        } = image;
        let Placement {
            namespace,
            // It keeps its marks.
            project: _,
            // It is only compared.
            workload_name: _,
            // No text from the input.
            workload: _,
            replicas: _,
            shards: _,
            is_namespace_assumed: _,
            may_run_apart: _,
            sidecars: _,
            is_in_disposable_stack: _,
        } = placement;
        let Networking {
            extra_hosts,
            networks,
            services,
            // No rule reads this, and `import` asks which of its names are public.
            pod_addresses: _,
            // Only set if all of it is written in the open.
            project_hosts: _,
            client_urls: _,
            // No text from the input.
            mode: _,
            ports: _,
            has_only_shared_addresses: _,
        } = network;
        let Files {
            mounts,
            working_dir,
            config_file,
            unused_config_files,
            missing_dirs,
            placed_files,
            read_only_root: _,
        } = files;
        let Start {
            unused_variables,
            // They keep their marks.
            secret_references: _,
            // No text from the input.
            auto_restart: _,
            unit_type: _,
            is_last_command: _,
            shell_parent: _,
            unexpanded_passwords: _,
            has_unset_password: _,
            declares_default_user: _,
        } = start;

        let mut names: Vec<&mut String> = networks.iter_mut().chain(namespace).collect();
        names.extend(extra_hosts.iter_mut().flat_map(|(name, address)| [name, address]));
        names.extend(services.iter_mut().flat_map(|service| &mut service.names));
        for name in names {
            *name = self.conceal_text(name, words);
        }
        for name in unused_variables.iter_mut().filter(|name| !words.allows_variable(&name.value)) {
            name.value = self.get(&name.value);
        }
        let mut paths: Vec<&mut PathBuf> = mounts.iter_mut().map(|mount| &mut mount.path).collect();
        paths.extend(working_dir);
        paths.extend(
            config_file.iter_mut().chain(unused_config_files).chain(placed_files).map(|file| &mut file.value),
        );
        paths.extend(missing_dirs.iter_mut().map(|(_, dir)| dir));
        for path in paths {
            *path = self.conceal_text(&path.to_string_lossy(), words).into();
        }
    }

    /// Replaces the parts of a path or a host name that are not public.
    fn conceal_text(&mut self, text: &str, words: &PublicWords) -> String {
        let mut concealed = String::new();
        let mut start = 0;
        for piece in pieces_of_text(text).filter(|piece| !words.allows_text(&text[piece.clone()])) {
            concealed.push_str(&text[start..piece.start]);
            start = piece.end;
            concealed.push_str(&self.get(&text[piece]));
        }
        concealed + &text[start..]
    }
}

/// Changes one of a server's sources, and everything that was read from it. Its lines keep their numbers.
fn replace(
    server: &mut ExistingServer,
    id: SourceId,
    real: &MappedText,
    replacements: &[Replacement],
    sources: &mut Sources,
) {
    let mut text = MappedText::default();
    let mut start = 0;
    for replacement in replacements {
        text.push(&real.slice(start..replacement.range.start));
        text.push(&replacement.text);
        start = replacement.range.end;
    }
    text.push(&real.slice(start..real.len()));
    sources.replace_mapped(id, &text);

    for (_, doc) in server.docs.iter_mut().filter(|(source, _)| *source == id) {
        *doc = ConfDoc::parse(text.as_str());
    }
    if let Some((_, file)) = server.acl_file.as_mut().filter(|(source, _)| *source == id) {
        *file = AclFile::parse(text.as_str());
    }
    // Stand-ins change the length of the text, so spans that point into it must move.
    let Some(runtime) = &mut server.runtime else { return };
    let spans = runtime.image.directives.iter_mut().chain(&mut runtime.start.unexpanded_passwords);
    for span in spans.filter(|span| span.source == id) {
        let Range { start, end } = Span::range(*span);
        *span = Sources::span(id, new_offset(start, replacements)..new_offset(end, replacements));
    }
}

/// Where an offset in the real text is after the replacements.
fn new_offset(offset: usize, replacements: &[Replacement]) -> usize {
    let before = replacements.iter().take_while(|replacement| replacement.range.end <= offset);
    before.fold(offset, |offset, replacement| offset + replacement.text.len() - replacement.range.len())
}
