//! Copies large payloads to memory without loading that memory into the caches of the processor. A recording is mostly
//! written and rarely read, so it would only displace data that the server needs.

#![allow(unsafe_code)]

/// Appends `source` to `target`.
#[cfg(target_arch = "x86_64")]
pub(super) fn append(target: &mut Vec<u8>, source: &[u8]) {
    // Miri has no stores past the caches. The usual store needs the same alignment, and no fence.
    #[cfg(miri)]
    use std::arch::x86_64::_mm_store_si128 as _mm_stream_si128;
    use std::arch::x86_64::{__m128i, _mm_loadu_si128};
    #[cfg(not(miri))]
    use std::arch::x86_64::{_mm_sfence, _mm_stream_si128};

    const REGISTER: usize = size_of::<__m128i>();

    target.reserve(source.len());
    let unaligned = target.as_ptr_range().end.addr().wrapping_neg() % REGISTER;
    let (first, rest) = source.split_at(unaligned.min(source.len()));
    let (chunks, last) = rest.as_chunks::<REGISTER>();
    target.extend_from_slice(first);
    for (space, chunk) in target.spare_capacity_mut().as_chunks_mut::<REGISTER>().0.iter_mut().zip(chunks) {
        // SAFETY: both have 16 bytes. `space` is aligned, because `first` has filled the bytes up to a multiple of 16.
        unsafe { _mm_stream_si128(space.as_mut_ptr().cast(), _mm_loadu_si128(chunk.as_ptr().cast())) };
    }
    // SAFETY: room for all chunks was reserved, so all were written. The fence orders these writes before later ones
    // for other threads; every x86-64 processor has it.
    unsafe {
        #[cfg(not(miri))]
        _mm_sfence();
        target.set_len(target.len() + size_of_val(chunks));
    }
    target.extend_from_slice(last);
}

#[cfg(not(target_arch = "x86_64"))]
pub(super) fn append(target: &mut Vec<u8>, source: &[u8]) {
    target.extend_from_slice(source);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_length_at_every_alignment() {
        let source: Vec<u8> = (0..200).collect();
        for before in 0..20 {
            for len in (0..source.len()).step_by(if cfg!(miri) { 13 } else { 1 }) {
                let mut target = source[..before].to_vec();
                append(&mut target, &source[..len]);
                assert_eq!(target, [&source[..before], &source[..len]].concat());
            }
        }
    }
}
