//! A profile: keys that deployments share.

use cachewright_diagnostic::Spanned;

use super::common::ConfigTable;
use super::deployment::DeploymentSpec;
use crate::spec::decode::{Decode, Decoder};
use crate::spec::raw::RawNode;
use crate::spec::shape::{DescribeSyntax, Record, Shape};
use crate::spec::variables::{DEPLOYMENT, fill_in};

/// Its other keys have been merged into the deployments before they are decoded.
#[derive(Debug, Clone, PartialEq)]
pub struct ProfileSpec {
    pub config: Option<Spanned<ConfigTable>>,
}

impl ProfileSpec {
    pub const RECORD: &'static Record = &Record {
        expecting: "a profile",
        doc: "Keys that deployments can share.",
        fields: DeploymentSpec::RECORD.fields,
    };
}

impl Decode for ProfileSpec {
    const EXPECTED: &'static str = Self::RECORD.expecting;

    /// Checks every key, also if no deployment uses the profile or each overrides the key.
    fn decode(node: &RawNode, decoder: &mut Decoder<'_>) -> Option<Self> {
        // Like a layer, a profile need not be complete.
        let mut decoder = Decoder { diagnostics: decoder.diagnostics, has_missing_layer: true };
        let mut example = node.clone();
        if let Some(table) = example.value.as_table_mut() {
            // Lowering fills in `config` for each deployment. The other keys must be valid with some name.
            for (_, entry) in table.entries.iter_mut().filter(|(key, _)| *key != "config") {
                fill_in(&mut entry.value, DEPLOYMENT, "NAME");
            }
        }
        Some(ProfileSpec { config: DeploymentSpec::decode(&example, &mut decoder)?.config })
    }
}

impl DescribeSyntax for ProfileSpec {
    fn shape() -> Shape {
        Shape::Profile(Self::RECORD)
    }
}
