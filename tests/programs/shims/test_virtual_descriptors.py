"""Code that would give a virtual descriptor to the kernel is an error, and never a verdict."""

from __future__ import annotations

import ctypes
import os
import shutil
import signal
import socket
import subprocess
import tempfile
from contextlib import suppress

import pytest

from happysim import program
from happysim.programs.errors import ProgramError
from happysim.sandbox.elf_imports import IS_SUPPORTED
from tests.support.programs import outcomes_of, verdict_on

pytestmark = pytest.mark.skipif(not IS_SUPPORTED, reason="needs 64-bit Linux")

LIBRARY = """
#include <stdio.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>
int reads(int fd) { char byte; return read(fd, &byte, 1); }
int writes(int fd) { return write(fd, "x", 1); }
int measures(int fd) { struct stat status; return fstat(fd, &status); }
int wraps(int fd) { return fdopen(fd, "r") ? 0 : -1; }
int receives(int fd) { char byte; return recv(fd, &byte, 1, MSG_DONTWAIT); }
"""


@pytest.fixture(scope="module")
def library(tmp_path_factory):
    if not shutil.which("cc"):
        pytest.skip("needs a C compiler")
    path = str(tmp_path_factory.mktemp("library") / "libfiles.so")
    command = ["cc", "-w", "-shared", "-fPIC", "-xc", "-", "-o", path]
    subprocess.run(command, input=LIBRARY, text=True, check=True)
    return path


def assert_rejected(use, receiver, make=tempfile.TemporaryFile, **world):
    def main():
        with make() as file, suppress(Exception):
            use(file)
        raise AssertionError("the call has failed")

    with pytest.raises(ProgramError, match=rf"virtual file or socket to {receiver}.*py, line"):
        verdict_on(program("main", main), **world)


@pytest.mark.slow
@pytest.mark.parametrize("name", ["reads", "writes", "measures", "wraps", "receives"])
def test_a_compiled_library_cannot_use_one(library, name):
    make = socket.socket if name == "receives" else tempfile.TemporaryFile
    assert_rejected(lambda file: ctypes.CDLL(library)[name](file.fileno()), ".* in libfiles", make)


def test_a_compiled_library_can_read_a_real_one(library):
    with open("/dev/zero", "rb") as zeros:  # noqa: PTH123
        descriptor = zeros.fileno()
        assert outcomes_of(lambda: ctypes.CDLL(library).reads(descriptor)) == {1}


def test_a_call_of_libc_through_ctypes_cannot_use_one():
    libc, fsync = ctypes.CDLL(None), ctypes.CDLL(None).fsync
    assert_rejected(lambda file: ctypes.CDLL(None).fsync(file.fileno()), "fsync")
    assert_rejected(lambda file: libc.flock(ctypes.c_int(file.fileno()), 2), "flock")
    assert_rejected(lambda file: fsync(file.fileno()), "fsync")
    assert fsync(-1) == -1


CHILDREN = {
    "stdout": lambda file: subprocess.run(["true"], stdout=file, check=True),
    "pass_fds": lambda file: subprocess.run(["true"], pass_fds=[file.fileno()], check=True),
    "file_actions": lambda file: os.posix_spawnp(
        "true", ["true"], {}, file_actions=[(os.POSIX_SPAWN_DUP2, file.fileno(), 1)]
    ),
}


@pytest.mark.parametrize("how", CHILDREN)
def test_a_child_cannot_inherit_one(how):
    assert_rejected(CHILDREN[how], "a child process", allows=["processes"])


def test_a_signal_cannot_wake_one():
    assert_rejected(lambda sock: signal.set_wakeup_fd(sock.fileno()), "signal", socket.socket)


def test_numpy_saves_and_loads_on_the_virtual_disk(tmp_path):
    numpy = pytest.importorskip("numpy")

    def main():
        numpy.save(tmp_path / "weights.npy", numpy.arange(4))
        return int(numpy.load(tmp_path / "weights.npy").sum())

    assert outcomes_of(main) == {6}
    assert not [*tmp_path.iterdir()]
    assert_rejected(lambda file: numpy.arange(4).tofile(file), "fdopen")
