"""Without a sync, a crash keeps no order between two folders, or between two sectors of a file."""

import asyncio
import os
from pathlib import Path

import pytest

from happysim import Crash, Faults, World, at, bfs, check, explore, no_deadlock, program, simulated
from happysim.trace.file.format import dumps
from happysim.trace.file.parser import loads
from happysim.trace.file.record import trace_of
from happysim.trace.replay import replay

pytestmark = pytest.mark.usefixtures("finer_steps")


def sync(path):
    descriptor = os.open(path, os.O_RDONLY)
    os.fsync(descriptor)
    os.close(descriptor)


def put(path, data=b""):
    Path(path).write_bytes(data)
    sync(path)


def alone(main, *arguments, unsynced_loss=True, tears=0):
    faults = Faults(crashes=1, unsynced_loss=unsynced_loss, tears=tears)
    return World.of(program("store", main, *arguments, folder="vault"), faults=faults)


def verdict_on(main, *arguments, **faults):
    return check(no_deadlock(lambda: alone(main, *arguments, **faults)), by=bfs())


async def publishes(synced):
    if Path("vault/manifest").exists():
        assert Path("vault/segments/1").exists()
        return
    Path("vault/segments").mkdir(exist_ok=True)
    sync("vault")
    put("vault/segments/1")
    sync(synced)
    put("vault/manifest")


def test_a_sync_saves_only_the_names_in_its_folder():
    assert verdict_on(publishes, "vault").broken
    assert verdict_on(publishes, "vault/segments").exhaustive


async def moves(source, target):
    if not Path("vault/ready").exists():
        for folder in "vault/in", "vault/out":
            Path(folder).mkdir(exist_ok=True)
        sync("vault")
        put(source)
        sync("vault/in")
        put("vault/ready")
        sync("vault")
        Path(source).rename(target)
        put("vault/in/later")
        put("vault/out/later")
    assert Path(source).exists() != Path(target).exists()


def test_a_rename_between_two_folders_is_atomic():
    assert verdict_on(moves, "vault/in/job", "vault/out/job").exhaustive


async def publishes_a_folder(syncs_it):
    if Path("vault/final").exists():
        assert Path("vault/final/part").exists()
        return
    Path("vault/draft").mkdir(exist_ok=True)
    put("vault/draft/part")
    if syncs_it:
        sync("vault/draft")
    Path("vault/draft").rename("vault/final")


def test_a_renamed_folder_has_the_names_that_were_synced_in_it():
    assert verdict_on(publishes_a_folder, False).broken
    assert verdict_on(publishes_a_folder, True).exhaustive


async def commits(offset, data=b"data", size=8192, syncs=False):
    if not Path("vault/pages").exists():
        put("vault/pages", bytes(size))
    with Path("vault/pages").open("r+b", buffering=0) as file:
        if file.read(1) == b"C":
            assert os.pread(file.fileno(), len(data), offset) == data
            return
        os.pwrite(file.fileno(), data, offset)
        if syncs:
            os.fsync(file.fileno())
        os.pwrite(file.fileno(), b"C", 0)


def without_a_barrier():
    return alone(commits, 4096)


header_implies_data = no_deadlock(without_a_barrier, name="header_implies_data")


def test_a_header_survives_without_its_data_and_the_trace_replays(pytestconfig):
    verdict = check(header_implies_data, by=bfs())
    assert verdict.broken
    text = dumps(trace_of(verdict))
    assert "vault/pages loses only write 1 of 2" in text
    assert replay(loads(text), pytestconfig.rootpath).as_recorded


@pytest.mark.parametrize("size", [0, 4096])
def test_a_header_survives_without_data_that_made_the_file_longer(size):
    assert verdict_on(commits, 4096, b"data", size).broken


def test_a_sync_or_one_sector_or_the_option_keeps_two_writes_in_order():
    assert verdict_on(commits, 4096, b"data", 8192, True, tears=1).exhaustive
    assert verdict_on(commits, 100, tears=1).exhaustive
    assert verdict_on(commits, 4096, unsynced_loss="in order").exhaustive


def test_a_torn_write_keeps_only_the_sector_that_it_shares_with_a_later_one():
    assert verdict_on(commits, 100, b"data" * 200).exhaustive
    assert verdict_on(commits, 100, b"data" * 200, tears=1).broken


async def fills_pages(count, flags):
    path = Path("vault/pages")
    pages = b"x" * 512 * count
    if path.exists():
        assert not flags or pages.startswith(path.read_bytes())
        return
    put(path, b"" if flags else bytes(len(pages)))
    descriptor = os.open(path, os.O_WRONLY | flags)
    for _ in range(count):
        os.write(descriptor, pages[:512])
    os.close(descriptor)


def test_appends_stay_in_order():
    assert verdict_on(fills_pages, 8, os.O_APPEND).exhaustive


def test_too_many_unordered_writes_make_a_sample():
    assert verdict_on(fills_pages, 4, 0).exhaustive
    verdict = verdict_on(fills_pages, 6, 0)
    assert not verdict.broken
    assert not verdict.holds
    assert any("sync it more often" in note for note in verdict.notes)


async def commits_and_waits(syncs):
    await commits(4096, syncs=syncs)
    await asyncio.sleep(100)


@pytest.mark.parametrize("syncs", [False, True])
def test_a_simulation_reorders_writes_too(syncs):
    by = simulated(runs=40, until=5, faults=[at(1, Crash("store"), lasting=1)], workers=1)
    verdict = check(no_deadlock(lambda: alone(commits_and_waits, syncs)), by=by)
    assert verdict.broken is not syncs


async def appends():
    with Path("vault/log").open("ab", buffering=0) as file:
        file.write(b"record")
        os.fsync(file.fileno())


def test_a_tear_that_only_the_second_search_meets_is_not_assumed_away():
    prop = no_deadlock(lambda: alone(appends, tears=1))
    report = explore(prop.scenario, prop, by=bfs())
    assert not any("none was injected" in note for note in report.notes)


def spools():
    if not Path("vault/ready").exists():
        put("vault/job", b"j")
        put("vault/ready")
    if Path("vault/job").exists():
        put("vault/done", b"j")
        Path("vault/job").unlink()


def test_the_fingerprint_of_files_does_not_depend_on_the_files_at_the_restart():
    report = explore(lambda: alone(spools, unsynced_loss=False), by=bfs())
    assert not any("fingerprint misses" in note for note in report.notes)
