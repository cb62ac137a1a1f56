"""Files below the folder of a program lie on a disk that crashes."""

from __future__ import annotations

import asyncio
import os
import shutil
import tempfile
import weakref
from contextlib import suppress
from pathlib import Path

import pytest

from happysim import Faults, Node, World, check, program, quiescent, run_programs
from happysim.errors import DeterminismError, HandlerRaised
from tests.support.programs import assert_holds, verdict_on
from tests.support.tables import slow_case


async def saves(folder, syncs):
    kept, new = Path(folder, "kept"), Path(folder, "new")
    assert kept.read_text() in ("old", "new")
    with new.open("w") as file:
        file.write("new")
        await asyncio.sleep(1)
        file.flush()
        if syncs:
            await asyncio.to_thread(os.fsync, file.fileno())
    new.replace(kept)
    await asyncio.sleep(1)


@pytest.mark.slow
def test_a_file_that_is_renamed_before_it_is_synced_may_be_empty(tmp_path) -> None:
    (tmp_path / "kept").write_text("old")

    def saving(syncs, **faults):
        store = program("store", saves, tmp_path, syncs, folder=tmp_path)
        return verdict_on(store, faults=Faults(crashes=1, **faults))

    assert_holds(saving(False))
    assert "kept loses 1 write" in str(saving(False, unsynced_loss=True).schedule)
    assert_holds(saving(True, unsynced_loss=True))
    assert "No space left" in str(saving(True, fills=1))
    assert {each.name: each.read_text() for each in tmp_path.iterdir()} == {"kept": "old"}


async def logs():
    if not Path("data/log").exists():
        with Path("data/log").open("ab", buffering=0) as file:
            file.write(b"aa")
            os.fsync(file)
            file.write(b"bb")
            await asyncio.sleep(1)


@pytest.mark.parametrize(
    ("faults", "more"),
    [
        slow_case({}, set()),
        ({"unsynced_loss": True}, {b"aa"}),
        ({"tears": 1}, {b"aa", b"aab"}),
        slow_case({"lies": 1}, {b""}),
        slow_case({"rots": 1}, {b"aacb"}),
    ],
)
def test_what_a_crash_leaves_of_a_file(faults, more) -> None:
    left = set()

    @quiescent(
        lambda: World.of(program("log", logs, folder="data"), faults=Faults(crashes=1, **faults))
    )
    def noted(world):
        left.add(world["log"].files["log"])
        return True

    assert_holds(check(noted))
    assert left == {b"aabb", *more}


async def tidies(folder):
    inner = Path(folder, "a", "b")
    inner.mkdir(parents=True)
    with tempfile.NamedTemporaryFile("w", dir=inner, delete=False) as file:
        file.write("one")
    Path(file.name).rename(inner / "one")
    shutil.copyfile(inner / "one", folder / "two")
    found = sorted(str(each.relative_to(folder)) for each in folder.rglob("*"))
    shutil.rmtree(inner.parent)
    with pytest.raises(FileNotFoundError) as missing:
        (inner / "one").read_text()
    return found, [each.stat().st_size for each in folder.iterdir()], str(missing.value)


def test_files_do_what_real_ones_do(tmp_path) -> None:
    tidying = program("main", tidies, tmp_path, folder=tmp_path)
    assert_holds(verdict_on(tidying))
    assert run_programs(tidying)["main"] == asyncio.run(tidies(tmp_path))


class Writer(Node):
    path: str = ""
    mode: str = "w"

    def on_start(self, host):
        open(self.path, self.mode).close()  # noqa: PTH123


def test_the_shims_of_programs_do_not_affect_a_handler(tmp_path) -> None:
    program("log", logs, folder="data")
    with pytest.raises(DeterminismError, match="calls open"):
        World.of(Writer("writer", str(tmp_path / "made")))
    with pytest.raises(HandlerRaised, match="in on_start"):
        World.of(Writer("reader", str(tmp_path / "made"), "r"))


def test_a_failed_file_call_does_not_delay_the_finalizers_of_its_callers() -> None:
    class Held:
        pass

    def look(held: Held) -> None:
        Path("no such file").stat()

    def main() -> bool:
        reference = weakref.ref(held := Held())
        with suppress(OSError):
            look(held)
        del held
        return reference() is None

    assert run_programs(program("ann", main))["ann"]
