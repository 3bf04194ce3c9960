//! The modules that a deployment loads.

use cachewright_diagnostic::Spanned;
use cachewright_servers::catalog::module::canonical_name;

use crate::spec::decode::{Decode, Decoder, choice, record, report_wrong_type};
use crate::spec::host_paths::HostPath;
use crate::spec::raw::{RawNode, RawValue};
use crate::spec::shape::{DescribeSyntax, Shape};

choice! {
    /// A module whose settings and commands are known.
    "a module"
    pub enum ModuleName {
        /// Search and secondary indexes.
        Search = "search",
        /// JSON documents.
        Json = "json",
        /// Time series. Only for Redis.
        Timeseries = "timeseries",
        /// Bloom filters, and on Redis other probabilistic types.
        Bloom = "bloom",
    }
}

record! {
    /// A module with its file or its arguments.
    "a module's table"
    pub struct ModuleSpec {
        /// Which known module it is (inferred from the file name if absent).
        name: optional ModuleName,
        /// Its file on the host or in the image (if absent, its usual path in the package or the image).
        path: optional HostPath,
        /// The arguments that it is loaded with.
        args: optional Vec<Spanned<String>>,
    }
}

/// An item of `modules`: a name, or a table.
#[derive(Debug, Clone, PartialEq)]
pub struct DeclaredModule(pub ModuleSpec);

impl DeclaredModule {
    /// The known module with this canonical name.
    pub(crate) fn named(name: Spanned<&str>) -> Option<Spanned<Self>> {
        let known = [ModuleName::Search, ModuleName::Json, ModuleName::Timeseries, ModuleName::Bloom];
        let module = known.into_iter().find(|known| known.name() == name.value)?;
        let spec = ModuleSpec { name: Some(Spanned::new(module, name.span)), ..ModuleSpec::default() };
        Some(Spanned::new(DeclaredModule(spec), name.span))
    }

    /// Its canonical name. `None` if it has neither a name nor a path.
    pub fn name(&self) -> Option<&str> {
        match &self.0.name {
            Some(name) => Some(name.value.name()),
            None => self.path().map(canonical_name),
        }
    }

    pub fn path(&self) -> Option<&str> {
        self.0.path.as_ref().map(|path| path.value.0.as_str())
    }

    pub fn args(&self) -> impl Iterator<Item = &str> {
        self.0.args.iter().flat_map(|args| &args.value).map(|arg| arg.as_str())
    }
}

impl Decode for DeclaredModule {
    const EXPECTED: &'static str = "the name of a module, or `{ path = \"…\", args = […] }`";

    fn decode(node: &RawNode, decoder: &mut Decoder<'_>) -> Option<Self> {
        match &node.value {
            RawValue::Text(_) => {
                let name = Spanned::new(ModuleName::decode(node, decoder)?, node.span);
                Some(DeclaredModule(ModuleSpec { name: Some(name), ..ModuleSpec::default() }))
            }
            RawValue::Table(_) => ModuleSpec::decode(node, decoder).map(DeclaredModule),
            _ => report_wrong_type(node, Self::EXPECTED, decoder),
        }
    }
}

impl DescribeSyntax for DeclaredModule {
    fn shape() -> Shape {
        Shape::AnyOf(vec![ModuleName::shape(), ModuleSpec::shape()])
    }
}
