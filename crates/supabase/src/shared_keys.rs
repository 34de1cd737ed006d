//! The keys of a running server, which the application can replace.

use std::sync::Arc;

use parking_lot::RwLock;

use crate::keys::Keys;

/// A handle to a running server's keys, returned by [`Supabase::keys`](crate::Supabase::keys). All clones share them.
#[derive(Clone, Debug)]
pub struct SharedKeys(Arc<RwLock<Arc<Keys>>>);

impl SharedKeys {
    pub(crate) fn new(keys: Keys) -> Self {
        Self(Arc::new(RwLock::new(Arc::new(keys))))
    }

    /// Replaces all keys, for every token and API key that the server verifies from now on. Connections and channels
    /// that were verified with an old key stay open until their token expires.
    pub fn replace(&self, keys: Keys) {
        *self.0.write() = Arc::new(keys);
    }

    pub(crate) fn current(&self) -> Arc<Keys> {
        self.0.read().clone()
    }
}
