//! The compressors and decompressors of a worker. All connections with the same compression options share one pool. A
//! pool is never removed, because connections keep its number.

use std::num::NonZeroU8;

use wingbeat_websocket::deflate::{DeflateConfig, DeflatePool};

/// The number of one of a worker's pools of compressors, from 1 on, so that an `Option` of it takes one byte. That is
/// enough, because all connections of a mount usually have the same compression options, and so share a pool.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct PoolId(NonZeroU8);

#[derive(Debug, Default)]
pub(crate) struct DeflatePools(Vec<DeflatePool>);

impl DeflatePools {
    /// Returns the pool for the options `config`, and creates it if there is none yet. A worker has at most 255 pools.
    /// Beyond that, new options get the last pool, and so that pool's settings, such as its compression level.
    pub(crate) fn find(&mut self, config: DeflateConfig) -> PoolId {
        let found = self.0.iter().position(|pool| *pool.config() == config);
        let index = found.unwrap_or_else(|| {
            if self.0.len() < usize::from(u8::MAX) {
                self.0.push(DeflatePool::new(config));
            }
            self.0.len() - 1
        });
        PoolId(NonZeroU8::MIN.saturating_add(index as u8))
    }

    #[inline]
    pub(crate) fn get(&mut self, id: PoolId) -> &mut DeflatePool {
        &mut self.0[usize::from(id.0.get() - 1)]
    }

    pub(crate) fn deflated_messages(&self) -> u64 {
        self.0.iter().map(DeflatePool::deflated_messages).sum()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_pool_for_each_way() {
        let mut pools = DeflatePools::default();
        let first = pools.find(DeflateConfig::DEFAULT);
        let second = pools.find(DeflateConfig::DEFAULT.with_level(1));
        assert_ne!(first, second);
        assert_eq!(pools.find(DeflateConfig::DEFAULT), first);
        assert_eq!(*pools.get(second).config(), DeflateConfig::DEFAULT.with_level(1));
        for bytes in 0..300 {
            pools.find(wingbeat_websocket::hooks::compress_from(bytes, DeflateConfig::DEFAULT));
        }
        assert_eq!(pools.0.len(), 255);
    }
}
