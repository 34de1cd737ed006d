//! Reloads the TLS certificate when its files change.
//!
//! The watch compares the contents of the files. Their dates and the events of the file system can miss a swap of a
//! symlink, with which Kubernetes renews a secret.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fs, io, thread};

use wingbeat::transport::listen::{TlsConfig, TlsError};

const CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// A certificate and its key, and what has become of the latest contents of their files.
pub(crate) struct CertificateWatch {
    tls: TlsConfig,
    paths: [PathBuf; 2],
    /// The hash of the files at the last check.
    contents: u64,
    state: FileState,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum FileState {
    Loaded,
    /// The files must stay the same until the next check, because the first half of a chain is valid PEM, too.
    Changed,
    /// The error is reported. Each check tries again, because a certificate may not be valid yet.
    Refused,
}

impl CertificateWatch {
    pub(crate) fn load(certificates: &Path, key: &Path) -> Result<Self, TlsError> {
        let paths = [certificates.to_owned(), key.to_owned()];
        // Take the hash first, so that the next check notices a change during the loading.
        let contents = hash(&paths);
        Ok(Self { tls: TlsConfig::from_pem_files(certificates, key)?, paths, contents, state: FileState::Loaded })
    }

    pub(crate) fn tls(&self) -> &TlsConfig {
        &self.tls
    }

    /// Watches until the process ends. It takes a thread, so that a slow disk delays neither probes nor signals.
    pub(crate) fn start(mut self) -> io::Result<()> {
        thread::Builder::new().name("wingbeat-tls".into()).spawn(move || {
            loop {
                thread::sleep(CHECK_INTERVAL);
                match self.check() {
                    Ok(true) => tracing::info!("reloaded the TLS certificates"),
                    Ok(false) => {}
                    Err(error) => tracing::warn!(%error, "cannot reload the TLS certificates; the old ones stay"),
                }
            }
        })?;
        Ok(())
    }

    /// Returns whether it has loaded new files. Fails only once for the same contents.
    fn check(&mut self) -> Result<bool, TlsError> {
        let contents = hash(&self.paths);
        if contents != self.contents {
            self.contents = contents;
            self.state = FileState::Changed;
            return Ok(false);
        }
        if self.state == FileState::Loaded {
            return Ok(false);
        }
        match self.tls.reload() {
            Ok(_) => {
                self.state = FileState::Loaded;
                Ok(true)
            }
            Err(_) if self.state == FileState::Refused => Ok(false),
            Err(error) => {
                self.state = FileState::Refused;
                Err(error)
            }
        }
    }
}

fn hash(paths: &[PathBuf]) -> u64 {
    let mut hasher = DefaultHasher::new();
    for path in paths {
        // A pipe can be read only once.
        if path.is_file() {
            fs::read(path).ok().hash(&mut hasher);
        }
    }
    hasher.finish()
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use wingbeat_testkit::{Folder, Identity};

    use super::*;

    #[test]
    fn only_a_complete_pair_that_has_stopped_changing_replaces_the_old_one() {
        let folder = Folder::new("watch");
        let [old, new, expired] = [Identity::localhost(), Identity::localhost(), Identity::valid(2001..2002)];
        let [chain_path, key_path] = old.save(&folder);
        let mut watch = CertificateWatch::load(&chain_path, &key_path).unwrap();
        let cut_chain = format!("{}{}", new.certificate, &old.certificate[..99]);
        for (name, chain, key, expected) in [
            ("the same pair", &*old.certificate, &*old.key, Ok(false)),
            ("the old key", &new.certificate, &old.key, Err(())),
            ("the old certificate", &old.certificate, &new.key, Err(())),
            ("an empty chain", "", &new.key, Err(())),
            ("half a chain", &cut_chain, &new.key, Err(())),
            ("half a key", &new.certificate, &new.key[..99], Err(())),
            ("an expired pair", &expired.certificate, &expired.key, Err(())),
            ("a new pair", &new.certificate, &new.key, Ok(true)),
            ("the old pair again", &old.certificate, &old.key, Ok(true)),
        ] {
            let before = watch.tls.server_config(false);
            fs::write(&chain_path, chain).unwrap();
            fs::write(&key_path, key).unwrap();
            let checks = [(); 3].map(|()| watch.check().map_err(drop));
            assert_eq!(checks, [Ok(false), expected, Ok(false)], "{name}");
            assert_eq!(Arc::ptr_eq(&before, &watch.tls.server_config(false)), expected != Ok(true), "{name}");
        }
    }
}
