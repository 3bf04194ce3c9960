//! Helpers to write and read files.

use std::collections::BTreeMap;
use std::os::unix::fs::{OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};

/// Writes a file atomically, and creates its parent directories.
pub fn write(path: &Path, bytes: &[u8], mode: u32) {
    use std::io::Write as _;

    std::fs::create_dir_all(path.parent().unwrap()).unwrap();
    let temp_path = path.with_extension("new");
    let _ = std::fs::remove_file(&temp_path);
    let mut file =
        std::fs::File::options().create_new(true).write(true).mode(0o600).open(&temp_path).unwrap();
    file.write_all(bytes).unwrap();
    file.set_permissions(std::fs::Permissions::from_mode(mode)).unwrap();
    // A process that another thread forks now inherits the open file, and until it closes it, running the file fails
    // with ETXTBSY. It inherits the lock too, so locking again waits for that.
    file.lock().unwrap();
    drop(file);
    std::fs::File::open(&temp_path).unwrap().lock_shared().unwrap();
    std::fs::rename(temp_path, path).unwrap();
}

/// Every file below a directory with its bytes, including the work directory.
pub fn tree(dir: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let mut files = BTreeMap::new();
    let mut dirs = vec![dir.to_path_buf()];
    while let Some(next) = dirs.pop() {
        for entry in std::fs::read_dir(next).into_iter().flatten() {
            let path = entry.unwrap().path();
            if path.is_dir() {
                dirs.push(path);
            } else {
                files.insert(path.strip_prefix(dir).unwrap().to_owned(), std::fs::read(&path).unwrap());
            }
        }
    }
    files
}

pub fn set_mode(path: &Path, mode: u32) {
    std::fs::set_permissions(path, PermissionsExt::from_mode(mode)).unwrap();
}

/// A temporary directory with these relative paths and contents.
pub fn temp_dir_with(files: &[(&str, &str)]) -> tempfile::TempDir {
    let dir = tempfile::tempdir().unwrap();
    for (path, text) in files {
        write(&dir.path().join(path), text.as_bytes(), 0o644);
    }
    dir
}

/// The absolute path of a file in the repository. Tests run in the directory of their crate.
pub fn repo_path(relative: &str) -> PathBuf {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).ancestors().nth(3).unwrap();
    root.join(relative)
}

pub fn sha256(bytes: impl AsRef<[u8]>) -> String {
    use sha2::Digest as _;
    sha2::Sha256::digest(bytes).iter().map(|byte| format!("{byte:02x}")).collect()
}
