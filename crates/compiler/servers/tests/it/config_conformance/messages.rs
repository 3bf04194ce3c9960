//! The servers' own error messages, word for word. The conformance tests compare them with those of real servers, to
//! check that we reject a value for the same reason.

use cachewright_servers::catalog::{Engine, Target, Version};
use cachewright_servers::value::{FailureStage, ValueError};

/// Servers truncate the message to `LOADBUF_SIZE`, which includes the NUL.
const MAX_MESSAGE_BYTES: usize = 255;

/// The error message of the newest server of the target. `None` if the server fails later, has several messages,
/// or was not measured.
pub(super) fn server_message(error: &ValueError, target: &Target) -> Option<String> {
    let is_before_7 = target.versions.last < Version::new(7, 0, 0);
    let text = match error {
        _ if error.stage() == FailureStage::Startup => return None,
        ValueError::NotInThisVersion { .. } | ValueError::ConfigSetOnly => {
            "Bad directive or wrong number of arguments"
        }
        ValueError::NotABool => "argument must be 'yes' or 'no'",
        ValueError::NotInEnum { words } => return Some(enum_error(is_before_7, words)),
        ValueError::ConflictingFlags(..) => "shutdown options SAVE and NOSAVE can't be used simultaneously",
        ValueError::NotAnInteger(_) => "argument couldn't be parsed into an integer",
        ValueError::NotAnOctal => "argument couldn't be parsed as an octal number",
        ValueError::NotASize | ValueError::MemoryTooLarge => "argument must be a memory value",
        ValueError::NotASizeOrPercent => "argument must be a memory or percent value",
        ValueError::OutOfRange { octal: true, .. } if is_before_7 => "Invalid socket file permissions",
        ValueError::OutOfRange { min, max, octal: true } => {
            return Some(format!("argument must be between {min:o} and {max:o} inclusive"));
        }
        ValueError::OutOfRange { min, max, octal: false } => {
            return Some(format!("argument must be between {min} and {max} inclusive"));
        }
        ValueError::PercentTooHigh { max } => {
            return Some(format!("percentage argument must be less or equal to {max}"));
        }
        ValueError::BadSavePoints => "Invalid save parameters",
        ValueError::BadProcTitleTemplate => "template format is invalid or contains unknown variables",
        ValueError::NotIpV4 => "Invalid IPv4 address",
        ValueError::NotIpV6 => "Invalid IPv6 address",
        ValueError::BadPercentile => "Invalid latency-tracking-info-percentiles parameters",
        ValueError::PercentileOutOfRange => {
            "latency-tracking-info-percentiles parameters should sit between [0.0,100.0]"
        }
        ValueError::UnknownEvent { .. } if is_before_7 => "Invalid event class character. Use 'g$lshzxeA'.",
        // Versions that have the event class `V` list more letters.
        ValueError::UnknownEvent { known } if known.contains('V') => {
            "Invalid event class character. Use 'Ag$lshzxeKEtmdnocaSTIV'."
        }
        ValueError::UnknownEvent { .. } => "Invalid event class character. Use 'Ag$lshzxeKEtmdn'.",
        ValueError::BadPort if is_valkey_8(target) => "Invalid primary port",
        ValueError::BadPort => "Invalid master port",
        ValueError::SentinelOnly => "sentinel directive while not in sentinel mode",
        _ => return None,
    };
    Some(text.to_owned())
}

fn enum_error(is_before_7: bool, words: &[&str]) -> String {
    let arguments = if is_before_7 { "argument" } else { "argument(s)" };
    let mut text = format!("{arguments} must be one of the following: {}", words.join(", "));
    text.truncate(text.floor_char_boundary(MAX_MESSAGE_BYTES));
    text
}

/// Whether the target's newest version is Valkey 8 or later, whose messages say "primary" instead of "master".
fn is_valkey_8(target: &Target) -> bool {
    target.engine == Engine::Valkey && target.versions.last >= Version::new(8, 0, 0)
}
