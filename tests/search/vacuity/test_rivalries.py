"""A bound has the contest of an invariant only if one run inside it shows two competing nodes."""

from __future__ import annotations

from typing import Any

import pytest

from happysim import Node, World, action, message, on, remote
from happysim.invariants import agreement, logs_agree, mutual_exclusion
from happysim.search.checked_search import CheckedSearch
from happysim.search.state_sets.bound_evidence import BoundEvidence
from happysim.search.state_sets.local_graph import LocalGraph
from happysim.search.state_sets.sizes import Quantity
from happysim.search.vacuity.reached import Reached
from happysim.search.vacuity.witnesses import companion_of
from happysim.spec.scenario import Bounds
from happysim.spec.witness import WITNESSES


@message
class Propose:
    term: int
    value: str


@message
class Accepted:
    value: str


class Registry(Node):
    """Hands out terms, and accepts the first value for good."""

    term: int = 0
    value: str | None = None

    @remote
    def next_term(self, host):
        self.term += 1
        return self.term

    @on(Propose)
    def accept(self, host, sender, proposal):
        self.value = self.value or proposal.value
        host.send("learner", Accepted(self.value))


class Proposer(Node):
    """Only one has a turn in each term, but even that one has a choice of values."""

    leads: bool = False

    @action()
    async def campaign(self, host):
        term = await host.call("registry", Registry.next_term())
        self.leads = True
        await host.sleep(1)
        self.leads = False
        host.send("registry", Propose(term, host.choose("xy")))


class Learner(Node):
    value: str | None = None

    @on(Accepted)
    def learn(self, host, sender, accepted):
        self.value = accepted.value


class Lock(Node):
    term: int = 0
    is_free: bool = True

    @remote
    def acquire(self, host):
        was_free = self.is_free
        self.term += was_free
        self.is_free = False
        return was_free

    @remote
    def release(self, host):
        self.is_free = True


class Holder(Node):
    holds: bool = False

    @action()
    async def work(self, host):
        if await host.call("lock", Lock.acquire()):
            self.holds = True
            await host.sleep(1)
            self.holds = False
            await host.call("lock", Lock.release())


def proposers(names: str = "ab") -> World:
    return World.of(Registry("registry"), Learner("learner"), *map(Proposer, names))


def holders() -> World:
    return World.of(Lock("lock"), Holder("a"), Holder("b"))


def lacks_within(prop: Any, kind: type[Node], term: int) -> list[str]:
    companions = [companion_of(prop, witness) for witness in WITNESSES.of(prop.function)]
    search = CheckedSearch(prop.scenario, [prop, *companions], Bounds())
    graph = LocalGraph(search, list(search.starts.values()))
    evidence = BoundEvidence(search, graph, Reached([prop]))
    evidence.update()
    limits = {Quantity(kind, ("term",), False): term}
    evidence.sample_within(limits, [prop])
    return [lack.text for lack in evidence.lacks(prop, limits)]


def log_of(learner: Any) -> list[str]:
    return [learner.value] if learner.value else []


@pytest.mark.parametrize("is_log", [False, True])
def test_different_values_in_different_runs_are_not_a_contest(is_log: bool) -> None:
    prop = agreement(proposers, decided="value", of=Learner)
    if is_log:
        prop = logs_agree(proposers, committed=log_of, of=Learner)
    lack = "no run has a second node that sends to Registry.accept"
    assert lack in lacks_within(prop, Registry, term=1)
    assert lacks_within(prop, Registry, term=2) == []


def test_a_design_without_a_contest_lacks_none() -> None:
    prop = agreement(proposers, decided="value", of=Learner, names="a")
    assert lacks_within(prop, Registry, term=1) == []


def test_different_holders_in_different_runs_are_not_a_contest() -> None:
    prop = mutual_exclusion(holders, holds="holds", of=Holder)
    assert "no second node ever held the lock in one run" in lacks_within(prop, Lock, term=1)
    assert lacks_within(prop, Lock, term=2) == []
