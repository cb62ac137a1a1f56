//! Allocations aligned to cache lines or to huge pages.

use std::alloc::{alloc, dealloc, Layout};
use std::ops::{Deref, DerefMut};
use std::ptr::NonNull;

const LINE: usize = 64;
const LARGE_PAGE: usize = 1 << 21;

/// Values that begin where a line of the processor's cache does; many of them, where a large page does.
pub struct Aligned<T> {
    values: NonNull<[T]>,
    _block: Block,
}

/// Memory that is given back when this is dropped.
enum Block {
    Allocated(NonNull<u8>, Layout),
    /// From the system itself, which gives no memory to the part before the first large page.
    #[cfg(target_os = "linux")]
    Mapped(*mut libc::c_void, usize),
}

impl Block {
    /// A block with room for so many bytes, and where they begin.
    fn new(bytes: usize) -> Option<(Block, NonNull<u8>)> {
        #[cfg(target_os = "linux")]
        if bytes >= LARGE_PAGE {
            let length = bytes.checked_add(LARGE_PAGE)?;
            let (access, kind) = (libc::PROT_READ | libc::PROT_WRITE, libc::MAP_PRIVATE | libc::MAP_ANONYMOUS);
            // SAFETY: new memory, at a place that the system chooses.
            let mapped = unsafe { libc::mmap(std::ptr::null_mut(), length, access, kind, -1, 0) };
            if mapped == libc::MAP_FAILED {
                return None;
            }
            let start = (mapped as usize).next_multiple_of(LARGE_PAGE);
            ask_for_large_pages(start, bytes);
            return Some((Block::Mapped(mapped, length), NonNull::new(start as *mut u8)?));
        }
        // Aligned here: what the allocator aligns leaves holes in its heap, 60 MiB where a table grows
        // in small steps.
        let layout = Layout::array::<u8>(bytes.checked_add(LINE)?).ok()?;
        // SAFETY: the layout is not empty.
        let start = NonNull::new(unsafe { alloc(layout) })?;
        let aligned = (start.as_ptr() as usize).next_multiple_of(LINE);
        Some((Block::Allocated(start, layout), NonNull::new(aligned as *mut u8)?))
    }
}

impl Drop for Block {
    fn drop(&mut self) {
        // SAFETY: each is given back as it was got.
        match *self {
            Block::Allocated(start, layout) => unsafe { dealloc(start.as_ptr(), layout) },
            #[cfg(target_os = "linux")]
            Block::Mapped(start, length) => _ = unsafe { libc::munmap(start, length) },
        }
    }
}

// SAFETY: it owns its values, as a box does.
unsafe impl<T: Send> Send for Aligned<T> {}
unsafe impl<T: Sync> Sync for Aligned<T> {}

impl<T: Copy> Aligned<T> {
    /// `None` where there is no memory for them.
    pub fn filled(value: T, count: usize) -> Option<Self> {
        let (_block, start) = Block::new(count.checked_mul(size_of::<T>())?)?;
        let start = start.cast::<T>();
        // SAFETY: the block has room for all of them.
        (0..count).for_each(|at| unsafe { start.add(at).write(value) });
        Some(Aligned { values: NonNull::slice_from_raw_parts(start, count), _block })
    }
}

impl<T> Deref for Aligned<T> {
    type Target = [T];

    fn deref(&self) -> &[T] {
        // SAFETY: all values were written, and live as long as this.
        unsafe { self.values.as_ref() }
    }
}

impl<T> DerefMut for Aligned<T> {
    fn deref_mut(&mut self) -> &mut [T] {
        // SAFETY: as above.
        unsafe { self.values.as_mut() }
    }
}

/// Asks for large pages where a vector is large: a look-up at random then costs one miss, not two.
pub fn in_large_pages<T>(values: &Vec<T>) {
    ask_for_large_pages(values.as_ptr() as usize, values.capacity() * size_of::<T>());
}

fn ask_for_large_pages(at: usize, bytes: usize) {
    let (start, end) = (at.next_multiple_of(LARGE_PAGE), at + bytes);
    if end >= start + LARGE_PAGE {
        // SAFETY: a hint changes no content, and may be refused.
        #[cfg(target_os = "linux")]
        unsafe {
            libc::madvise(start as *mut libc::c_void, end - start, libc::MADV_HUGEPAGE)
        };
    }
}
