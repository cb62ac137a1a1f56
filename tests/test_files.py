"""A file is written whole or not at all, and only over a file of its own kind."""

import os
import re
import stat
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor

import pytest

from happysim._files import FileKind, OutputError, check_output, write_file, write_output

OURS = FileKind("ours", re.compile(rb"\Aours"))
needs_unix = pytest.mark.skipif(os.name != "posix", reason="needs the files of Unix")
WRITER = """
import re, resource, sys
from pathlib import Path
from happysim._files import FileKind, append_output, write_output
OURS = FileKind("ours", re.compile(b"ours"))
"""


def contents(folder):
    return {path.name: path.read_bytes() for path in folder.iterdir()}


@pytest.mark.parametrize("before", [None, b"", b"ours, but older"])
def test_a_new_an_empty_or_an_own_file_is_written(tmp_path, before):
    if before is not None:
        (tmp_path / "out").write_bytes(before)
    write_output(tmp_path / "out", b"ours", OURS)
    assert contents(tmp_path) == {"out": b"ours"}


def test_a_foreign_file_that_appears_after_the_check_is_kept(tmp_path):
    check_output(tmp_path / "out", OURS)
    assert contents(tmp_path) == {}
    (tmp_path / "out").write_bytes(b"not ours")
    with pytest.raises(OutputError, match="out exists, and is not ours; name another file"):
        write_output(tmp_path / "out", b"ours", OURS)
    assert contents(tmp_path) == {"out": b"not ours"}


def test_an_interrupted_write_leaves_the_old_file_and_no_other(tmp_path):
    def parts():
        yield b"half"
        raise KeyboardInterrupt

    write_file(tmp_path / "out", [b"old"])
    with pytest.raises(KeyboardInterrupt):
        write_file(tmp_path / "out", parts())
    assert contents(tmp_path) == {"out": b"old"}


def test_a_synced_file_reaches_the_disk_before_it_has_its_name(tmp_path, monkeypatch):
    synced = []
    monkeypatch.setattr(os, "fsync", lambda _: synced.append(contents(tmp_path)))
    write_file(tmp_path / "out", [b"new"], sync=True)
    [files] = synced
    assert "out" not in files
    assert [*files.values()] == [b"new"]


@needs_unix
def test_the_longest_name_can_be_written(tmp_path):
    write_output(tmp_path / ("n" * 255), b"ours", OURS)
    assert contents(tmp_path) == {"n" * 255: b"ours"}


@needs_unix
def test_a_link_and_the_permissions_stay(tmp_path):
    target = tmp_path / "target"
    link = tmp_path / "link"
    link.symlink_to("target")
    write_output(link, b"ours", OURS)
    target.chmod(0o640)
    write_output(link, b"ours, again", OURS)
    assert link.is_symlink()
    assert target.read_bytes() == b"ours, again"
    assert stat.S_IMODE(target.stat().st_mode) == 0o640


@needs_unix
def test_a_pipe_is_opened_once_and_stays_a_pipe(tmp_path):
    pipe = tmp_path / "pipe"
    os.mkfifo(pipe)
    check_output(pipe, OURS)
    with ThreadPoolExecutor() as pool:
        read = pool.submit(pipe.read_bytes)
        write_output(pipe, b"ours", OURS)
    assert read.result() == b"ours"
    assert pipe.is_fifo()


@needs_unix
def test_a_redirected_stdout_keeps_the_order_of_its_output(tmp_path):
    lines = ["print(1, flush=True)", "write_output(Path('/dev/stdout'), b'2', OURS)", "print(3)"]
    code = "\n".join([WRITER, *lines])
    with (tmp_path / "log").open("wb") as log:
        subprocess.run([sys.executable, "-c", code], stdout=log, check=True)
    assert contents(tmp_path) == {"log": b"1\n23\n"}


@needs_unix
@pytest.mark.parametrize("call", ["write_output(out, large, OURS)", "append_output(out, large)"])
def test_a_file_that_does_not_fit_leaves_the_old_one(tmp_path, call):
    (tmp_path / "out").write_bytes(b"ours")
    lines = [
        "out = Path('out')",
        "large = bytes(2000)",
        "resource.setrlimit(resource.RLIMIT_FSIZE, (1000, 1000))",
    ]
    command = [sys.executable, "-c", "\n".join([WRITER, *lines, call])]
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=False)
    assert "out cannot be written: File too large" in done.stderr
    assert contents(tmp_path) == {"out": b"ours"}
