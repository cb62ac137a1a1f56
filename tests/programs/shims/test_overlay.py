"""Files outside a declared folder, temporary files, and file operations of threads."""

from __future__ import annotations

import asyncio
import io
import mmap
import os
import random
import shutil
import tarfile
import tempfile
import threading
import time
from pathlib import Path

import pytest

from happysim import Faults, program, run_programs
from happysim.programs.errors import ProgramError
from happysim.programs.shims.files import overlay
from tests.support.programs import assert_holds, outcomes_of, verdict_on

fcntl = pytest.importorskip("fcntl", reason="programs that use files need Unix")


async def uses_tempfile():
    with tempfile.TemporaryDirectory() as folder, tempfile.NamedTemporaryFile("w+") as named:
        descriptor, path = tempfile.mkstemp(dir=folder)
        with os.fdopen(descriptor, "w") as file, tempfile.SpooledTemporaryFile(2) as spooled:
            file.write("one")
            named.write("two")
            named.flush()
            spooled.write(b"three")
            await asyncio.sleep(1)
            spooled.seek(0)
            found = [spooled.read(), Path(named.name).read_text()]
        found.append(Path(path).read_text())
    return *found, Path(folder).exists(), Path(named.name).exists()


async def names_a_folder():
    return tempfile.mkdtemp()


@pytest.mark.slow
def test_temporary_files_work_and_have_the_same_names_in_each_run() -> None:
    assert_holds(verdict_on(program("main", uses_tempfile)))
    assert outcomes_of(uses_tempfile) == {(b"three", "two", "one", False, False)}
    (name,) = outcomes_of(names_a_folder) | outcomes_of(names_a_folder)
    assert not Path(name).exists()


async def forgets_temporary_files():
    kept = tempfile.TemporaryDirectory(), tempfile.NamedTemporaryFile()  # noqa: SIM115
    await asyncio.sleep(1)
    return len(kept), [kept]


@pytest.mark.filterwarnings("error")
def test_temporary_files_that_outlive_their_run_are_not_looked_for_on_the_real_disk() -> None:
    assert run_programs(program("main", forgets_temporary_files))["main"][0] == 2


async def writes_through_a_link(folder, target):
    Path(folder, "link").symlink_to(target)
    Path(folder, "link").write_text("virtual")
    with tarfile.open(folder / "all.tar", "w") as archive:
        archive.add(target, "target")
    shutil.unpack_archive(folder / "all.tar", folder / "out", filter="data")
    return Path(folder, "out/target").read_text()


def test_a_link_does_not_lead_out_of_the_overlay(tmp_path) -> None:
    folder, target = tmp_path / "data", tmp_path / "target"
    target.write_text("real")
    assert outcomes_of(writes_through_a_link, folder, target, folder=folder) == {"virtual"}
    assert [each.read_text() for each in tmp_path.iterdir()] == ["real"]


async def continues(kept):
    file, write = kept
    write("b" if "b" not in file.mode else b"b")
    await asyncio.sleep(random.randrange(1, 3))
    with file:
        file.seek(0)
        return file.read()


@pytest.mark.parametrize(
    ("opened", "first", "outcome"),
    [
        (lambda folder: Path(folder, "a").open("a+"), "a", "ab"),  # noqa: SIM115
        (lambda folder: tempfile.NamedTemporaryFile("w+"), "a", "ab"),  # noqa: SIM115
        (lambda folder: tempfile.TemporaryFile(buffering=0), b"a", b"ab"),  # noqa: SIM115
    ],
)
def test_each_run_gets_a_copy_of_a_file_that_was_open(tmp_path, opened, first, outcome) -> None:
    with opened(tmp_path) as file:
        file.write(first)
        assert outcomes_of(continues, [file, file.write], folder=tmp_path) == {outcome}
        file.seek(0)
        assert file.read() == first


def test_the_first_call_of_a_run_may_be_one_that_fails(tmp_path) -> None:
    assert outcomes_of(Path.touch, tmp_path / "a", folder=tmp_path) == {None}


async def only_reads(path):
    return Path(path).read_text()


def test_a_program_that_writes_nothing_gets_no_temporary_folder(tmp_path, monkeypatch) -> None:
    (tmp_path / "a").write_text("a")
    monkeypatch.setattr(overlay, "_scratch_folder", None)
    assert outcomes_of(only_reads, tmp_path / "a") == {"a"}
    assert outcomes_of(asyncio.sleep, 1, folder=tmp_path) == {None}


def test_only_old_overlays_of_dead_processes_are_removed(tmp_path) -> None:
    old, young, living = (f"happysim-{pid}-{'0' * 16}" for pid in (10**8, 10**9, os.getpid()))
    for name in old, young, living:
        (tmp_path / name / "inside").mkdir(parents=True)
        os.utime(tmp_path / name, None if name == young else (0, 0))
    overlay.remove_abandoned(str(tmp_path))
    assert {each.name for each in tmp_path.iterdir()} == {young, living}


def in_two_threads(work):
    other = threading.Thread(target=work, args=("b",))
    other.start()
    work("a")
    other.join()


def checks_then_creates(path):
    def create(name):
        if not path.exists():
            with path.open("a") as file:
                file.write(name)

    in_two_threads(create)
    return path.read_text()


def counts(path, locks):
    def add(name):
        with path.open("r+") as file:
            if locks:
                fcntl.flock(file, fcntl.LOCK_EX)
            count = int(file.read())
            file.seek(0)
            file.write(str(count + 1))

    path.write_text("0")
    in_two_threads(add)
    return path.read_text()


@pytest.mark.slow
def test_two_threads_may_both_find_a_file_missing(tmp_path) -> None:
    assert outcomes_of(checks_then_creates, tmp_path / "a") == {"a", "b", "ab", "ba"}


@pytest.mark.slow
def test_threads_race_on_files_unless_they_lock_them(tmp_path) -> None:
    assert outcomes_of(counts, tmp_path / "a", False) == {"1", "2"}
    assert outcomes_of(counts, tmp_path / "a", True) == {"2"}


def locks_twice(path):
    with path.open("w") as one, path.open("w") as other:
        fcntl.flock(one, fcntl.LOCK_EX)
        fcntl.flock(other, fcntl.LOCK_EX)


def test_a_lock_that_is_never_released_is_a_deadlock(tmp_path) -> None:
    assert "deadlock" in str(verdict_on(program("main", locks_twice, tmp_path / "a")))


def pipes():
    def send():
        with open(writing, "wb", 0) as file:  # noqa: PTH123
            file.write(b"a")
            file.write(b"b")

    reading, writing = os.pipe()
    threading.Thread(target=send).start()
    return tuple(iter(lambda: os.read(reading, 9), b""))


@pytest.mark.slow
def test_a_reader_of_a_pipe_waits_for_the_writer() -> None:
    assert outcomes_of(pipes) == {(b"ab",), (b"a", b"b")}


async def lists(folder, arrange):
    for name in "bac":
        Path(folder, name).touch()
    return "".join(arrange(each.name for each in folder.iterdir()))


def test_a_listing_has_no_promised_order(tmp_path) -> None:
    assert outcomes_of(lists, tmp_path, list) == {"abc", "cba"}
    assert outcomes_of(lists, tmp_path, sorted) == {"abc"}


async def ages(path):
    path.write_text("a")
    first = path.stat()
    await asyncio.sleep(3)
    age = time.time() - first.st_mtime
    path.with_suffix(".new").write_text("b")
    number = path.with_suffix(".new").stat().st_ino
    path.with_suffix(".new").replace(path)
    return age, path.stat().st_mtime - first.st_mtime, first.st_ino != number == path.stat().st_ino


def test_times_come_from_the_virtual_clock_and_an_inode_moves_with_its_file(tmp_path) -> None:
    assert outcomes_of(ages, tmp_path / "a") == {(3, 3, True)}


async def misuses(path, how):
    with path.open("w+b") as file:
        how(file)


@pytest.mark.parametrize(
    ("how", "message"),
    [
        (lambda file: mmap.mmap(file.fileno(), 0), "maps a file"),
        (lambda file: io.FileIO(file.name), "io.FileIO"),
        (lambda file: os.mkfifo(f"{file.name}.pipe"), "os.mkfifo"),
        (lambda file: os.dup2(file.fileno(), 200), "os.dup2"),
    ],
)
def test_what_the_disk_lacks_is_rejected(tmp_path, how, message) -> None:
    with pytest.raises(ProgramError, match=message):
        verdict_on(program("main", misuses, tmp_path / "a", how))
    assert not list(tmp_path.iterdir())


def test_with_crashes_only_the_declared_folder_and_temporary_files_are_written(tmp_path) -> None:
    crashes = Faults(crashes=1)
    assert_holds(verdict_on(program("main", uses_tempfile), faults=crashes))
    with pytest.raises(ProgramError, match="would not survive a crash"):
        verdict_on(program("main", misuses, tmp_path / "a", bool), faults=crashes)
