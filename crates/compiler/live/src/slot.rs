//! Maps a key to its cluster slot.

use cachewright_model::SLOT_COUNT;
use crc::{CRC_16_XMODEM, Crc};

static CRC: Crc<u16> = Crc::<u16>::new(&CRC_16_XMODEM);

/// The slot of a key in a cluster. If it has text between its first `{` and the next `}`, only that counts.
pub fn key_slot(key: &[u8]) -> u16 {
    let after_brace = key.splitn(2, |byte| *byte == b'{').nth(1).unwrap_or_default();
    let hashed = match after_brace.iter().position(|byte| *byte == b'}') {
        Some(length @ 1..) => &after_brace[..length],
        _ => key,
    };
    CRC.checksum(hashed) % SLOT_COUNT
}

#[cfg(test)]
mod tests {
    use super::key_slot;

    #[test]
    fn only_the_first_tag_counts() {
        // The first is the example of the cluster specification.
        assert_eq!(key_slot(b"123456789"), 0x31C3);
        assert_eq!(key_slot(b"a{123456789}{b}"), 0x31C3);
        assert_eq!(key_slot(b"a{{b}}"), key_slot(b"{b"));
        assert_ne!(key_slot(b"a{}{123456789}"), 0x31C3);
    }
}
