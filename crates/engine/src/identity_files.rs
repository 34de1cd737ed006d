//! A client certificate whose files may be renewed while the process runs.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::Mutex;
use rustls::ClientConfig;
use rustls::crypto::CryptoProvider;
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use wingbeat_base::pem;
use wingbeat_tls::{Identity, explain};

/// The PEM files of a client certificate and its key, and the last pair in them that was usable. Clones share that
/// pair.
#[derive(Clone)]
pub struct IdentityFiles {
    certificates: PathBuf,
    key: PathBuf,
    loaded: Arc<Mutex<Option<LoadedIdentity>>>,
}

struct LoadedIdentity {
    pair: Arc<CertifiedKey>,
    /// Why the files cannot replace the pair. The log has this reason already.
    fault: Option<String>,
}

impl IdentityFiles {
    /// Does not read the files yet. Both paths may name the same file.
    #[must_use]
    pub fn new(certificates: PathBuf, key: PathBuf) -> Self {
        Self { certificates, key, loaded: Arc::default() }
    }

    /// The paths of the certificates and of the key.
    #[must_use]
    pub fn paths(&self) -> [&Path; 2] {
        [&self.certificates, &self.key]
    }

    /// Names the file of the certificates, for a message.
    #[must_use]
    pub fn name(&self) -> String {
        name(&self.certificates)
    }

    /// Reads the files as they are now, and makes `config` show their certificate to servers that ask for one. If they
    /// are unusable, as in the middle of a renewal, it logs a warning and takes the last usable pair.
    ///
    /// # Errors
    /// The files have never been usable.
    pub fn add_to(&self, config: &mut ClientConfig) -> Result<(), String> {
        // With a new resolver, rustls resumes no session that an earlier certificate has begun.
        config.client_auth_cert_resolver = Arc::new(SingleCertAndKey::from(self.current(config.crypto_provider())?));
        Ok(())
    }

    fn current(&self, provider: &CryptoProvider) -> Result<Arc<CertifiedKey>, String> {
        let mut loaded = self.loaded.lock();
        let Some(loaded) = &mut *loaded else {
            let pair = self.read(provider)?;
            *loaded = Some(LoadedIdentity { pair: pair.clone(), fault: None });
            return Ok(pair);
        };
        // A pipe can be read only once.
        if self.paths().iter().any(|path| path.exists() && !path.is_file()) {
            return Ok(loaded.pair.clone());
        }
        match self.read(provider) {
            Ok(pair) => {
                if pair.cert != loaded.pair.cert {
                    tracing::info!(file = self.name(), "reloaded the client certificate");
                }
                *loaded = LoadedIdentity { pair, fault: None };
            }
            Err(error) if loaded.fault.as_ref() == Some(&error) => {}
            Err(error) => {
                tracing::warn!(error, "cannot reload the client certificate; the old one stays");
                loaded.fault = Some(error);
            }
        }
        Ok(loaded.pair.clone())
    }

    fn read(&self, provider: &CryptoProvider) -> Result<Arc<CertifiedKey>, String> {
        match Identity::read(&self.certificates, &self.key)?.certified(provider) {
            Ok(pair) => Ok(Arc::new(pair)),
            Err(error) => Err(format!("cannot use {} with {}: {}", self.name(), name(&self.key), explain(&error))),
        }
    }
}

fn name(path: &Path) -> String {
    pem::file_name(&path.to_string_lossy()).to_owned()
}
