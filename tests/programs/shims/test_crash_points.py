"""A crash can come after each change of a file, and can undo the changes of unsynced names."""

import asyncio
import os
import sqlite3
from contextlib import closing
from pathlib import Path

import pytest

from happysim import (
    Crash,
    Faults,
    LoseUnsynced,
    Node,
    World,
    always,
    at,
    bfs,
    check,
    explore,
    no_deadlock,
    pct,
    program,
    randomly,
    simulated,
)
from happysim.search.verdict_run import run_of
from happysim.spec import gate
from happysim.trace.file.format import dumps
from happysim.trace.file.parser import loads
from happysim.trace.file.record import trace_of
from happysim.trace.replay import replay

pytestmark = pytest.mark.usefixtures("finer_steps")


def save(name, text, syncs_folder=False):
    with Path("vault/new").open("w") as file:
        file.write(text)
        file.flush()
        os.fsync(file.fileno())
    Path("vault/new").replace(f"vault/{name}")
    if syncs_folder:
        sync_folder("vault")


def load(name, default=""):
    path = Path("vault", name)
    return path.read_text() if path.exists() else default


async def saves_two_files():
    assert load("ann") == load("bob")
    await asyncio.sleep(1)
    save("ann", "1")
    save("bob", "1")
    await asyncio.sleep(1)


async def saves_one_file():
    assert load("both") in ("", "1 1")
    await asyncio.sleep(1)
    save("both", "1 1")
    await asyncio.sleep(1)


async def inserts(commits_each):
    with closing(sqlite3.connect("vault/bank.db")) as database:
        database.execute("create table if not exists entries (amount)")
        assert not database.execute("select total(amount) from entries").fetchone()[0]
        for amount in -1, 1:
            database.execute("insert into entries values (?)", [amount])
            if commits_each:
                database.commit()
        database.commit()


def alone(main, *arguments, others=(), **faults):
    bank = program("bank", main, *arguments, folder="vault")
    return World.of(bank, *others, faults=Faults(crashes=1, **faults))


def two_files():
    return alone(saves_two_files)


is_atomic = no_deadlock(two_files, name="is_atomic")


def verdict_on(main, *arguments, by=None, **options):
    return check(no_deadlock(lambda: alone(main, *arguments, **options)), by=by or bfs())


def test_a_crash_falls_between_two_writes_and_its_trace_replays(pytestconfig):
    verdict = check(is_atomic, by=bfs())
    assert verdict.broken
    text = dumps(trace_of(verdict))
    assert "after a change of vault/ann" in text
    assert replay(loads(text), pytestconfig.rootpath).as_recorded


@pytest.mark.slow
def test_random_runs_crash_there_too():
    assert check(is_atomic, by=pct(runs=200)).broken


async def keeps_saving(syncs_folder):
    assert load("marker") or not load("journal")
    with Path("vault/journal").open("a") as journal:
        journal.truncate(0)
        save("other", "1", syncs_folder=True)
        save("marker", "1", syncs_folder)
        journal.write("marked")
        journal.flush()
        os.fsync(journal.fileno())
    await asyncio.sleep(100)


@pytest.mark.slow
@pytest.mark.parametrize("syncs_folder", [False, True])
def test_a_simulation_undoes_a_rename(syncs_folder):
    by = simulated(runs=40, until=5, faults=[at(1, Crash("bank"), lasting=1)], workers=1)
    verdict = verdict_on(keeps_saving, syncs_folder, by=by, unsynced_loss=True)
    assert verdict.broken is not syncs_folder


async def keeps_saving_both(is_one_file):
    assert load("ann") == load("bob")
    for number in range(20):
        await asyncio.sleep(1)
        for name in ["both"] if is_one_file else ["ann", "bob"]:
            save(name, str(number))


def saving_both(is_one_file=False):
    return alone(keeps_saving_both, is_one_file)


stays_atomic = no_deadlock(saving_both, name="stays_atomic")
CRASHING = simulated(runs=48, until=12, faults=[randomly(Crash(), every=2, lasting=0.1)], workers=1)


@pytest.mark.slow
def test_a_simulation_crashes_between_two_writes_and_its_trace_replays(pytestconfig):
    verdict = check(stays_atomic, by=CRASHING)
    assert verdict.broken
    assert replay(loads(dumps(trace_of(verdict))), pytestconfig.rootpath).as_recorded
    assert not check(no_deadlock(saving_both, is_one_file=True), by=CRASHING).broken


async def counts(answers_first):
    class Server(asyncio.DatagramProtocol):
        def connection_made(self, transport):
            self.transport = transport

        def datagram_received(self, data, sender):
            number = str(int(load("count", "0")) + 1)
            if answers_first:
                self.transport.sendto(number.encode(), sender)
            save("count", number, syncs_folder=True)
            if not answers_first:
                self.transport.sendto(number.encode(), sender)

    loop = asyncio.get_running_loop()
    transport, _ = await loop.create_datagram_endpoint(Server, local_addr=("bank", 80))
    with closing(transport):
        await asyncio.Event().wait()


async def draws_numbers():
    numbers = []

    class Client(asyncio.DatagramProtocol):
        def datagram_received(self, data, sender):
            numbers.append(data)

    loop = asyncio.get_running_loop()
    transport, _ = await loop.create_datagram_endpoint(Client, remote_addr=("bank", 80))
    with closing(transport):
        for _ in range(15):
            transport.sendto(b"next")
            await asyncio.sleep(0.5)
    assert len(set(numbers)) == len(numbers)


@pytest.mark.slow
@pytest.mark.parametrize("answers_first", [False, True])
def test_a_simulated_crash_keeps_the_order_of_packets_and_syncs(answers_first):
    def tickets():
        bank = program("bank", counts, answers_first, folder="vault", daemon=True)
        faults = Faults(crashes=1, crashable=["bank"], unsynced_loss=True)
        return World.of(bank, program("client", draws_numbers), faults=faults)

    crashes = randomly(Crash("bank"), every=1, lasting=0.1)
    faults = [crashes, at(0, LoseUnsynced("bank"), lasting=10)]
    by = simulated(runs=24, until=10, faults=faults, workers=1)
    verdict = check(no_deadlock(tickets), by=by)
    assert verdict.broken is answers_first
    if answers_first:
        assert run_of(verdict).wrong


def sync_folder(path):
    folder = os.open(path, os.O_RDONLY)
    os.fsync(folder)
    os.close(folder)


async def moves(synced):
    if Path("vault/out").exists():
        return
    Path("vault/out").mkdir(parents=True)
    save("letter", "1", syncs_folder=True)
    Path("vault/letter").rename("vault/out/letter")
    for folder in synced:
        sync_folder(folder)


@pytest.mark.parametrize("synced", [("vault",), ("vault/out",), ("vault/out", "vault")])
def test_a_move_that_only_its_source_has_saved_makes_a_sample(synced):
    verdict = verdict_on(moves, synced, unsynced_loss=True)
    assert not verdict.broken
    assert ("sync the target first" in str(verdict)) is (synced == ("vault",))


async def renames_often(syncs_folder):
    """Needs the first of its changes, which a crash can undo only with all the later ones."""
    assert Path("vault/first").exists() or not load("journal")
    if load("journal"):
        return
    with Path("vault/journal").open("w") as journal:
        save("other", "1", syncs_folder=True)
        Path("vault/first").touch()
        for _ in range(2):
            save("other", "1", syncs_folder)
        journal.write("done")
        journal.flush()
        os.fsync(journal.fileno())
    await asyncio.sleep(1)


@pytest.mark.parametrize("syncs_folder", [False, True])
def test_more_unsynced_names_than_a_crash_undoes_make_a_sample(syncs_folder):
    prop = no_deadlock(lambda: alone(renames_often, syncs_folder, unsynced_loss=True))
    report = explore(prop.scenario, prop, by=bfs())
    assert gate.passes(report, prop)
    assert report[prop].holds is syncs_folder
    assert syncs_folder or any("sync their folder" in note for note in report[prop].notes)


def test_it_falls_there_beside_a_node_but_not_in_a_program_that_is_spared():
    class Idle(Node):
        pass

    assert verdict_on(saves_two_files, others=[Idle("idle")]).broken
    assert not verdict_on(saves_two_files, others=[Idle("idle")], crashable=["idle"]).broken


@pytest.mark.parametrize("unsynced_loss", [False, True])
def test_an_atomic_replacement_is_proved(unsynced_loss):
    assert verdict_on(saves_one_file, unsynced_loss=unsynced_loss).exhaustive


def test_a_crash_falls_between_two_commits_but_not_inside_one():
    assert verdict_on(inserts, True, unsynced_loss=True).broken
    assert verdict_on(inserts, False, unsynced_loss=True).holds


async def serves(order, syncs_folder):
    class Server(asyncio.DatagramProtocol):
        def connection_made(self, transport):
            self.transport = transport

        def datagram_received(self, data, sender):
            for step in order:
                if step == "save":
                    save("order", "pear", syncs_folder)
                else:
                    self.transport.sendto(b"ok", sender)

    loop = asyncio.get_running_loop()
    transport, _ = await loop.create_datagram_endpoint(Server, local_addr=("bank", 80))
    with closing(transport):
        await asyncio.Event().wait()


async def orders():
    answered = asyncio.Event()

    class Client(asyncio.DatagramProtocol):
        def datagram_received(self, data, sender):
            answered.set()

    loop = asyncio.get_running_loop()
    transport, _ = await loop.create_datagram_endpoint(Client, remote_addr=("bank", 80))
    with closing(transport):
        transport.sendto(b"pear")
        await asyncio.sleep(1)
    return answered.is_set()


@pytest.mark.parametrize(
    ("order", "syncs_folder", "unsynced_loss", "holds"),
    [
        (("save", "answer"), False, False, True),
        (("answer", "save"), False, False, False),
        (("save", "answer"), False, True, False),
        (("save", "answer"), True, True, True),
    ],
)
def test_what_was_answered_survives(order, syncs_folder, unsynced_loss, holds):
    def shop():
        bank = program("bank", serves, order, syncs_folder, folder="vault", daemon=True)
        faults = Faults(crashes=1, crashable=["bank"], unsynced_loss=unsynced_loss)
        return World.of(bank, program("client", orders), faults=faults)

    def is_saved(world):
        return not world["client"].result or world["bank"].files == {"order": b"pear"}

    verdict = check(always(shop)(is_saved), by=bfs())
    assert verdict.holds if holds else verdict.broken
