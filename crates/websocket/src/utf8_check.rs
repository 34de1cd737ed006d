//! Checks whether complete text is UTF-8.
//!
//! Long text is checked with AVX2 by the algorithm of Keiser and Lemire, "Validating UTF-8 In Less Than One Instruction
//! Per Byte". It compares each byte with the three bytes before it. `simdutf8` does the same, but shifts these into
//! place within registers, which limits its speed. Here they are loaded from memory again: 16 KiB take 0.8 instead of
//! 1.06 us. This needs bytes that are already unmasked. A single pass that unmasks and checks has to shift, and takes a
//! fifth longer than the two passes.

#![allow(unsafe_code)]

/// Returns the bytes as text, or `None` if they are not UTF-8.
#[inline]
pub(crate) fn check(bytes: &[u8]) -> Option<&str> {
    #[cfg(target_arch = "x86_64")]
    if bytes.len() >= avx2::MIN_BYTES && avx2::is_available() {
        // SAFETY: the processor has AVX2, and `is_utf8` has checked all of these bytes.
        return unsafe { avx2::is_utf8(bytes).then(|| core::str::from_utf8_unchecked(bytes)) };
    }
    simdutf8::basic::from_utf8(bytes).ok()
}

/// The same as [`check`], but takes ownership of the bytes. `String::from_utf8` would check them without SIMD.
#[cfg(feature = "deflate")]
pub(crate) fn into_string(bytes: alloc::vec::Vec<u8>) -> Option<alloc::string::String> {
    check(&bytes)?;
    // SAFETY: `check` has accepted these bytes.
    Some(unsafe { alloc::string::String::from_utf8_unchecked(bytes) })
}

#[cfg(target_arch = "x86_64")]
mod avx2 {
    use core::arch::x86_64::{
        __m256i, _mm256_alignr_epi8, _mm256_and_si256, _mm256_loadu_si256, _mm256_movemask_epi8, _mm256_or_si256,
        _mm256_permute2x128_si256, _mm256_set1_epi8, _mm256_shuffle_epi8, _mm256_srli_epi16, _mm256_subs_epu8,
        _mm256_testz_si256, _mm256_xor_si256,
    };

    cpufeatures::new!(cpu, "avx2");

    pub(super) use cpu::get as is_available;

    /// The size of a register.
    const REGISTER: usize = 32;
    /// The number of bytes before a byte that can belong to the same character.
    const BEFORE: usize = 3;
    /// The bytes that one step of the loop reads: two registers, and the three bytes before them.
    const STEP: usize = BEFORE + 2 * REGISTER;

    /// [`is_utf8`] needs at least this many bytes.
    pub(super) const MIN_BYTES: usize = STEP;

    // Each of the following bits stands for one kind of mistake in two consecutive bytes. Three tables give the
    // mistakes that are possible with a certain half of the first or second byte. The two bytes have a mistake if all
    // three lookups return its bit.
    /// A character that needs more bytes is followed by another character.
    const TOO_SHORT: u8 = 1 << 0;
    /// A continuation byte follows a character of one byte.
    const TOO_LONG: u8 = 1 << 1;
    /// A character of three bytes would fit into two.
    const OVERLONG_3: u8 = 1 << 2;
    /// The character is above U+10FFFF. `TOO_LARGE_FIRST` covers a first byte of F5 to FF with a second byte of 80 to
    /// 8F.
    const TOO_LARGE: u8 = 1 << 3;
    const TOO_LARGE_FIRST: u8 = 1 << 6;
    /// The character is half of a surrogate pair.
    const SURROGATE: u8 = 1 << 4;
    /// A character of two bytes would fit into one.
    const OVERLONG_2: u8 = 1 << 5;
    /// A character of four bytes would fit into three. This mistake can share its bit with `TOO_LARGE_FIRST`, because
    /// the two have different first bytes.
    const OVERLONG_4: u8 = 1 << 6;
    /// Two continuation bytes follow each other. That is a mistake unless a character of three or four bytes began
    /// before them.
    const TWO_CONTINUATIONS: u8 = 1 << 7;

    /// The mistakes in a pair of bytes that do not depend on the low four bits of the first byte.
    const ANY_LOW: u8 = TOO_SHORT | TOO_LONG | TWO_CONTINUATIONS;
    const LARGE: u8 = ANY_LOW | TOO_LARGE | TOO_LARGE_FIRST;

    /// The mistakes that are possible in a pair of bytes, indexed by the high half of the first byte.
    const FIRST_HIGH: [u8; 16] = {
        let mut table = [TOO_LONG; 16];
        table[0x8] = TWO_CONTINUATIONS;
        table[0x9] = TWO_CONTINUATIONS;
        table[0xA] = TWO_CONTINUATIONS;
        table[0xB] = TWO_CONTINUATIONS;
        table[0xC] = TOO_SHORT | OVERLONG_2;
        table[0xD] = TOO_SHORT;
        table[0xE] = TOO_SHORT | OVERLONG_3 | SURROGATE;
        table[0xF] = TOO_SHORT | TOO_LARGE | TOO_LARGE_FIRST | OVERLONG_4;
        table
    };
    /// The mistakes that are possible in a pair of bytes, indexed by the low half of the first byte.
    const FIRST_LOW: [u8; 16] = {
        let mut table = [LARGE; 16];
        table[0x0] = ANY_LOW | OVERLONG_2 | OVERLONG_3 | OVERLONG_4;
        table[0x1] = ANY_LOW | OVERLONG_2;
        table[0x2] = ANY_LOW;
        table[0x3] = ANY_LOW;
        table[0x4] = ANY_LOW | TOO_LARGE;
        table[0xD] = LARGE | SURROGATE;
        table
    };
    /// The mistakes that are possible in a pair of bytes, indexed by the high half of the second byte.
    const SECOND_HIGH: [u8; 16] = {
        let continuation = TOO_LONG | OVERLONG_2 | TWO_CONTINUATIONS;
        let mut table = [TOO_SHORT; 16];
        table[0x8] = continuation | OVERLONG_3 | OVERLONG_4 | TOO_LARGE_FIRST;
        table[0x9] = continuation | OVERLONG_3 | TOO_LARGE;
        table[0xA] = continuation | SURROGATE | TOO_LARGE;
        table[0xB] = continuation | SURROGATE | TOO_LARGE;
        table
    };

    /// Whether `bytes` are UTF-8. There must be at least [`MIN_BYTES`].
    #[target_feature(enable = "avx2")]
    pub(super) fn is_utf8(bytes: &[u8]) -> bool {
        let (Some(start), Some(end)) = (bytes.first_chunk::<STEP>(), bytes.last_chunk::<STEP>()) else { return false };
        let mut mistakes = mistakes_at_start(load(start, 0));
        // Whether a character is incomplete at the end of the previous step.
        let mut unfinished = unfinished_at_end(load(start, 0));
        let mut rest = &bytes[REGISTER - BEFORE..];
        while let Some(step) = rest.first_chunk::<STEP>() {
            let first = load(step, BEFORE);
            let second = load(step, BEFORE + REGISTER);
            if _mm256_movemask_epi8(_mm256_or_si256(first, second)) == 0 {
                mistakes = _mm256_or_si256(mistakes, unfinished);
            } else {
                mistakes = _mm256_or_si256(mistakes, mistakes_in(step));
                unfinished = unfinished_at_end(second);
            }
            rest = &rest[2 * REGISTER..];
        }
        // The remaining bytes do not fill a step, so check the last full step of the text. It repeats some bytes.
        mistakes = _mm256_or_si256(mistakes, mistakes_in(end));
        mistakes = _mm256_or_si256(mistakes, unfinished_at_end(load(end, BEFORE + REGISTER)));
        _mm256_testz_si256(mistakes, mistakes) == 1
    }

    /// Not 0 if a character that begins in the last three bytes is incomplete.
    #[target_feature(enable = "avx2")]
    #[inline]
    fn unfinished_at_end(bytes: __m256i) -> __m256i {
        const HIGHEST: [u8; REGISTER] = {
            let mut highest = [0xFF; REGISTER];
            highest[REGISTER - 3] = 0xEF;
            highest[REGISTER - 2] = 0xDF;
            highest[REGISTER - 1] = 0xBF;
            highest
        };
        _mm256_subs_epu8(bytes, load(&HIGHEST, 0))
    }

    /// The UTF-8 mistakes in the two registers of `step`. Its first three bytes serve only as the bytes before them.
    #[target_feature(enable = "avx2")]
    #[inline]
    fn mistakes_in(step: &[u8; STEP]) -> __m256i {
        let mistakes_at = |at| mistakes([load(step, at), load(step, at - 1), load(step, at - 2), load(step, at - 3)]);
        _mm256_or_si256(mistakes_at(BEFORE), mistakes_at(BEFORE + REGISTER))
    }

    /// The UTF-8 mistakes in the first register of the text. The missing bytes before the text are treated as ASCII.
    #[target_feature(enable = "avx2")]
    #[inline]
    fn mistakes_at_start(bytes: __m256i) -> __m256i {
        let half = _mm256_permute2x128_si256::<0x08>(bytes, bytes);
        mistakes([
            bytes,
            _mm256_alignr_epi8::<15>(bytes, half),
            _mm256_alignr_epi8::<14>(bytes, half),
            _mm256_alignr_epi8::<13>(bytes, half),
        ])
    }

    /// The mistakes of `bytes`: not 0 for each byte that cannot follow the bytes before it. `first` to `third` are the
    /// bytes one, two and three places before.
    #[target_feature(enable = "avx2")]
    #[inline]
    fn mistakes([bytes, first, second, third]: [__m256i; 4]) -> __m256i {
        let pairs = _mm256_and_si256(
            _mm256_and_si256(look_up(&FIRST_HIGH, high(first)), look_up(&FIRST_LOW, low(first))),
            look_up(&SECOND_HIGH, high(bytes)),
        );
        // The highest bit is set for each byte that must be the third or fourth byte of a character, and so a
        // continuation byte after another one.
        let continues =
            _mm256_or_si256(_mm256_subs_epu8(second, every(0xE0 - 0x80)), _mm256_subs_epu8(third, every(0xF0 - 0x80)));
        _mm256_xor_si256(pairs, _mm256_and_si256(continues, every(TWO_CONTINUATIONS)))
    }

    #[target_feature(enable = "avx2")]
    #[inline]
    fn high(bytes: __m256i) -> __m256i {
        low(_mm256_srli_epi16::<4>(bytes))
    }

    #[target_feature(enable = "avx2")]
    #[inline]
    fn low(bytes: __m256i) -> __m256i {
        _mm256_and_si256(bytes, every(0x0F))
    }

    /// A register that is filled with copies of `byte`.
    #[target_feature(enable = "avx2")]
    #[inline]
    fn every(byte: u8) -> __m256i {
        _mm256_set1_epi8(byte.cast_signed())
    }

    /// Replaces each byte of `halves`, a value from 0 to 15, by the entry of `table` with that index.
    #[target_feature(enable = "avx2")]
    #[inline]
    fn look_up(table: &[u8; 16], halves: __m256i) -> __m256i {
        // The instruction looks up 16 bytes at a time, so the register contains the table twice.
        let mut twice = [0; REGISTER];
        twice[..16].copy_from_slice(table);
        twice[16..].copy_from_slice(table);
        _mm256_shuffle_epi8(load(&twice, 0), halves)
    }

    #[target_feature(enable = "avx2")]
    #[inline]
    fn load<const N: usize>(bytes: &[u8; N], at: usize) -> __m256i {
        let register: &[u8; REGISTER] = bytes[at..].first_chunk().expect("callers leave space for a register");
        // SAFETY: these are 32 readable bytes, and the instruction needs no alignment.
        unsafe { _mm256_loadu_si256(register.as_ptr().cast()) }
    }
}

#[cfg(test)]
mod tests {
    use alloc::string::String;
    use alloc::vec::Vec;

    use proptest::prelude::*;

    use super::*;
    use crate::TEST_STEP;

    fn assert_like_std(bytes: &[u8]) {
        assert_eq!(check(bytes), core::str::from_utf8(bytes).ok(), "{bytes:02x?}");
        #[cfg(feature = "deflate")]
        assert_eq!(into_string(bytes.into()), String::from_utf8(bytes.into()).ok(), "{bytes:02x?}");
    }

    #[test]
    fn ws_t2_every_pair_of_bytes_in_a_long_text() {
        let mut text = [b'a'; 200];
        // Puts the pair at the start of the text, across the border of two registers, and at the end of the text.
        for at in [0, 31, 198] {
            for pair in (0..=u16::MAX).step_by(TEST_STEP.pow(2)) {
                text[at..at + 2].copy_from_slice(&pair.to_be_bytes());
                assert_like_std(&text);
            }
            text[at..at + 2].fill(b'a');
        }
    }

    #[test]
    fn ws_t2_every_start_of_four_bytes() {
        // The first and last bytes of the ranges in the definition of UTF-8.
        let bytes = [0x7F, 0x80, 0x8F, 0x90, 0x9F, 0xA0, 0xBF, 0xC1, 0xC2, 0xE0, 0xED, 0xF0, 0xF4, 0xF5];
        let mut text = [b'a'; 131];
        for at in [0, 30, 95, 127] {
            for [a, b] in bytes.into_iter().flat_map(|a| bytes.map(|b| [a, b])).step_by(TEST_STEP) {
                for [c, d] in bytes.into_iter().flat_map(|c| bytes.map(|d| [c, d])).step_by(TEST_STEP) {
                    text[at..at + 4].copy_from_slice(&[a, b, c, d]);
                    assert_like_std(&text);
                }
            }
            text[at..at + 4].fill(b'a');
        }
    }

    proptest! {
        #[test]
        #[cfg_attr(miri, ignore = "under Miri, making one text takes minutes")]
        fn ws_t2_texts_of_any_length_with_a_wrong_byte(
            text in "(\\PC|[a-z]{30}){0,300}",
            cut in any::<prop::sample::Index>(),
            place in any::<prop::sample::Index>(),
            wrong in any::<u8>(),
        ) {
            let mut bytes = Vec::from(String::as_bytes(&text));
            assert_like_std(&bytes);
            if !bytes.is_empty() {
                assert_like_std(&bytes[..cut.index(bytes.len())]);
                let place = place.index(bytes.len());
                bytes[place] = wrong;
                assert_like_std(&bytes);
            }
        }
    }
}
