//! The numbers and strings that a snapshot is made of.

use std::borrow::Cow;

use super::ReadError;

/// The longest LZF reference takes 3 bytes, and stands for 264.
const MAX_COMPRESSION_RATIO: u64 = 88;

/// A string in the form that the file has.
pub(super) enum StoredString<'a> {
    Plain(&'a [u8]),
    /// Signed and little-endian.
    Integer(&'a [u8]),
    Compressed {
        bytes: &'a [u8],
        length: u64,
    },
}

/// A file, or a value in memory.
pub(super) trait Input {
    /// The next `count` bytes. Fails before it allocates anything if fewer are left.
    fn take(&mut self, count: u64) -> Result<&[u8], ReadError>;

    /// How many bytes are left.
    fn remaining(&self) -> u64;

    fn array<const N: usize>(&mut self) -> Result<[u8; N], ReadError> {
        self.take(N as u64)?.try_into().map_err(|_| ReadError::Truncated)
    }

    fn byte(&mut self) -> Result<u8, ReadError> {
        Ok(self.array::<1>()?[0])
    }

    /// Milliseconds since 1970.
    fn time(&mut self) -> Result<u64, ReadError> {
        Ok(u64::from_le_bytes(self.array()?))
    }

    fn number(&mut self) -> Result<u64, ReadError> {
        let first = self.byte()?;
        self.number_after(first)
    }

    /// The first byte of a number says how many more it has.
    fn number_after(&mut self, first: u8) -> Result<u64, ReadError> {
        match first {
            0..0x40 => Ok(first.into()),
            0x40..0x80 => Ok(u16::from_be_bytes([first & 0x3f, self.byte()?]).into()),
            0x80 => Ok(u32::from_be_bytes(self.array()?).into()),
            0x81 => Ok(u64::from_be_bytes(self.array()?)),
            _ => Err(ReadError::Damaged("length")),
        }
    }

    fn stored_string(&mut self) -> Result<StoredString<'_>, ReadError> {
        match self.byte()? {
            0xc0 => Ok(StoredString::Integer(self.take(1)?)),
            0xc1 => Ok(StoredString::Integer(self.take(2)?)),
            0xc2 => Ok(StoredString::Integer(self.take(4)?)),
            0xc3 => {
                let stored_length = self.number()?;
                let length = self.number()?;
                // A server would allocate the claimed length.
                if length > stored_length.saturating_mul(MAX_COMPRESSION_RATIO) {
                    return Err(ReadError::Damaged("compressed string"));
                }
                Ok(StoredString::Compressed { bytes: self.take(stored_length)?, length })
            }
            first => {
                let length = self.number_after(first)?;
                Ok(StoredString::Plain(self.take(length)?))
            }
        }
    }

    /// A string as clients see it.
    fn string(&mut self) -> Result<Cow<'_, [u8]>, ReadError> {
        match self.stored_string()? {
            StoredString::Plain(bytes) => Ok(bytes.into()),
            StoredString::Integer(bytes) => Ok(decimal(bytes).into()),
            StoredString::Compressed { bytes, length } => match decompress(bytes) {
                Some(text) if text.len() as u64 == length => Ok(text.into()),
                _ => Err(ReadError::Damaged("compressed string")),
            },
        }
    }
}

impl Input for &[u8] {
    fn take(&mut self, count: u64) -> Result<&[u8], ReadError> {
        let count = usize::try_from(count).map_err(|_| ReadError::Truncated)?;
        self.split_off(..count).ok_or(ReadError::Truncated)
    }

    fn remaining(&self) -> u64 {
        self.len() as u64
    }
}

/// The digits of a signed little-endian integer of one to eight bytes.
pub(super) fn decimal(bytes: &[u8]) -> Vec<u8> {
    // Shifting down from the high end extends the sign.
    let padding = 8 - bytes.len();
    let mut wide = [0; 8];
    wide[padding..].copy_from_slice(bytes);
    (i64::from_le_bytes(wide) >> (8 * padding)).to_string().into_bytes()
}

pub(super) fn parse<T: std::str::FromStr>(text: &[u8]) -> Option<T> {
    str::from_utf8(text).ok()?.parse().ok()
}

/// Decodes LZF: runs of literal bytes, and references to earlier output. The crates for LZF allocate the claimed length.
fn decompress(mut rest: &[u8]) -> Option<Vec<u8>> {
    let mut text = Vec::new();
    while let Some(&control) = rest.split_off_first() {
        let mut length = usize::from(control >> 5);
        let low_bits = usize::from(control & 0x1f);
        if length == 0 {
            text.extend(rest.split_off(..=low_bits)?);
            continue;
        }
        if length == 7 {
            length += usize::from(*rest.split_off_first()?);
        }
        let distance = low_bits * 256 + usize::from(*rest.split_off_first()?) + 1;
        let start = text.len().checked_sub(distance)?;
        // Byte by byte, because a reference may overlap its own output.
        for index in start..start + length + 2 {
            text.push(text[index]);
        }
    }
    Some(text)
}
