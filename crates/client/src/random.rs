//! Random bytes from the operating system, buffered per thread. Masking keys must be unpredictable (RFC 6455 §5.3), so
//! no byte is used twice. One system call per frame would cost more than the frame.

use std::cell::RefCell;

use wingbeat_base::random_bytes;

const POOL_BYTES: usize = 512;

struct RandomPool {
    bytes: [u8; POOL_BYTES],
    used: usize,
}

thread_local! {
    static POOL: RefCell<RandomPool> = const { RefCell::new(RandomPool { bytes: [0; POOL_BYTES], used: POOL_BYTES }) };
}

/// Unpredictable random bytes. No byte is used twice.
///
/// # Panics
/// If the operating system has no random source: then the client must not send anything.
pub(crate) fn random<const N: usize>() -> [u8; N] {
    const { assert!(N <= POOL_BYTES) };
    POOL.with_borrow_mut(|pool| {
        if pool.used + N > POOL_BYTES {
            pool.bytes = random_bytes();
            pool.used = 0;
        }
        let mut random = [0; N];
        random.copy_from_slice(&pool.bytes[pool.used..][..N]);
        pool.used += N;
        random
    })
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;

    use super::*;

    #[test]
    fn ws_sec2_no_key_comes_twice() {
        let keys: HashSet<[u8; 8]> = (0..10_000).map(|_| random()).collect();
        assert_eq!(keys.len(), 10_000);
    }
}
