"""A run of a check ends once a client retries without end, and the verdict says so."""

from __future__ import annotations

from itertools import count

import pytest

from happysim import (
    Node,
    Script,
    World,
    always,
    call,
    check,
    eventually,
    message,
    on,
    quiescent,
    simulate,
    simulated,
    sleep,
)
from happysim.sim import single_run


@message
class Ask:
    number: int = 0


class Rejects(Node):
    asked: int = 0

    @on(Ask)
    def ask(self, host, sender, request):
        self.asked += 1
        host.respond(self.result())

    def result(self):
        return f"ask n{self.asked % 3}"


class Counts(Rejects):
    def result(self):
        return self.asked


class IsSilent(Rejects):
    @on(Ask)
    def ask(self, host, sender, request):
        self.asked += 1


def client(pauses=False, repeats=True):
    for number in count():
        yield call("server", Ask(0 if repeats else number), timeout=0.05)
        if pauses:
            yield sleep(0.001)


def cluster(kind=Rejects, *arguments):
    return World.of(kind("server"), Script("c", client, *arguments))


@pytest.fixture(autouse=True)
def _low_limit(monkeypatch):
    monkeypatch.setattr(single_run, "_RETRIES_MAX", 20)


@pytest.mark.parametrize("kind", [Rejects, IsSilent])
@pytest.mark.parametrize("until", [0.01, 5])
def test_a_run_that_is_cut_accuses_nobody_and_is_a_doubt(kind, until):
    goal = eventually(cluster(kind))(lambda world: world["server"].asked > 50)
    verdict = check(goal, by=simulated(until=until, calm=5, workers=1))
    assert verdict.unknown
    (doubt,) = verdict.doubts
    assert "1 of 1 runs were cut short" in doubt
    assert "c had retried 20 times without a pause" in doubt
    assert doubt.answer == "let the client sleep before it retries"


def test_a_run_that_is_cut_is_not_quiescent():
    never = quiescent(cluster())(lambda world: False)
    assert check(never, by=simulated(until=5, workers=1)).unknown


@pytest.mark.parametrize("arguments", [(Counts,), (Rejects, True), (Rejects, False, False)])
def test_new_results_pauses_and_new_requests_are_not_retries(arguments):
    few = always(cluster(*arguments))(lambda world: world["server"].asked < 50)
    assert check(few, by=simulated(until=5, workers=1)).broken


@pytest.mark.slow
def test_simulate_runs_to_its_end():
    assert simulate(cluster(), until=2).world["server"].asked > 50
