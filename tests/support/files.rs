//! The files of a spec, rendered without secrets and written to this machine.

use std::collections::BTreeMap;
use std::os::unix::fs::{OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};

use cachewright::render::{Artifact, RenderOptions, emit};

use super::texts::{Texts, findings};

/// The files of a spec.
#[track_caller]
pub(crate) fn render(spec: &str) -> Vec<Artifact> {
    let path = Path::new("test.toml");
    let compiled = Texts::default().with(path, spec.to_owned()).compile(path);
    let model = compiled.checked().unwrap_or_else(|| panic!("{}", findings(&compiled)));
    emit(&model, &RenderOptions::default()).unwrap()
}

/// Writes a file with its mode.
pub(crate) fn write(path: &Path, bytes: &[u8], mode: u32) {
    use std::io::Write as _;

    std::fs::create_dir_all(path.parent().unwrap()).unwrap();
    let aside = path.with_extension("new");
    let _ = std::fs::remove_file(&aside);
    let mut file = std::fs::File::options().create_new(true).write(true).mode(0o600).open(&aside).unwrap();
    file.write_all(bytes).unwrap();
    file.set_permissions(std::fs::Permissions::from_mode(mode)).unwrap();
    drop(file);
    std::fs::rename(aside, path).unwrap();
}

/// Every file below a folder with its bytes, including the work folder.
pub(crate) fn tree(folder: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let mut files = BTreeMap::new();
    let mut folders = vec![folder.to_path_buf()];
    while let Some(next) = folders.pop() {
        for entry in std::fs::read_dir(next).into_iter().flatten() {
            let path = entry.unwrap().path();
            if path.is_dir() {
                folders.push(path);
            } else {
                files.insert(path.strip_prefix(folder).unwrap().to_owned(), std::fs::read(&path).unwrap());
            }
        }
    }
    files
}
