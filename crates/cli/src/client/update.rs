//! Replaces a set of files in a folder, completely or not at all, and leaves all other files alone.
//!
//! The folder itself stays in place, because it may be the current folder, a link, or watched by a development server.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

/// Writes the `wanted` files to `folder`. `own` lists the files that `wingbeat client` wrote there earlier: only these
/// may be replaced, and they are removed if they are no longer wanted. Files that already have the wanted text are not
/// touched.
pub(super) fn apply(folder: &Path, own: &BTreeSet<String>, wanted: &BTreeMap<&str, String>) -> io::Result<()> {
    let plan = UpdatePlan::new(folder, own, wanted)?;
    let staging = folder.join(format!(".unfinished-{}", std::process::id()));
    let mut journal = UndoJournal::default();
    if let Err(error) = plan.carry_out(folder, &staging, &mut journal) {
        journal.undo();
        return Err(error);
    }

    for above in plan.outdated.iter().flat_map(|path| folders_of(path)) {
        // Remove folders that have become empty. The call fails for a folder that still has files, which is intended.
        let _ = fs::remove_dir(folder.join(above));
    }
    fs::remove_dir_all(staging)
}

/// The files that must change. A file that gets another text is in both lists.
struct UpdatePlan<'a> {
    /// The paths of the files to take away.
    outdated: Vec<&'a str>,
    /// The path and the text of each file to write.
    missing: Vec<(&'a str, &'a [u8])>,
}

impl<'a> UpdatePlan<'a> {
    /// Compares `folder` with the `wanted` files. Fails if that would replace a file that is not in `own`.
    fn new(folder: &Path, own: &'a BTreeSet<String>, wanted: &'a BTreeMap<&'a str, String>) -> io::Result<Self> {
        let mut outdated = Vec::new();
        let mut missing = Vec::new();
        let paths: BTreeSet<&str> = own.iter().map(String::as_str).chain(wanted.keys().copied()).collect();
        for path in paths {
            let present = read(folder, path)?;
            let text = wanted.get(path).map(String::as_bytes);
            if present.as_deref() == text {
                continue;
            }
            if present.is_some() {
                if !own.contains(path) {
                    return Err(io::Error::other(format!("{path} is not a file of the package: please move it")));
                }
                outdated.push(path);
            }
            if let Some(text) = text {
                missing.push((path, text));
            }
        }
        Ok(Self { outdated, missing })
    }

    /// Moves the outdated files to the new folder `staging`, and puts the missing ones in their places.
    fn carry_out(&self, folder: &Path, staging: &Path, journal: &mut UndoJournal) -> io::Result<()> {
        journal.create_folder(staging)?;
        let staged = |kind: &str, index: usize| staging.join(format!("{kind}-{index}"));
        // Write all new files to the staging folder first, so that a full disk causes an error before any old file has
        // changed.
        for (index, (_, text)) in self.missing.iter().enumerate() {
            journal.write(staged("new", index), text)?;
        }
        for (index, path) in self.outdated.iter().enumerate() {
            journal.rename(folder.join(path), staged("old", index))?;
        }
        for (index, (path, _)) in self.missing.iter().enumerate() {
            journal.rename(staged("new", index), folder.join(path))?;
        }
        Ok(())
    }
}

/// The folders in a relative path, the innermost first.
fn folders_of(path: &str) -> impl Iterator<Item = &Path> {
    Path::new(path).ancestors().skip(1).filter(|above| !above.as_os_str().is_empty())
}

/// Reads a file of `folder`, if it exists. Refuses links, because they can lead out of the folder.
fn read(folder: &Path, path: &str) -> io::Result<Option<Vec<u8>>> {
    if let Some(link) = folders_of(path).chain([Path::new(path)]).find(|part| folder.join(part).is_symlink()) {
        return Err(io::Error::other(format!("expected a file or folder at {}, found a link", link.display())));
    }
    match fs::read(folder.join(path)) {
        Ok(bytes) => Ok(Some(bytes)),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        Err(error) => Err(io::Error::new(error.kind(), format!("{path}: {error}"))),
    }
}

/// Changes the file system, and remembers how to undo each change.
#[derive(Default)]
struct UndoJournal(Vec<FileChange>);

enum FileChange {
    Folder(PathBuf),
    File(PathBuf),
    Rename { from: PathBuf, to: PathBuf },
}

impl UndoJournal {
    /// Creates a folder and those above it, unless they exist.
    fn create_folder(&mut self, folder: &Path) -> io::Result<()> {
        if let Some(above) = folder.parent()
            && !folder.is_dir()
        {
            self.create_folder(above)?;
            // Use `create_dir` and not `create_dir_all`, so that a path such as `missing/..` fails. That path looked
            // like a new folder to the caller, but leads to an existing folder with files of the user.
            fs::create_dir(folder)?;
            self.0.push(FileChange::Folder(folder.to_owned()));
        }
        Ok(())
    }

    fn write(&mut self, file: PathBuf, bytes: &[u8]) -> io::Result<()> {
        // Record the file for `undo` before writing it, because a failed write can leave a partial file.
        self.0.push(FileChange::File(file.clone()));
        fs::write(file, bytes)
    }

    fn rename(&mut self, from: PathBuf, to: PathBuf) -> io::Result<()> {
        if let Some(above) = to.parent() {
            self.create_folder(above)?;
        }
        fs::rename(&from, &to)?;
        self.0.push(FileChange::Rename { from, to });
        Ok(())
    }

    /// Undoes the changes in reverse order, and ignores errors. The caller reports the error that stopped the update.
    fn undo(self) {
        for change in self.0.into_iter().rev() {
            let _ = match change {
                FileChange::Folder(folder) => fs::remove_dir(folder),
                FileChange::File(file) => fs::remove_file(file),
                FileChange::Rename { from, to } => fs::rename(to, from),
            };
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entries(folder: &Path) -> BTreeSet<String> {
        fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect()
    }

    #[test]
    fn an_error_in_the_last_step_undoes_all_steps() {
        let place = std::env::temp_dir().join(format!("wingbeat-update-{}", std::process::id()));
        fs::create_dir_all(&place).unwrap();
        let own = BTreeSet::from(["a", "outdated"].map(String::from));
        own.iter().for_each(|path| fs::write(place.join(path), "old").unwrap());
        // `z` cannot be both a file and a folder.
        let wanted = ["a", "b/c", "z", "z/z"].map(|path| (path, "new".to_owned())).into();

        apply(&place, &own, &wanted).unwrap_err();
        apply(&place.join("new/folder"), &BTreeSet::new(), &wanted).unwrap_err();

        assert_eq!(entries(&place), own);
        assert_eq!(fs::read_to_string(place.join("a")).unwrap(), "old");
        fs::remove_dir_all(place).unwrap();
    }
}
