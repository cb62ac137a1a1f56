"""The modes and the hard links of files survive a crash, once they are synced."""

import asyncio
import os
import stat
from pathlib import Path

import pytest

from happysim import Crash, Faults, World, at, bfs, check, no_deadlock, program, simulated

pytestmark = pytest.mark.usefixtures("finer_steps")

_CRASH = at(1, Crash("app"), lasting=1)
POLICIES = pytest.mark.parametrize(
    "by", [bfs(), simulated(runs=10, until=5, faults=[_CRASH], workers=1)], ids=["search", "timed"]
)


def sync(path):
    descriptor = os.open(path, os.O_RDONLY)
    os.fsync(descriptor)
    os.close(descriptor)


def mode_of(path):
    return stat.S_IMODE(Path(path).stat().st_mode)


def verdict_on(main, *arguments, by, folder="vault"):
    def scenario():
        app = program("app", main, *arguments, folder=folder)
        return World.of(app, faults=Faults(crashes=1, unsynced_loss=True))

    return check(no_deadlock(scenario), by=by)


async def keeps_a_key():
    if not Path("vault/keys/key").exists():
        Path("vault/keys").mkdir(0o700, exist_ok=True)
        sync("vault")
        os.close(os.open("vault/keys/key", os.O_CREAT | os.O_WRONLY, 0o600))
        sync("vault/keys")
    assert mode_of("vault/keys") == 0o700
    assert mode_of("vault/keys/key") == 0o600
    await asyncio.sleep(2)


@POLICIES
def test_the_mode_of_a_new_file_or_folder_survives(by):
    assert not verdict_on(keeps_a_key, by=by).broken


async def installs(syncs_mode):
    if not Path("vault/tool").exists():
        with Path("vault/new").open("w") as file:
            os.fsync(file.fileno())
            os.fchmod(file.fileno(), 0o500)
            if syncs_mode:
                os.fsync(file.fileno())
        Path("vault/new").replace("vault/tool")
        sync("vault")
    assert mode_of("vault/tool") == 0o500
    await asyncio.sleep(2)


async def installs_again(syncs_mode):
    Path("vault/new").unlink(missing_ok=True)
    sync("vault")
    await installs(syncs_mode)


def test_a_synced_change_of_mode_survives():
    assert verdict_on(installs_again, True, by=bfs()).holds


def test_a_crash_may_lose_an_unsynced_change_of_mode():
    verdict = verdict_on(installs_again, False, by=bfs())
    assert "vault/tool has mode" in str(verdict.schedule)


async def appends_through_a_link():
    log = Path("vault/log")
    current = Path("vault/current")
    if not current.exists():
        log.touch()
        current.hardlink_to(log)
    assert current.samefile(log)
    assert log.stat().st_nlink == 2
    with current.open("a") as file:
        file.write("entry")
    assert log.read_text() == current.read_text()
    await asyncio.sleep(2)


@POLICIES
def test_two_names_stay_one_file_whatever_writes_are_lost(by):
    assert not verdict_on(appends_through_a_link, by=by).broken


async def reads_real_files(folder):
    assert Path(folder, "one").samefile(Path(folder, "two"))
    assert mode_of(Path(folder, "one")) == 0o640
    assert mode_of(Path(folder, "private")) == 0o700
    await asyncio.sleep(2)


def test_a_run_begins_with_the_modes_and_links_of_the_real_folder(tmp_path):
    (tmp_path / "one").touch()
    (tmp_path / "one").chmod(0o640)
    (tmp_path / "two").hardlink_to(tmp_path / "one")
    (tmp_path / "private").mkdir(0o700)
    folder = str(tmp_path)
    assert verdict_on(reads_real_files, folder, by=bfs(), folder=folder).holds
