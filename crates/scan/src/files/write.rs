//! Writes single files atomically, through a temporary file in the same directory.

use std::fs::{self, Permissions};
use std::io::{self, Write};
use std::os::unix::fs::{MetadataExt, PermissionsExt, fchown};
use std::path::Path;

use tempfile::NamedTempFile;

use super::{ConfinedReader, FileError, read_unconfined, reject_checkout_symlinks};

/// Creates or replaces a file that the command line names.
pub fn write_atomic(path: &Path, bytes: &[u8], mode: u32) -> Result<(), String> {
    let write = || -> Result<(), FileError> {
        reject_checkout_symlinks(path)?;
        fs::create_dir_all(path.parent().unwrap_or(path))?;
        let staged = stage(path, bytes)?;
        staged.as_file().set_permissions(Permissions::from_mode(mode))?;
        staged.persist(path).map_err(|failure| failure.error)?;
        Ok(())
    };
    write().map_err(|error| format!("cannot write {}: {error}", path.display()))
}

/// Fails unless a new file may be created at this path.
pub fn check_can_create(path: &Path) -> Result<(), String> {
    reject_checkout_symlinks(path).map_err(|error| format!("cannot write {}: {error}", path.display()))?;
    if path.exists() {
        Err(format!("{} already exists: choose another path", path.display()))
    } else {
        Ok(())
    }
}

/// Fails if the file exists and `is_generated` does not recognize its content.
pub fn check_can_overwrite(path: &Path, is_generated: impl Fn(&[u8]) -> bool) -> Result<(), String> {
    let name = path.display();
    match reject_checkout_symlinks(path).and_then(|()| read_unconfined(path)) {
        Ok(old) if is_generated(&old) => Ok(()),
        Ok(_) => {
            Err(format!("{name} already exists and was not written by cachewright: choose another path"))
        }
        Err(error) if error.is_not_found() => Ok(()),
        Err(error) => Err(format!("cannot write {name}: {error}")),
    }
}

/// Edits files that `reader` has read, given as (name, old text, new text). They keep their mode and owner. All new
/// versions are staged before the first file is replaced.
pub(crate) fn rewrite_files<'a>(
    reader: &ConfinedReader,
    edits: impl Iterator<Item = (&'a str, &'a str, &'a str)>,
) -> Result<(), String> {
    let mut staged = Vec::new();
    for (name, old, new) in edits {
        let failed = |error: FileError| format!("cannot write {name}: {error}; nothing was written");
        let path = reader.resolve(Path::new(name)).map_err(failed)?;
        reader.check_writable(&path).map_err(failed)?;
        if reader.read_bytes(&path).map_err(failed)? != old.as_bytes() {
            return Err(format!("{name} changed in the meantime: nothing was written; run this again"));
        }
        let replacement = stage_replacement(&path, new.as_bytes()).map_err(|error| failed(error.into()))?;
        staged.push((name, path, replacement));
    }
    let mut written = Vec::new();
    for (name, path, replacement) in staged {
        if let Err(failure) = replacement.persist(path) {
            let written = if written.is_empty() { "nothing".to_owned() } else { written.join(", ") };
            return Err(format!(
                "cannot write {name}: {}; {written} was written",
                FileError::Io(failure.error)
            ));
        }
        written.push(name);
    }
    Ok(())
}

fn stage_replacement(path: &Path, bytes: &[u8]) -> io::Result<NamedTempFile> {
    // Renaming over a file needs no write permission for it, but a read-only file is read-only on purpose.
    rustix::fs::access(path, rustix::fs::Access::WRITE_OK)?;
    let staged = stage(path, bytes)?;
    let (old, new) = (fs::metadata(path)?, staged.as_file().metadata()?);
    if (new.uid(), new.gid()) != (old.uid(), old.gid()) {
        fchown(&staged, Some(old.uid()), Some(old.gid()))?;
    }
    staged.as_file().set_permissions(old.permissions())?;
    Ok(staged)
}

/// A synced temporary file next to `path` that only the current user can read.
fn stage(path: &Path, bytes: &[u8]) -> io::Result<NamedTempFile> {
    let mut staged = NamedTempFile::new_in(path.parent().unwrap_or(path))?;
    staged.as_file_mut().write_all(bytes)?;
    staged.as_file().sync_all()?;
    Ok(staged)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nothing_is_written_if_one_file_changed_after_it_was_read() {
        let dir = tempfile::tempdir().unwrap();
        let on_disk = [("a", "old"), ("b", "saved by an editor")];
        for (name, text) in on_disk {
            fs::write(dir.path().join(name), text).unwrap();
        }
        let reader = ConfinedReader::for_dir(&dir.path().canonicalize().unwrap());
        let error =
            rewrite_files(&reader, [("a", "old", "new"), ("b", "old", "new")].into_iter()).unwrap_err();
        assert!(error.starts_with("b changed in the meantime: nothing was written"), "{error}");
        for (name, text) in on_disk {
            assert_eq!(fs::read_to_string(dir.path().join(name)).unwrap(), text);
        }
    }
}
