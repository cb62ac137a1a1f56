"""Differential test: generated file operations, on a real folder and on a program's disk."""

# ruff: noqa: PTH101, PTH115, PTH116, PTH118, PTH123
# ruff: noqa: PTH208, PTH211, SIM115 - the calls of `os` are what is tested

from __future__ import annotations

import asyncio
import errno
import io
import os
import shutil
import stat
import tempfile
from pathlib import Path

import pytest
from hypothesis import HealthCheck, Phase, given, settings
from hypothesis import strategies as st

from properties.support.sizes import sized
from tests.support.programs import outcomes_of

fcntl = pytest.importorskip("fcntl", reason="programs that use files need Unix")

PROGRAMS = int(os.environ.get("HAPPYSIM_PROGRAMS") or sized(3, 70))
CLASSES = (io.FileIO, io.BufferedReader, io.BufferedWriter, io.BufferedRandom, io.TextIOWrapper)


def fill(folder):
    Path(folder, "dir/sub").mkdir(parents=True)
    Path(folder, "old").write_text("first\nsecond\n")
    Path(folder, "dir/in").write_text("inside")
    Path(folder, "link").symlink_to("old")
    Path(folder, "way").symlink_to("dir")


def described(status):
    is_file = stat.S_ISREG(status.st_mode)
    return stat.filemode(status.st_mode), is_file and (status.st_size, status.st_nlink)


def tree(folder):
    found = []
    for parent, folders, files in os.walk(folder):
        for path in (Path(parent, each) for each in folders + files):
            held = os.readlink(path) if path.is_symlink() else path.is_file() and path.read_bytes()
            found.append((str(path.relative_to(folder)), described(path.lstat()), held))
    return tuple(sorted(found))


def inside(folder, call):
    descriptor = os.open(folder, os.O_RDONLY)
    try:
        return call(descriptor)
    finally:
        os.close(descriptor)


def in_working_directory(path):
    before = Path.cwd()
    os.chdir(path)
    try:
        return Path("here").write_text("x"), tuple(sorted(os.listdir()))
    finally:
        os.chdir(before)


def entries(path):
    with os.scandir(path) as found:
        return tuple(sorted((e.name, e.is_dir(), e.is_file(), e.is_symlink()) for e in found))


def aged(path):
    os.utime(path, (5, 7.5))
    return os.stat(path).st_mtime


def appended(path):
    with open(path, "a") as file:
        return file.write("more\n")


ON_PATH = {
    "read": lambda path: Path(path).read_bytes(),
    "write": lambda path: Path(path).write_text("new"),
    "append": appended,
    "touch": lambda path: Path(path).touch(exist_ok=False),
    "mkdir": os.mkdir,
    "rmdir": os.rmdir,
    "unlink": os.unlink,
    "rmtree": shutil.rmtree,
    "stat": lambda path: described(os.stat(path)),
    "lstat": lambda path: described(os.lstat(path)),
    "readlink": os.readlink,
    "realpath": os.path.realpath,
    "access": lambda path: os.access(path, os.R_OK),
    "chmod": lambda path: os.chmod(path, 0o750),
    "truncate": lambda path: os.truncate(path, 2),
    "utime": aged,
    "listdir": lambda path: tuple(sorted(os.listdir(path))),
    "scandir": entries,
    "chdir": in_working_directory,
    "mkdir at": lambda path: inside(path, lambda at: os.mkdir("in", dir_fd=at)),
    "unlink at": lambda path: inside(path, lambda at: os.unlink("in", dir_fd=at)),
    "symlink": lambda path: os.symlink("new", path),
}
ON_PATHS = {
    "replace": os.replace,
    "link": lambda old, new: os.link(old, new, follow_symlinks=False),
    "copy2": shutil.copy2,
    "move": shutil.move,
    "copytree": lambda old, new: shutil.copytree(old, f"{new}-copy", symlinks=True),
    "samefile": os.path.samefile,
}
ON_FILE = {
    "read": lambda file: file.read(),
    "readline": lambda file: file.readline(),
    "write": lambda file: (file.write(b"ab" if "b" in file.mode else "ä\n"), file.flush()),
    "seek": lambda file: file.seek(0),
    "tell": lambda file: file.tell(),
    "truncate": lambda file: file.truncate(1),
    "close": lambda file: file.close(),
    "class": lambda file: tuple(isinstance(file, each) for each in CLASSES),
    "fstat": lambda file: described(os.fstat(file.fileno())),
    "fchmod": lambda file: os.fchmod(file.fileno(), 0o700),
    "fsync": os.fsync,
    "pread": lambda file: os.pread(file.fileno(), 4, 1),
    "lock": lambda file: fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB),
    "share": lambda file: fcntl.flock(file, fcntl.LOCK_SH | fcntl.LOCK_NB),
    "unlock": lambda file: fcntl.flock(file, fcntl.LOCK_UN),
    "lockf": lambda file: fcntl.lockf(file, fcntl.LOCK_EX | fcntl.LOCK_NB),
}
NAMES = st.sampled_from(
    [
        *(
            "old",
            "old",
            "new",
            "new",
            "dir",
            "dir/in",
            "dir/new",
            "dir/sub",
            "link",
            "way",
            "way/in",
        ),
        *("way/../old", "new/in", "old/in", "dir/", "new/", "dir/.", "link/"),
    ]
)
MODES = [("r", -1), ("w", -1), ("a", -1), ("x", -1), ("rb", -1), ("r+b", 0), ("ab", 0), ("w+b", -1)]
SLOTS = st.integers(0, 1)
OPENS = st.tuples(st.just("open"), st.sampled_from(MODES), SLOTS, NAMES)
STEPS = st.one_of(
    st.tuples(st.just("path"), st.sampled_from(list(ON_PATH)), NAMES),
    st.tuples(st.just("paths"), st.sampled_from(list(ON_PATHS)), NAMES, NAMES),
    st.tuples(st.just("file"), st.sampled_from(list(ON_FILE)), SLOTS),
    OPENS,
)


def step(folder, files, kind, name, *given):
    paths = [os.path.join(folder, each) for each in given if isinstance(each, str)]
    if kind == "open":
        made = open(paths[0], *name)
        files[given[0]].close()
        files[given[0]] = made
        return None
    if kind == "file":
        return ON_FILE[name](files[given[0]])
    return (ON_PATH if kind == "path" else ON_PATHS)[name](*paths)


async def perform(folder, steps, pause):
    old = Path(folder, "old")
    files, results = [open(old, "rb", 0), open(old, "rb", 0)], []
    for each in steps:
        try:
            result = step(folder, files, *each)
        except (OSError, ValueError) as error:
            code = errno.errorcode.get(getattr(error, "errno", None))
            # `_pyio` and `io` differ in which of several reasons they give.
            result = "fails" if each[0] == "file" and not code else (type(error).__name__, code)
        results.append(repr(result).replace(folder, ""))
        await asyncio.sleep(pause)
    for file in files:
        file.close()
    return (*results, tree(folder))


@settings(
    max_examples=PROGRAMS,
    deadline=None,
    derandomize=True,
    database=None,
    phases=[Phase.generate],
    suppress_health_check=list(HealthCheck),
)
@given(st.lists(STEPS, min_size=6, max_size=14), st.booleans())
def test_file_operations_do_what_real_ones_do_and_leave_those_alone(steps, is_declared) -> None:
    with tempfile.TemporaryDirectory() as scratch:
        folder = os.path.realpath(scratch)
        fill(folder)
        before = tree(folder)
        found = outcomes_of(perform, folder, steps, 1, folder=folder if is_declared else None)
        assert tree(folder) == before
        assert found == {asyncio.run(perform(folder, steps, 0))}
