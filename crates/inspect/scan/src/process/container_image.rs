//! What a container's image reference shows about its server.
//!
//! A *known* image has an entry in schemas/images.toml, its *facts*. Any other image is *custom*. A *rolling* tag, such
//! as `latest`, follows the newest release.

use cachewright_diagnostic::{MappedText, Span, Spanned};
use cachewright_model::runtime::DEFAULT_PORTS;
use cachewright_model::{Unknown, UnknownScope};
use cachewright_servers::catalog::image::{
    Image, ImageReference, Product, Retirement, ScriptStep, is_tool_name,
};
use cachewright_servers::catalog::{Engine, Release};
use cachewright_servers::names::{PROTECTED_MODE, REQUIREPASS};

use super::Container;
use crate::{ExistingServer, Loader};

pub(super) struct ContainerImage<'a> {
    container: &'a Container,
    reference: ImageReference<'a>,
    pub span: Span,
    /// What schemas/images.toml says about the image. `None` for a custom image.
    pub facts: Option<&'static Image>,
    /// What the image is for, going by its name.
    pub product: Option<Product>,
    pub release: Option<Release>,
}

impl<'a> ContainerImage<'a> {
    pub(super) fn new(container: &'a Container) -> Self {
        let reference = ImageReference::parse(&container.image);
        // Bitnami's charts set this variable, and only work with copies of Bitnami's images.
        let is_bitnami_chart = container.env.variables.contains_key("BITNAMI_DEBUG");
        let facts = if is_bitnami_chart {
            reference.image_in("bitnami").or_else(|| reference.image())
        } else {
            reference.image()
        };
        let product_of_image =
            facts.map(|facts| Product::Engine(facts.engine)).or_else(|| Product::from_name(reference.name));
        let release = match product_of_image {
            Some(Product::Engine(engine)) => facts
                .map_or_else(|| reference.custom_versions(engine), |facts| reference.versions(facts))
                .map(|versions| Release { engine, versions }),
            _ => None,
        };

        // If the name of the image says nothing, the name of the container may show what it runs.
        let is_opaque = container.is_built || reference.name.is_empty() || reference.name.starts_with('$');
        let has_server_port =
            container.runtime.network.ports.iter().any(|port| DEFAULT_PORTS.contains(&port.target));
        let may_be_server = is_opaque || (has_server_port && !is_tool_name(reference.name));
        let product = if product_of_image.is_none() && may_be_server {
            Product::from_name(&container.name)
        } else {
            product_of_image
        };
        ContainerImage { container, reference, span: container.image.span(), facts, product, release }
    }

    /// The facts, if the image is certainly unmodified.
    pub(super) fn stock(&self) -> Option<&'static Image> {
        let may_be_modified = self.container.is_built || self.reference.is_in_private_registry();
        if may_be_modified { None } else { self.facts }
    }

    /// The steps of the image's own script at `path`, if it has one there.
    pub(super) fn script_at(&self, path: &str) -> Option<&'static [ScriptStep]> {
        self.facts?.script_at(path)
    }

    /// The container's command line, with the image's entrypoint and default command.
    pub(super) fn args(&self) -> Vec<MappedText> {
        let word = |text: &String| MappedText::derived(text, self.span);
        let command = self.container.command.clone().unwrap_or_default();
        let lacks_program =
            command.first().is_some_and(|first| first.starts_with('-') || first.ends_with(".conf"));
        let prefix = match (&self.container.entrypoint, self.facts, self.product) {
            (Some(entrypoint), ..) => entrypoint.clone(),
            (None, Some(facts), _) => {
                let mut words: Vec<MappedText> = facts.entrypoint.iter().map(word).collect();
                if command.is_empty() {
                    words.push(word(&facts.command));
                }
                words
            }
            // A command that starts with an option or a file only works if the image's entrypoint adds the server.
            (None, None, Some(Product::Engine(engine))) if lacks_program => {
                let suffix = if engine == Engine::Memcached { "" } else { "-server" };
                vec![word(&format!("{engine}{suffix}"))]
            }
            _ => Vec::new(),
        };
        [prefix, command].concat()
    }

    /// Adds the image's defaults to a server whose settings are loaded, and what is unknown about the image.
    pub(super) fn complete(&self, server: &mut ExistingServer, loader: &mut Loader<'_>) {
        let Some(facts) = self.facts.filter(|facts| Some(facts.engine) == server.engine) else {
            return self.complete_custom(server);
        };
        if let Some(defaults) = &facts.compiled_defaults {
            server.add_defaults(&MappedText::derived(defaults, self.span), loader);
        }
        if self.release.is_none() && !self.reference.is_rolling() {
            server.unknowns.push(self.unknown_version());
        } else if self.reference.hides_patch(facts) {
            let reason = "its digest freezes a patch release that its tag does not show";
            let help = "write the whole version in the tag, before the digest";
            server.unknowns.push(Unknown::new(UnknownScope::Version, self.span, reason).help(help));
        }
    }

    /// Records what is unknown about a server in a fork or a custom image.
    fn complete_custom(&self, server: &mut ExistingServer) {
        if let Some(Product::Fork(title)) = self.product {
            let reason = format!("it runs {title}, which cachewright does not support");
            let scopes = [UnknownScope::AnyLine, UnknownScope::Version, UnknownScope::Runtime];
            server.unknowns = scopes.map(|scope| Unknown::new(scope, self.span, &reason)).into();
            return;
        }
        let reason = match self.container.image.known() {
            Some(_) => "cachewright does not know what its image does at start",
            None => "its image is only known at run time",
        };
        // Whether an operator or chart creates the container.
        let is_managed = self.container.runtime.is_managed;
        // Whether the image's default for protected mode makes no difference to this server.
        let ignores_default_mode = server.engine == Some(Engine::Memcached)
            || server.lines().any(|(_, line)| line.has_name(PROTECTED_MODE) || line.has_name(REQUIREPASS));
        // With its own entrypoint, the container skips the scripts of the image, but not its compiled-in defaults.
        if self.container.entrypoint.is_none() {
            server.unknowns.push(Unknown::new(UnknownScope::AnySetting, self.span, reason));
        } else if !ignores_default_mode && !is_managed {
            let scope = UnknownScope::Setting(PROTECTED_MODE.to_owned());
            server.unknowns.push(Unknown::new(
                scope,
                self.span,
                "cachewright does not know whether its image turns protected mode on or off",
            ));
        }
        if server.release.is_none() && !(is_managed && self.reference.is_rolling()) {
            server.unknowns.push(self.unknown_version());
        }
    }

    fn unknown_version(&self) -> Unknown {
        Unknown::new(UnknownScope::Version, self.span, "its image tag does not show the server's version")
            .help("pass the version with `--version`")
    }

    pub(super) fn retirement(&self) -> Option<Spanned<&'static Retirement>> {
        Some(Spanned::new(self.reference.retirement()?, self.span))
    }

    pub(super) fn spanned_facts(&self) -> Option<Spanned<&'static Image>> {
        self.facts.map(|facts| Spanned::new(facts, self.span))
    }
}
