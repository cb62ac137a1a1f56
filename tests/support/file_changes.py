"""Ordinary ways to change files, and a module that tries each at every moment of a check."""

from __future__ import annotations

import os
import sqlite3
import textwrap
from contextlib import closing
from pathlib import Path

# By name: what the module opens at import, and the change. `d` is a folder that `fill` has made,
# `f` is the file in it, and `h` is what was opened.
WAYS = {
    "write_text": ("", "f.write_text('new')"),
    "write_bytes": ("", "f.write_bytes(b'new')"),
    "append": ("", "with open(f, 'a') as o: o.write('new')"),
    "update": ("", "with open(f, 'r+b') as o: o.write(b'new')"),
    "create": ("", "open(d / 'new', 'x').close()"),
    "touch": ("", "(d / 'new').touch()"),
    "os_open": ("", "os.close(os.open(f, os.O_WRONLY | os.O_TRUNC))"),
    "read_and_truncate": ("", "os.close(os.open(f, os.O_RDONLY | os.O_TRUNC))"),
    "file_io": ("", "io.FileIO(f, 'w').close()"),
    "truncate": ("", "os.truncate(f, 1)"),
    "unlink": ("", "f.unlink()"),
    "rename": ("", "f.rename(d / 'new')"),
    "replace": ("", "os.replace(f, d / 'full' / 'inner')"),
    "move": ("", "shutil.move(d / 'full', d / 'empty')"),
    "copy": ("", "shutil.copy(f, d / 'new')"),
    "copytree": ("", "shutil.copytree(d / 'full', d / 'new')"),
    "rmtree": ("", "shutil.rmtree(d / 'full')"),
    "rmdir": ("", "os.rmdir(d / 'empty')"),
    "makedirs": ("", "os.makedirs(d / 'a' / 'b')"),
    "symlink": ("", "(d / 'new').symlink_to('file')"),
    "link": ("", "os.link(f, d / 'new')"),
    "chmod": ("", "f.chmod(0o400)"),
    "utime": ("", "os.utime(f, (1, 1))"),
    "mkfifo": ("", "os.mkfifo(d / 'new')"),
    "mkstemp": ("", "os.close(tempfile.mkstemp(dir=d)[0])"),
    "gzip_file": ("", "gzip.open(f, 'wb').close()"),
    "zip_file": ("", "zipfile.ZipFile(f, 'w').close()"),
    "tar": ("", "tarfile.open(f, 'w').close()"),
    "shelf": ("", "SHELVES.append(shelve.Shelf(dbm.dumb.open(str(d / 'shelf'))))"),
    "sqlite": ("", "sqlite3.connect(d / 'db').executescript('delete from t')"),
    "shell": ("", "os.system(f'rm {f}')"),
    "child": ("", "subprocess.run(['rm', f])"),
    "in_weakref": ("", "weakref.WeakValueDictionary(f.unlink() for _ in 'x' if f.write_text(''))"),
    "old_text_file": ("open(f, 'a')", "print('new', file=h)"),
    "old_binary_file": ("open(f, 'r+b')", "h.write(b'new')"),
    "old_raw_file": ("open(f, 'ab', 0)", "h.write(b'new')"),
    "old_file_truncated": ("open(f, 'r+')", "h.truncate(1)"),
    "old_method": ("open(f, 'a').write", "h('new')"),
    "old_partial": ("functools.partial(print, file=open(f, 'a'))", "h('new')"),
    "old_csv_writer": ("csv.writer(open(f, 'a'))", "h.writerow(['new'])"),
    "old_generator": ("started(sink(open(f, 'a')))", "h.send('new')"),
    "old_subclass": ("Text(open(f, 'ab'))", "h.write('new')"),
    "old_descriptor": ("os.open(f, os.O_RDWR)", "os.write(h, b'new')"),
    "old_descriptor_grown": ("os.open(f, os.O_RDWR)", "os.posix_fallocate(h, 0, 99)"),
    "old_descriptor_mapped": ("os.open(f, os.O_RDWR)", "mmap.mmap(h, 0).write(b'new')"),
    "old_folder": ("os.open(d, os.O_RDONLY)", "os.unlink('file', dir_fd=h)"),
    "old_connection": ("sqlite3.connect(d / 'db', check_same_thread=False)",
                       "h.executescript('delete from t')"),
    "old_finalizer": ("unregistered(weakref.finalize(Text, os.remove, f))", "h()"),
    "old_pickler": ("pickle.Pickler(open(f, 'ab'))", "h.dump(1)"),
    "old_map": ("mmap.mmap(os.open(f, os.O_RDWR), 0)", "h[:3] = b'new'"),
    "old_view": ("memoryview(mmap.mmap(os.open(f, os.O_RDWR), 0))", "h[:3] = b'new'"),
}  # fmt: skip

_HEAD = """
import asyncio, csv, dbm.dumb, functools, gzip, io, logging, mmap, os, pickle, shelve, shutil
import sqlite3, subprocess, tarfile, tempfile, threading, time, weakref, zipfile
from pathlib import Path

SHELVES = []

class Text(io.TextIOWrapper): ...

def sink(file):
    while True:
        file.write((yield))

def started(generator):
    next(generator)
    return generator

def unregistered(finalizer):
    finalizer.atexit = False
    return finalizer
"""
_WAY = """
d_{name} = Path({folder!r})
h_{name} = (lambda d, f: {opened})(d_{name}, d_{name} / "file")

def {name}():
    d, f, h = d_{name}, d_{name} / "file", h_{name}
{change}
"""


def module_of(data: Path, names) -> str:
    """Fill `data`, and return a module with a function for each of the ways `names`."""
    parts = [_HEAD]
    for name in names:
        opened, change = WAYS[name]
        _fill(data / name)
        change = textwrap.indent(change, "    ")
        parts.append(
            _WAY.format(name=name, folder=str(data / name), opened=opened or None, change=change)
        )
    return "".join(parts)


def _fill(folder: Path) -> None:
    (folder / "full").mkdir(parents=True)
    (folder / "empty").mkdir()
    (folder / "full" / "inner").write_text("inner")
    (folder / "file").write_text("old text")
    with closing(sqlite3.connect(folder / "db")) as connection:
        connection.executescript("pragma synchronous = off; create table t as select 1")


def contents(folder: Path) -> dict:
    """Return the mode of everything below `folder`, and each file's bytes and time."""
    return {
        each: (os.lstat(each).st_mode, each.is_file() and (each.read_bytes(), each.stat().st_mtime))
        for each in folder.rglob("*")
    }


def changed_ways(data: Path, before: dict) -> set[str]:
    """Return the ways whose folders differ from the `contents` in `before`."""
    return {path.relative_to(data).parts[0] for path, _ in before.items() ^ contents(data).items()}
