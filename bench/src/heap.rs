//! An allocator that counts the live bytes of the process. On selected threads, it also counts allocations by size. The
//! counting code must not allocate, because that would call the allocator recursively.
//!
//! To use it, declare `#[global_allocator] static ALLOCATOR: CountingAllocator = CountingAllocator;`.

#![expect(unsafe_code, reason = "`GlobalAlloc` is an unsafe trait; each call goes unchanged to the system allocator")]

use std::alloc::{GlobalAlloc, Layout, System};
use std::cell::Cell;
use std::sync::atomic::{AtomicIsize, AtomicUsize, Ordering};

/// Larger allocations are not counted by size.
const MAX_SIZE: usize = 64 << 10;

static LIVE: AtomicIsize = AtomicIsize::new(0);
static LARGEST: AtomicUsize = AtomicUsize::new(0);
static ALLOCATIONS: AtomicUsize = AtomicUsize::new(0);
static BY_SIZE: [AtomicIsize; MAX_SIZE + 1] = [const { AtomicIsize::new(0) }; MAX_SIZE + 1];

thread_local! {
    static IS_WATCHED: Cell<bool> = const { Cell::new(false) };
}

/// The system allocator with counters.
#[derive(Debug)]
pub struct CountingAllocator;

/// The number of bytes that are allocated now.
pub fn live_bytes() -> isize {
    LIVE.load(Ordering::Relaxed)
}

/// The largest allocation since the last call, in bytes.
pub fn take_largest() -> usize {
    LARGEST.swap(0, Ordering::Relaxed)
}

/// The number of allocations on watched threads so far.
pub fn allocations() -> usize {
    ALLOCATIONS.load(Ordering::Relaxed)
}

/// Counts the allocations of this thread from now on, also by size. Memory that one thread allocates and another frees
/// makes these counts wrong.
pub fn watch_this_thread() {
    IS_WATCHED.set(true);
}

/// The number of live allocations of the watched threads for each size; the index is the size.
pub fn by_size() -> Vec<isize> {
    BY_SIZE.iter().map(|count| count.load(Ordering::Relaxed)).collect()
}

fn count(size: usize, by: isize) {
    LIVE.fetch_add(by * size as isize, Ordering::Relaxed);
    if !IS_WATCHED.try_with(Cell::get).unwrap_or(false) {
        return;
    }
    if by > 0 {
        ALLOCATIONS.fetch_add(1, Ordering::Relaxed);
    }
    if size <= MAX_SIZE {
        BY_SIZE[size].fetch_add(by, Ordering::Relaxed);
    }
}

// SAFETY: every call passes its arguments unchanged to the system allocator. Counting does not access that memory, and
// allocates nothing.
unsafe impl GlobalAlloc for CountingAllocator {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        count(layout.size(), 1);
        LARGEST.fetch_max(layout.size(), Ordering::Relaxed);
        // SAFETY: the caller fulfils the contract of `alloc`, which is the same here.
        unsafe { System.alloc(layout) }
    }

    unsafe fn dealloc(&self, pointer: *mut u8, layout: Layout) {
        count(layout.size(), -1);
        // SAFETY: `pointer` comes from `alloc` above, so the system allocator has allocated it.
        unsafe { System.dealloc(pointer, layout) }
    }
}
