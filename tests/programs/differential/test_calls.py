"""Differential test: each file call and socket option that is listed as exact."""

# ruff: noqa: PTH101, PTH102, PTH104, PTH105, PTH106, PTH107, PTH108, PTH109, PTH115, PTH116
# ruff: noqa: PTH208, PTH211, PLW0108 - the calls of `os` are tested, so each is looked up late

from __future__ import annotations

import os
import socket
import stat
import struct
import sys

import pytest

from happysim import program
from happysim.programs.fidelity.system import CALLS, OPTIONS
from tests.support.approximations import searched

fcntl = pytest.importorskip("fcntl", reason="programs that use files need Unix")

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="the calls are those of Linux")


def kind_and_size(status):
    return status[stat.ST_MODE], status[stat.ST_SIZE], status[stat.ST_NLINK]


def into(read):
    buffer = bytearray(3)
    return read(buffer), bytes(buffer)


def through(ends):
    found = os.write(ends[1], b"ab"), os.read(ends[0], 9), os.get_blocking(ends[0])
    return found, os.close(ends[1]), os.read(ends[0], 9), os.close(ends[0])


def opened(name, flags=0):
    return os.open(name, os.O_RDWR | os.O_CREAT | flags, 0o600)


def with_other(call):
    other = opened("other")
    return call(other), os.pread(other, 20, 0), os.close(other)


# In order. Each gets a descriptor of the file "a", in the working directory.
STEPS = {
    "open": lambda fd: opened("a", os.O_EXCL),
    "write": lambda fd: os.write(fd, b"abcdef"),
    "writev": lambda fd: os.writev(fd, [b"g", b"hijklm"]),
    "pwrite": lambda fd: os.pwrite(fd, b"X", 1),
    "lseek": lambda fd: os.lseek(fd, 1, os.SEEK_SET),
    "read": lambda fd: os.read(fd, 2),
    "readv": lambda fd: into(lambda buffer: os.readv(fd, [buffer])),
    "readinto": lambda fd: hasattr(os, "readinto") and into(lambda each: os.readinto(fd, each)),
    "pread": lambda fd: os.pread(fd, 20, 0),
    "fsync": lambda fd: os.fsync(fd),
    "fdatasync": lambda fd: os.fdatasync(fd),
    "sync": lambda fd: os.sync(),
    "sendfile": lambda fd: with_other(lambda other: os.sendfile(other, fd, 0, 4)),
    # A Python that was built for an old C library lacks it.
    "copy_file_range": lambda fd: (
        hasattr(os, "copy_file_range")
        and with_other(lambda other: os.copy_file_range(fd, other, 2, 4))
    ),
    "truncate": lambda fd: os.truncate("a", 9),
    "ftruncate": lambda fd: os.ftruncate(fd, 8),
    "chmod": lambda fd: os.chmod("other", 0o640),
    "fchmod": lambda fd: os.fchmod(fd, 0o660),
    "utime": lambda fd: (os.utime("a", (1, 2)), os.stat("a")[7:9]),
    "link": lambda fd: os.link("a", "b"),
    "symlink": lambda fd: os.symlink("other", "c"),
    "readlink": lambda fd: os.readlink("c"),
    "stat": lambda fd: kind_and_size(os.stat("c")),
    "lstat": lambda fd: kind_and_size(os.lstat("c")),
    "fstat": lambda fd: kind_and_size(os.fstat(fd)),
    "access": lambda fd: (os.access("a", os.R_OK), os.access("no", os.F_OK)),
    "listxattr": lambda fd: [each for each in os.listxattr("a") if each.startswith("user.")],
    "mkdir": lambda fd: os.mkdir("d"),
    "rename": lambda fd: os.rename("b", "d/b"),
    "replace": lambda fd: os.replace("other", "d/b"),
    "listdir": lambda fd: os.listdir("d"),
    "scandir": lambda fd: [(each.path, each.is_file()) for each in os.scandir("d")],
    "rmdir": lambda fd: os.rmdir("d"),
    "unlink": lambda fd: os.unlink("c"),
    "remove": lambda fd: os.remove("c"),
    "pipe": lambda fd: through(os.pipe()),
    "pipe2": lambda fd: through(os.pipe2(os.O_NONBLOCK)),
    "dup": lambda fd: (os.lseek(copy := os.dup(fd), 3, 0), os.close(copy), os.read(fd, 1)),
    "dup2": lambda fd: with_other(lambda other: os.dup2(fd, other) == other),
    "isatty": lambda fd: os.isatty(fd),
    "device_encoding": lambda fd: os.device_encoding(fd),
    "set_blocking": lambda fd: os.set_blocking(fd, False),
    "get_blocking": lambda fd: os.get_blocking(fd),
    "set_inheritable": lambda fd: os.set_inheritable(fd, True),
    "get_inheritable": lambda fd: os.get_inheritable(fd),
    "fcntl": lambda fd: (fcntl.fcntl(fd, fcntl.F_GETFD), fcntl.fcntl(fd, fcntl.F_GETFL)),
    "flock": lambda fd: fcntl.flock(fd, fcntl.LOCK_EX | fcntl.LOCK_NB),
    "lockf": lambda fd: (fcntl.lockf(fd, fcntl.LOCK_EX), os.lockf(fd, os.F_TEST, 0)),
    "chdir": lambda fd: os.chdir("d"),
    "getcwd": lambda fd: os.getcwd(),
    "getcwdb": lambda fd: os.getcwdb(),
    "close": lambda fd: os.close(fd),
}


def file_calls(folder):
    os.chdir(folder)
    descriptor, found = opened("a"), {}
    for name, step in STEPS.items():
        try:
            found[name] = step(descriptor)
        except OSError as error:
            found[name] = error.errno
    return found


def test_exact_file_calls_behave_as_real_ones(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    found, approximations = searched(program("ann", file_calls, str(tmp_path)))
    assert found == [file_calls(str(tmp_path))]
    assert not approximations
    assert set(STEPS) == set(CALLS.names)


def with_options():
    """Set each option, and return what a client of such a server sees."""
    levels = {"SO": socket.SOL_SOCKET, "TCP": socket.IPPROTO_TCP, "IPV6": socket.IPPROTO_IPV6}
    found, address = [], ("127.0.0.1", 0)
    for name in OPTIONS.names:
        option = levels[name.partition("_")[0]], getattr(socket, name)
        value = struct.pack("ii", 1, 0) if name == "SO_LINGER" else struct.pack("i", 1)
        with socket.create_server(address) as listener:
            address = listener.getsockname()
            with socket.create_connection(address) as client:
                with listener.accept()[0] as served, socket.socket(socket.AF_INET6) as six:
                    sock = six if name.startswith("IPV6") else served
                    sock.setsockopt(*option, value)
                    found.append(sock.getsockopt(*option, len(value)))
                try:
                    found.append(client.recv(1))
                except ConnectionResetError:
                    found.append("reset")
    return found


@pytest.mark.slow
@pytest.mark.skipif(not socket.has_ipv6, reason="one option is of IPv6")
def test_exact_socket_options_behave_as_real_ones():
    assert searched(program("ann", with_options, latency=0)) == ([with_options()], set())
