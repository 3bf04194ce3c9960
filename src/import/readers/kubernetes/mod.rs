use crate::import::loader::InputFile;
use crate::import::{ExistingServer, Loader};

pub(super) fn read(_: &[InputFile], _: &mut Loader<'_>) -> Vec<ExistingServer> {
    Vec::new()
}
