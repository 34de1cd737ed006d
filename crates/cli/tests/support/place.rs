//! A temporary folder for commands that write files.

use std::collections::BTreeMap;
use std::fs;
use std::process::{Command, Output};

use wingbeat_testkit::Folder;

/// A folder that is empty at first, and deleted at the end of the test.
pub(crate) struct Place(pub(crate) Folder);

impl Place {
    /// Creates a folder that is not inside another cargo project.
    pub(crate) fn outside(name: &str) -> Self {
        Self(Folder::new(name))
    }

    pub(crate) fn wingbeat(&self, args: &[&str]) -> Output {
        Command::new(env!("CARGO_BIN_EXE_wingbeat")).args(args).current_dir(&*self.0).env_clear().output().unwrap()
    }

    pub(crate) fn entries(&self) -> Vec<String> {
        fs::read_dir(&*self.0).unwrap().map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect()
    }

    /// The text of all files, by their path in this folder.
    pub(crate) fn files(&self) -> BTreeMap<String, String> {
        let (mut files, mut folders) = (BTreeMap::new(), vec![self.0.to_path_buf()]);
        while let Some(folder) = folders.pop() {
            for path in fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()) {
                if path.is_dir() {
                    folders.push(path);
                } else {
                    let name = path.strip_prefix(&*self.0).unwrap().display().to_string();
                    files.insert(name, fs::read_to_string(path).unwrap());
                }
            }
        }
        files
    }
}
