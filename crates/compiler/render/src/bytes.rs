//! The content of a file.

use std::borrow::Cow;
use std::fmt;
use std::ops::Deref;

pub use cachewright_model::sha256_hex;

/// File content that `Debug` does not print, because it may contain secrets.
#[derive(Clone, PartialEq, Eq)]
pub struct Bytes(Cow<'static, [u8]>);

impl Deref for Bytes {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        &self.0
    }
}

impl AsRef<[u8]> for Bytes {
    fn as_ref(&self) -> &[u8] {
        &self.0
    }
}

impl From<Vec<u8>> for Bytes {
    fn from(content: Vec<u8>) -> Self {
        // A buffer that has grown has up to twice the room that it needs, and all files of a fleet are held at once.
        Bytes(content.as_slice().to_vec().into())
    }
}

impl From<String> for Bytes {
    fn from(text: String) -> Self {
        text.into_bytes().into()
    }
}

impl From<&'static str> for Bytes {
    fn from(text: &'static str) -> Self {
        Bytes(text.as_bytes().into())
    }
}

impl fmt::Debug for Bytes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Bytes({})", self.len())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn debug_output_shows_no_content() {
        assert_eq!(format!("{:?}", Bytes::from("requirepass hunter2".to_owned())), "Bytes(19)");
    }
}
