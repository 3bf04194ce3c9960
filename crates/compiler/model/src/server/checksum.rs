//! SHA-256, for the checksums of files and the hashes of passwords.

// AWS-LC has assembly for processors without SHA instructions, which `sha2` lacks.
use aws_lc_rs::digest::{SHA256, digest};

/// The SHA-256 of bytes, in 64 lower-case hexadecimal digits.
pub fn sha256_hex(bytes: &[u8]) -> String {
    const HEX_DIGITS: &[u8; 16] = b"0123456789abcdef";

    let mut digits = String::with_capacity(64);
    for byte in digest(&SHA256, bytes).as_ref() {
        digits.push(char::from(HEX_DIGITS[usize::from(byte >> 4)]));
        digits.push(char::from(HEX_DIGITS[usize::from(byte & 0xf)]));
    }
    digits
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn checksums_match_the_standard() {
        let expected = "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad";
        assert_eq!(sha256_hex(b"abc"), expected);
    }
}
