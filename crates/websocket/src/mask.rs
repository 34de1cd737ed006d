//! Masks and unmasks payloads: byte `i` XOR byte `i mod 4` of the key (§5.3). The same operation does both.

/// A masking key, rotated so that its first byte is the next one to use.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Mask([u8; 4]);

impl Mask {
    /// The key of a frame that is not masked: it changes nothing.
    pub(crate) const NONE: Self = Self([0; 4]);

    #[inline]
    pub(crate) const fn new(key: [u8; 4]) -> Self {
        Self(key)
    }

    /// Masks or unmasks a whole payload in place, and returns it.
    #[inline]
    pub(crate) fn apply(self, bytes: &mut [u8]) -> &[u8] {
        if bytes.len() < LONG_FROM_BYTES {
            apply_short(self.word(), bytes);
        } else {
            apply_long(self.word(), bytes);
        }
        bytes
    }

    /// Masks or unmasks the next piece of a payload, and rotates the key to fit the piece after it.
    pub(crate) fn apply_piece<'p>(&mut self, piece: &'p mut [u8]) -> &'p [u8] {
        let mask = *self;
        self.0.rotate_left(piece.len() % 4);
        mask.apply(piece)
    }

    /// The key, repeated to fill 8 bytes.
    #[inline]
    const fn word(self) -> u64 {
        // Repeat the key with a shift. For an array of eight bytes, the compiler would load each byte separately.
        let key = u32::from_ne_bytes(self.0) as u64;
        key << 32 | key
    }
}

/// Length in bytes from which [`apply_long`] is faster, although it is a function call.
const LONG_FROM_BYTES: usize = 257;
/// The alignment that keeps each access to a vector register within one cache line, in bytes.
const REGISTER_BYTES: usize = 32;

/// Applies the key byte by byte.
#[inline]
fn apply_octets(key: [u8; 4], bytes: &mut [u8]) {
    for (byte, key) in bytes.iter_mut().zip(key.into_iter().cycle()) {
        *byte ^= key;
    }
}

/// For payloads shorter than [`LONG_FROM_BYTES`]: applies the key to two blocks of fixed size that overlap, the first
/// and the last bytes. This needs neither a loop nor a call, which would take most of the time for 20 bytes.
#[inline]
fn apply_short(key: u64, bytes: &mut [u8]) {
    match bytes.len() {
        0..8 => apply_octets(octets(key), bytes),
        8..=16 => apply_ends::<8>(key, bytes),
        17..=32 => apply_ends::<16>(key, bytes),
        33..=64 => apply_ends::<32>(key, bytes),
        65..=128 => apply_ends::<64>(key, bytes),
        _ => apply_ends::<128>(key, bytes),
    }
}

/// Applies the key to a payload of `N` to `2 * N` bytes: to its first and its last `N` bytes. Both are read before
/// either is written, so the overlap is masked once.
#[inline(always)]
fn apply_ends<const N: usize>(key: u64, bytes: &mut [u8]) {
    let last_at = bytes.len() - N;
    let mut last = [0; N];
    last.copy_from_slice(&bytes[last_at..]);
    apply_words(key, &mut bytes[..N]);
    apply_words(rotated(key, last_at), &mut last);
    bytes[last_at..].copy_from_slice(&last);
}

/// For long payloads: applies the key word by word, aligned so that no access crosses a cache line.
#[inline(never)]
fn apply_long(key: u64, bytes: &mut [u8]) {
    let border = bytes.as_ptr().addr().wrapping_neg() % REGISTER_BYTES;
    let (head, rest) = bytes.split_at_mut(border);
    let (body, tail) = rest.split_at_mut(rest.len() - rest.len() % REGISTER_BYTES);
    let body_key = rotated(key, border);
    apply_short(key, head);
    apply_words(body_key, body);
    apply_short(body_key, tail);
}

/// Applies the key to `bytes`, whose length must be a multiple of 8. The compiler uses vector registers for this.
#[inline(always)]
fn apply_words(key: u64, bytes: &mut [u8]) {
    for chunk in bytes.as_chunks_mut().0 {
        *chunk = (u64::from_ne_bytes(*chunk) ^ key).to_ne_bytes();
    }
}

/// The key for the 8 bytes that start at `offset` in the payload.
#[inline]
const fn rotated(key: u64, offset: usize) -> u64 {
    let bits = 8 * (offset % 4) as u32;
    if cfg!(target_endian = "little") { key.rotate_right(bits) } else { key.rotate_left(bits) }
}

/// The four bytes of a key from [`Mask::word`].
#[inline]
const fn octets(key: u64) -> [u8; 4] {
    let [a, b, c, d, ..] = key.to_ne_bytes();
    [a, b, c, d]
}

#[cfg(test)]
mod tests {
    use alloc::vec::Vec;

    use super::*;
    use crate::TEST_STEP;

    const KEY: [u8; 4] = [0x37, 0xFA, 0x21, 0x3D];

    /// The algorithm as §5.3 describes it.
    fn reference(key: [u8; 4], bytes: &[u8]) -> Vec<u8> {
        bytes.iter().enumerate().map(|(index, byte)| byte ^ key[index % 4]).collect()
    }

    #[test]
    fn ws_f11_every_length_at_every_alignment() {
        let plain: Vec<u8> = (0..400_u32).map(|index| (index * 7) as u8).collect();
        let masked = reference(KEY, &plain);
        for start in (0..REGISTER_BYTES).step_by(TEST_STEP) {
            for len in (0..=plain.len() - start).step_by(TEST_STEP) {
                // Mask a range inside a larger buffer, so that each `start` tests another alignment.
                let (mut buffer, plain) = (masked.clone(), &plain[start..start + len]);
                let mut key = KEY;
                key.rotate_left(start % 4);
                let unmasked = Mask::new(key).apply(&mut buffer[start..start + len]);
                assert_eq!(unmasked, plain, "{start} {len}");
                assert_eq!(buffer[..start], masked[..start]);
                assert_eq!(buffer[start + len..], masked[start + len..]);
            }
        }
    }

    #[test]
    fn ws_f11_pieces_turn_the_key() {
        let plain: Vec<u8> = (0..=255).collect();
        for cut in (0..plain.len()).step_by(TEST_STEP) {
            let mut buffer = reference(KEY, &plain);
            let (head, tail) = buffer.split_at_mut(cut);
            let mut mask = Mask::new(KEY);
            assert_eq!(mask.apply_piece(head), &plain[..cut]);
            assert_eq!(mask.apply_piece(tail), &plain[cut..]);
        }
    }
}
