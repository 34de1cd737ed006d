//! The file of a board, in a folder that all nodes share: `FOLDER/SHA-256 OF THE TOPIC/GENERATION/items.json`.
//!
//! A node that loads the board renames the innermost folder to its own generation. The path of each earlier owner is
//! then gone, so that owner's writes fail, even a write that has already begun. A lock between processes would not
//! work: a stopped process would keep the lock for ever.
//!
//! All functions block. They do not sync, so a board survives the end of a process, but not a crash of the machine.

use std::fs;
use std::io::{Error, ErrorKind, Result};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};

use sha2::{Digest, Sha256};

const NAME: &str = "items.json";

/// One generation's access to the file of a board: the path of that generation's folder. The path is under a lock,
/// because a write that has timed out may still run when the next write begins.
#[derive(Clone, Debug)]
pub(super) struct BoardFile(Arc<Mutex<PathBuf>>);

impl BoardFile {
    /// Takes the file from earlier generations. Also returns its content, if it was ever written.
    pub(super) fn take(folder: &Path, topic: &str, generation: u64) -> Result<(Self, Option<Vec<u8>>)> {
        let name: String = Sha256::digest(topic).iter().map(|byte| format!("{byte:02x}")).collect();
        let board = folder.join(name);
        let own = board.join(generation.to_string());
        fs::create_dir_all(&board)?;
        // Another node may load the board between the listing of the folders and the rename. So the loop ends only when
        // a new listing shows this generation as the newest.
        loop {
            match newest_generation(&board)? {
                None => fs::create_dir(&own)?,
                Some(newest) if newest < generation => {
                    found(fs::rename(board.join(newest.to_string()), &own))?;
                }
                Some(newest) if newest == generation => break,
                Some(newest) => {
                    let board = board.display();
                    return Err(Error::other(format!(
                        "expected a generation up to {generation} in {board}, found {newest}"
                    )));
                }
            }
        }
        let content = found(fs::read(own.join(NAME)))?;
        // Checks that this generation's folder still exists. A missing file may also mean that a later generation has
        // just taken it.
        fs::metadata(&own)?;
        Ok((Self(Arc::new(Mutex::new(own))), content))
    }

    /// Replaces the content in one step. Fails if a later generation has taken the file.
    pub(super) fn write(&self, content: &[u8]) -> Result<()> {
        let own = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let draft = own.join("draft");
        let written = fs::write(&draft, content).and_then(|()| fs::rename(&draft, own.join(NAME)));
        found(written)?
            .ok_or_else(|| Error::other(format!("{} is gone: a later generation has the board", own.display())))
    }
}

fn newest_generation(board: &Path) -> Result<Option<u64>> {
    let mut newest = None;
    for entry in fs::read_dir(board)? {
        newest = newest.max(entry?.file_name().to_str().and_then(|name| name.parse().ok()));
    }
    Ok(newest)
}

/// Turns the error `NotFound` into `None`.
fn found<T>(result: Result<T>) -> Result<Option<T>> {
    match result {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    struct Folder(PathBuf);

    impl Folder {
        fn new() -> Self {
            Self(std::env::temp_dir().join(format!("wingbeat-boards-{}", getrandom::u64().unwrap())))
        }
    }

    impl Drop for Folder {
        fn drop(&mut self) {
            let _ = fs::remove_dir_all(&self.0);
        }
    }

    #[test]
    fn an_earlier_generation_can_neither_write_nor_load() {
        let folder = Folder::new();
        let take = |generation| BoardFile::take(&folder.0, "board:1", generation);
        let (old, content) = take(9).unwrap();
        assert_eq!(content, None);
        old.write(b"saved").unwrap();
        take(10).unwrap();
        assert!(old.write(b"late").unwrap_err().to_string().contains("a later generation"));
        assert!(take(9).unwrap_err().to_string().contains("found 10"));
        assert_eq!(take(11).unwrap().1.unwrap(), b"saved");
    }

    #[test]
    fn each_topic_has_its_own_file_inside_the_folder() {
        let folder = Folder::new();
        let topics = ["board:a", "board:A", "board:/../a", "board:\0", &"board:".repeat(100)];
        for topic in topics {
            BoardFile::take(&folder.0, topic, 1).unwrap().0.write(topic.as_bytes()).unwrap();
        }
        for topic in topics {
            assert_eq!(BoardFile::take(&folder.0, topic, 2).unwrap().1.unwrap(), topic.as_bytes());
        }
        assert_eq!(fs::read_dir(&folder.0).unwrap().count(), topics.len());
    }
}
