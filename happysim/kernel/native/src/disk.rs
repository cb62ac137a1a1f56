//! The worlds met, on a disk: a file for each part of the table. `search/on_disk.rs` says how it is used.

use std::io;
use std::path::{Path, PathBuf};

use crate::pool::Pool;
use crate::search::Stop;
use crate::seen::{part_of, OutOfMemory, Part, Record, Seen};
use crate::spool::Spool;

pub struct PartFile<E> {
    spool: Spool,
    /// The worlds of the file that are in the table too.
    loaded: Part<E>,
    record: Vec<u8>,
}

impl<E: Record> PartFile<E> {
    fn each<F: From<io::Error>>(&self, mut each: impl FnMut(E) -> Result<(), F>) -> Result<(), F> {
        self.spool.each(|bytes| bytes.chunks_exact(size_of::<E>()).try_for_each(|entry| each(E::read(entry))))
    }

    /// True for a world of the table that is not in the file.
    #[inline(never)]
    fn lacks(&self, entry: &E) -> bool {
        self.loaded.find(entry, entry.its_hash()).is_err()
    }

    fn add(&mut self, entry: E) -> io::Result<()> {
        self.spool.reserve()?;
        entry.write(&mut self.record);
        self.spool.push(&self.record);
        Ok(())
    }

    /// Moves all of a part of the table to the file. On an error nothing has changed.
    #[inline(never)]
    pub fn unload(&mut self, table: &mut Part<E>) -> Result<(), Stop> {
        let (empty, before) = ((Part::new()?, Part::new()?), self.spool.len());
        for entry in table.iter() {
            if self.lacks(&entry) {
                self.add(entry).inspect_err(|_| self.spool.truncate(before))?;
            }
        }
        (*table, self.loaded) = empty;
        Ok(())
    }

    /// Copies the worlds of the file that are `wanted` to an empty part of the table, which gets room
    /// for the others. On an error nothing has changed.
    #[inline(never)]
    pub fn load(&mut self, wanted: Part<E>, table: &mut Part<E>) -> Result<(), Stop> {
        let (mut found, room) = (Vec::new(), wanted.len());
        if room == 0 {
            return Ok(());
        }
        self.each(|entry| {
            if wanted.find(&entry, entry.its_hash()).is_ok() {
                crate::seen::push(&mut found, entry)?;
            }
            Ok::<(), Stop>(())
        })?;
        drop(wanted);
        table.reserve(room)?;
        self.loaded.reserve(found.len())?;
        table.extend(found.iter().copied())?;
        Ok(self.loaded.extend(found.iter().copied())?)
    }
}

pub struct Disk<E> {
    pub folder: PathBuf,
    /// Bytes that the search may take in memory, about.
    pub memory: usize,
    pub files: Vec<PartFile<E>>,
    /// Worlds before this index lead to none that is in a file and not in the table.
    pub loaded_until: usize,
}

impl<E: Record> Disk<E> {
    #[inline(never)]
    pub fn new(folder: &Path, memory: usize, parts: usize) -> Result<Self, OutOfMemory> {
        let file = |_| {
            let spool = Spool::new(folder, size_of::<E>(), memory);
            Ok(PartFile { spool, loaded: Part::new()?, record: vec![0; size_of::<E>()] })
        };
        let files = (0..parts).map(file).collect::<Result<_, OutOfMemory>>()?;
        Ok(Disk { folder: folder.to_path_buf(), memory, files, loaded_until: 0 })
    }

    /// The number of worlds that are here or in the table.
    #[inline(never)]
    pub fn len(&self, seen: &Seen<E>) -> u64 {
        seen.len() as u64 + self.files.iter().map(|file| file.spool.len() - file.loaded.len() as u64).sum::<u64>()
    }

    /// Adds a world that was met, and is not in the table.
    pub fn add(&mut self, entry: E) -> io::Result<()> {
        let at = part_of(entry.its_hash(), self.files.len());
        self.files[at].add(entry)
    }

    /// Moves all of `seen` to the files.
    #[inline(never)]
    pub fn unload(&mut self, pool: &mut Pool, seen: &mut Seen<E>) -> Result<(), Stop> {
        pool.each(self.files.iter_mut().zip(&mut seen.parts), |(file, table)| file.unload(table))
    }

    /// Takes the parts of `wanted` from `from` on, and copies their entries that are in a file to `seen`.
    #[inline(never)]
    pub fn load(&mut self, pool: &mut Pool, from: usize, wanted: &mut Seen<E>, seen: &mut Seen<E>) -> Result<(), Stop> {
        let parts = self.files[from..].iter_mut().zip(&mut seen.parts[from..]);
        pool.each(wanted.parts.drain(from..).zip(parts), |(wanted, (file, table))| file.load(wanted, table))
    }

    /// Calls `each` with every world that is here or in the table.
    #[inline(never)]
    pub fn each<F: From<io::Error>>(&self, seen: &Seen<E>, mut each: &mut dyn FnMut(E) -> Result<(), F>) -> Result<(), F> {
        for (file, table) in self.files.iter().zip(&seen.parts) {
            file.each(&mut each)?;
            table.iter().filter(|entry| file.lacks(entry)).try_for_each(&mut each)?;
        }
        Ok(())
    }
}
