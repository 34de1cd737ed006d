//! Decides which names of fields and parameters, such as `password`, have secret values.

use std::collections::HashMap;
use std::sync::OnceLock;

use foldhash::fast::RandomState;
use parking_lot::RwLock;
use wingbeat_transport::Redaction;

/// The number of names whose result is cached. The same few names occur again and again, and checking one costs more
/// than a lookup.
const MAX_CACHED_NAMES: usize = 4096;

/// Tells which names have secrets as values, according to a [`Redaction`].
pub(super) struct SecretNames {
    /// The rules of the recorder's options.
    own: Redaction,
    /// The rules of `own` combined with those of the recorded server, once these are known.
    with_server: OnceLock<Redaction>,
    cache: RwLock<HashMap<Box<str>, bool, RandomState>>,
}

impl SecretNames {
    pub(super) fn new(redaction: Redaction) -> Self {
        Self { own: redaction, with_server: OnceLock::new(), cache: RwLock::default() }
    }

    pub(super) fn redaction(&self) -> &Redaction {
        self.with_server.get().unwrap_or(&self.own)
    }

    pub(super) fn add_server_redaction(&self, redaction: &Redaction) {
        self.with_server.get_or_init(|| self.own.clone().with_all_of(redaction));
        self.cache.write().clear();
    }

    pub(super) fn is_secret(&self, name: &str) -> bool {
        if let Some(is_secret) = self.cache.read().get(name) {
            return *is_secret;
        }
        let is_secret = self.redaction().is_secret(name);
        let mut cache = self.cache.write();
        // Clear the cache when it is full, so that a client that invents names cannot exhaust the memory.
        if cache.len() >= MAX_CACHED_NAMES {
            cache.clear();
        }
        cache.insert(name.into(), is_secret);
        is_secret
    }
}
