//! What a platform knows a container by, besides its name.

use cachewright_model::runtime::Workload;
use cachewright_model::spec::Platform;

use super::ExistingServer;

/// Two containers of one name are different servers if they differ in this. A field is `None` if the input does not
/// state it.
#[derive(Debug, Clone, Copy)]
pub struct PlatformIdentity<'s> {
    platform: Platform,
    namespace: Option<&'s str>,
    kind: Option<Kind>,
    /// The name of a workload that is written out. That of a chart depends on how it is installed.
    name: Option<&'s str>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    Workload(Workload),
    OperatorResource,
}

impl<'s> PlatformIdentity<'s> {
    pub fn workload_name(self) -> Option<&'s str> {
        self.name
    }

    /// The same in any namespace, and under any name.
    #[must_use]
    pub fn without_names(self) -> Self {
        PlatformIdentity { namespace: None, name: None, ..self }
    }

    /// Whether no stated field differs.
    pub fn may_equal(self, other: Self) -> bool {
        self.platform == other.platform
            && self.namespace.zip(other.namespace).is_none_or(|(own, theirs)| own == theirs)
            && self.name.zip(other.name).is_none_or(|(own, theirs)| own == theirs)
            && self.kind.zip(other.kind).is_none_or(|(own, theirs)| own == theirs)
    }
}

impl ExistingServer {
    /// `None` for a file, a unit or a bare image, which are known by their paths.
    pub fn platform_identity(&self) -> Option<PlatformIdentity<'_>> {
        let runtime =
            self.runtime.as_ref().filter(|runtime| runtime.is_container() && !runtime.is_image_only)?;
        let placement = &runtime.placement;
        let kind = match &runtime.values {
            Some(values) if values.is_resource => Some(Kind::OperatorResource),
            _ => placement.workload.map(|workload| Kind::Workload(workload.value)),
        };
        let namespace = placement.namespace.as_deref().filter(|_| !placement.is_namespace_assumed);
        let name = placement.workload_name.as_deref().filter(|_| runtime.values.is_none());
        Some(PlatformIdentity { platform: runtime.platform, namespace, kind, name })
    }
}
