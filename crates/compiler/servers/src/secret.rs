//! The one type for a secret value, and what is printed in its place.

use std::fmt;

/// Replaces every secret, whatever its length.
pub const MASK: &str = "•••";

/// A password, a hash or a key. `Debug` does not show it, and there is no `Display`.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Secret<T = Vec<u8>>(pub T);

impl<T> fmt::Debug for Secret<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(MASK)
    }
}
