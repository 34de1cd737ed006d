//! The compressors and decompressors of a thread. As on a worker of the server, all connections with the same
//! compression options share one pool. A pool keeps nothing of a connection between two calls, so a connection may move
//! to another thread at any time.

use std::cell::RefCell;

use wingbeat_websocket::deflate::{DeflateConfig, DeflatePool};

/// The largest number of pools on one thread. At the limit, a new pool replaces the most recently created pool.
const MAX_POOLS: usize = 16;

thread_local! {
    static POOLS: RefCell<Vec<DeflatePool>> = const { RefCell::new(Vec::new()) };
}

/// Calls `work` with this thread's pool for `config`. `work` must not call this function again.
pub(super) fn with_pool<R>(config: &DeflateConfig, work: impl FnOnce(&mut DeflatePool) -> R) -> R {
    // While a thread ends, a destructor may still send after the pools are gone. It gets a temporary pool.
    if POOLS.try_with(|_| ()).is_err() {
        return work(&mut DeflatePool::new(*config));
    }
    POOLS.with_borrow_mut(|pools| {
        let index = pools.iter().position(|pool| pool.config() == config).unwrap_or_else(|| {
            pools.truncate(MAX_POOLS - 1);
            pools.push(DeflatePool::new(*config));
            pools.len() - 1
        });
        work(&mut pools[index])
    })
}

#[cfg(test)]
mod tests {
    use wingbeat_websocket::MessageKind;

    use super::*;

    #[test]
    fn equal_options_share_a_pool() {
        for (level, messages) in [(1, 1), (2, 1), (1, 2), (2, 2)] {
            with_pool(&DeflateConfig::DEFAULT.with_level(level), |pool| {
                pool.encode_server_frame(MessageKind::Binary, &[0; 1024], 15, &mut Vec::new());
                assert_eq!(pool.deflated_messages(), messages);
            });
        }
    }

    #[test]
    fn a_connection_keeps_its_options_beyond_the_limit_of_pools() {
        for ratio in 0..100 {
            let config = DeflateConfig::DEFAULT.with_max_ratio(ratio);
            assert_eq!(with_pool(&config, |pool| *pool.config()), config);
        }
        assert_eq!(POOLS.take().len(), MAX_POOLS);
    }
}
