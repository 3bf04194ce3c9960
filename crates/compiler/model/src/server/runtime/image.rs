//! The image that a container runs.

use cachewright_diagnostic::{MappedText, Span, Spanned};
use cachewright_servers::catalog::image::{Image, Retirement};

/// The image that a container runs.
#[derive(Debug, Clone, Default)]
pub struct ImageUse {
    /// The known image that it runs. `None` for a custom image or a unit.
    pub known: Option<Spanned<&'static Image>>,
    /// The image reference with its tag, also for a custom image.
    pub name: Option<MappedText>,
    /// Set if the image has been retired.
    pub retirement: Option<Spanned<&'static Retirement>>,
    /// The environment variable for extra server options, if the image's own script starts the server.
    pub flags_variable: Option<&'static str>,
    /// The environment variable for the primary's password, if the primary itself is set through one of the image's
    /// variables.
    pub primary_password_variable: Option<&'static str>,
    /// The spans of the names of the directives that the image sets.
    pub directives: Vec<Span>,
    /// Where the input overrides the image's command that would load modules, if the new command loads none.
    pub command_without_modules: Option<Span>,
    /// Set if the image's entrypoint starts the server as root, without the capability SETUID or SETGID.
    pub root_without_setuid: Option<Span>,
}
