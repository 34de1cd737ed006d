//! Calls mimalloc without an alignment where every block has it anyway. The crate `mimalloc` always passes one, which
//! takes a slower path that often allocates a larger block.
#![allow(unsafe_code, reason = "an allocator has no safe form")]

use std::alloc::{GlobalAlloc, Layout};

use mimalloc::MiMalloc;

/// Even the smallest blocks of mimalloc have this alignment.
const BLOCK_ALIGNMENT: usize = align_of::<usize>();

// SAFETY: this is the declaration in `mimalloc.h`. The function has no preconditions.
unsafe extern "C" {
    safe fn mi_malloc(size: usize) -> *mut u8;
}

pub(super) struct PlainAllocator;

// SAFETY: each block comes from mimalloc, with the size and at least the alignment of its layout. mimalloc frees and
// resizes a block no matter which of its functions has allocated it. The callers' guarantees pass on to `MiMalloc`.
unsafe impl GlobalAlloc for PlainAllocator {
    #[inline]
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        if layout.align() <= BLOCK_ALIGNMENT { mi_malloc(layout.size()) } else { unsafe { MiMalloc.alloc(layout) } }
    }

    #[inline]
    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        unsafe { MiMalloc.alloc_zeroed(layout) }
    }

    #[inline]
    unsafe fn realloc(&self, block: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        unsafe { MiMalloc.realloc(block, layout, size) }
    }

    #[inline]
    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        unsafe { MiMalloc.dealloc(block, layout) }
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn each_block_has_its_alignment() {
        fn check<T>() {
            let blocks: Vec<_> = (1..300).map(Vec::<T>::with_capacity).collect();
            assert!(blocks.iter().all(|block| std::hint::black_box(block.as_ptr()).is_aligned()));
        }
        #[repr(align(128))]
        struct CacheLine {
            _byte: u8,
        }
        check::<u64>();
        check::<u128>();
        check::<CacheLine>();
    }
}
