"""A program that can never terminate is a violation, like a deadlock."""

import asyncio

import pytest

from happysim import Faults, World, bfs, check, no_deadlock, program
from happysim.programs.schedulers.search import nontermination
from happysim.trace.file.record import trace_of
from happysim.trace.replay import replay
from tests.support.tables import slow_case


async def polls(is_racy):
    flags = {"is_ready": False}

    async def write(value, seconds):
        await asyncio.sleep(seconds)
        flags["is_ready"] = value

    await asyncio.gather(write(False, 1), write(True, 1 if is_racy else 2))
    while not flags["is_ready"]:
        await asyncio.sleep(1)
        await asyncio.sleep(2)


def poller(is_racy=True, daemon=False, cancels=0):
    return World.of(program("p", polls, is_racy, daemon=daemon, cancels=cancels))


ends = no_deadlock(poller, name="ends")


@pytest.mark.parametrize("by", [bfs(), slow_case(None)])
def test_its_run_ends_after_the_race_and_replays(by, pytestconfig):
    verdict = check(ends, by=by)
    assert verdict.broken
    assert verdict.reason.startswith("livelock: program p keeps running, but can never terminate")
    replayed = replay(trace_of(verdict), pytestconfig.rootpath)
    assert replayed.as_recorded
    assert replayed.run.wrong == verdict.reason


@pytest.mark.parametrize("arguments", [{"is_racy": False}, {"daemon": True}])
def test_a_poll_that_can_end_passes_and_so_does_a_daemon(arguments):
    assert check(no_deadlock(poller, **arguments), by=bfs()).holds


def test_its_run_needs_no_fault():
    programs = program("p", polls, True), program("q", polls, False)

    def two():
        return World.of(*programs, faults=Faults(crashes=1, crashable=["p"]))

    verdict = check(no_deadlock(two), by=bfs())
    assert "program p" in verdict.reason
    assert not any("crash" in str(choice) for choice in verdict.schedule)


def test_it_is_a_doubt_if_too_many_states_follow(monkeypatch):
    monkeypatch.setattr(nontermination, "_STATES_MAX", 0)
    (doubt,) = check(no_deadlock(poller), by=bfs()).doubts
    assert "daemon=True" in doubt.answer
