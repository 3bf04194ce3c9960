//! One reader for each input format. A reader only knows its format: what an image or a script does is in `process`.

mod capabilities;
pub(super) mod compose;
mod conf;
mod dockerfile;
pub(super) mod helm;
mod interpolation;
mod kubernetes;
pub(super) mod live;
pub(crate) mod other_keys;
mod systemd;

pub(super) use self::systemd::unit_label;
use super::loader::InputFile;
use super::{ExistingServer, InputFormat, Loader};

/// Reads files of one format that belong together, such as a Compose file and its overrides.
pub(super) fn read(
    format: InputFormat,
    inputs: &[InputFile],
    loader: &mut Loader<'_>,
) -> Vec<ExistingServer> {
    match format {
        InputFormat::Compose => compose::read(inputs, loader),
        InputFormat::Kubernetes => {
            // A managed service may have a custom resource.
            super::managed::read(inputs, loader);
            kubernetes::read(inputs, loader)
        }
        InputFormat::HelmValues => helm::read(inputs, loader),
        InputFormat::Dockerfile => dockerfile::read(inputs, loader),
        InputFormat::Systemd => systemd::read(inputs, loader),
        InputFormat::Managed => {
            super::managed::read(inputs, loader);
            Vec::new()
        }
        InputFormat::Conf => conf::read(inputs, loader),
    }
}

/// Reads `1.5g`, `1GB` and `1GiB` as powers of 1024. `None` for zero and negative numbers, which mean unlimited.
fn parse_binary_size(text: &str) -> Option<u64> {
    let (number, unit) = text.split_at(text.find(char::is_alphabetic).unwrap_or(text.len()));
    let unit = unit.trim_end_matches(['i', 'I', 'b', 'B']);
    let power = ["", "k", "m", "g", "t"].iter().position(|known| known.eq_ignore_ascii_case(unit))?;
    scale_decimal(number.trim_end(), 1 << (10 * power)).filter(|bytes| *bytes > 0)
}

/// Multiplies a number such as `1.5` exactly, and rounds up.
fn scale_decimal(number: &str, factor: u128) -> Option<u64> {
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    // Leave out the decimal point, and divide by the matching power of ten afterwards.
    let scaled = format!("{whole}{fraction}").parse::<u128>().ok()?.checked_mul(factor)?;
    scaled.div_ceil(10_u128.checked_pow(fraction.len().try_into().ok()?)?).try_into().ok()
}
