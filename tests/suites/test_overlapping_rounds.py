"""The suites for any implementation catch bugs that need two rounds of one server."""

from __future__ import annotations

from functools import partial
from typing import Any

import pytest

from happysim import (
    Faults,
    Host,
    Node,
    PaxosNode,
    check,
    durable,
    explore,
    message,
    on,
    ordered,
    suites,
)
from happysim.protocols.paxos import Propose
from happysim.suites import Suite
from properties.support.samples import divide_runs
from tests.support.tables import slow_case

SEEDS = [1, slow_case(2), slow_case(3)]


@message
class Call:
    method: str
    arguments: tuple[Any, ...]


def call(method: str, *arguments: Any) -> Call:
    return Call(method, arguments)


class Server(Node):
    has_bug: bool = False

    def on_start(self, host: Host) -> None:
        host.set_timer("round")

    @on.timer("round")
    def time_out(self, host: Host) -> None:
        host.set_timer("round")
        self.begin(host)

    @on(Call)
    def dispatch(self, host: Host, sender: str, asked: Call) -> None:
        getattr(self, asked.method)(host, sender, *asked.arguments)

    def begin(self, host: Host) -> None:
        raise NotImplementedError


class Voter(Server):
    """Elects a leader among three. Its bug is to count a vote of an earlier term."""

    term: int = durable(0)
    is_candidate: bool = False
    leads: bool = False

    def begin(self, host: Host) -> None:
        self.term, self.is_candidate, self.leads = self.term + 1, True, False
        host.sync()
        host.broadcast(call("ask", self.term))

    def ask(self, host: Host, sender: str, term: int) -> None:
        if term > self.term:
            self.term, self.is_candidate, self.leads = term, False, False
            host.sync()
            host.send(sender, call("grant", term))

    def grant(self, host: Host, sender: str, term: int) -> None:
        self.leads |= self.is_candidate and (term == self.term or self.has_bug)


class Paxos(Server):
    """Decides one value among three. Its bug is to use a ballot again after a restart."""

    takes_values_early: bool = True
    number: int = durable(0)
    promised: Any = durable((0, ""))
    accepted: Any = durable(((0, ""), ""))
    ballot: Any = None
    value: str = ""
    promises: frozenset[Any] = frozenset()
    votes: frozenset[Any] = frozenset()
    decided: str | None = None

    def on_start(self, host: Host) -> None:
        super().on_start(host)
        self.number = 0 if self.has_bug else self.number

    def to_all(self, host: Host, *what: Any) -> None:
        host.sync()
        host.broadcast(call(*what), [self.name, *host.peers])

    def begin(self, host: Host) -> None:
        self.number += 1
        self.ballot, self.promises = (self.number, self.name), frozenset()
        self.to_all(host, "prepare", self.ballot)

    def propose(self, host: Host, sender: str, value: str) -> None:
        if self.takes_values_early or len(self.promises) == 2:
            self.value = self.value or value
            self.offer(host)

    def prepare(self, host: Host, sender: str, ballot: Any) -> None:
        if ballot >= self.promised:
            self.promised = ballot
            host.sync()
            host.send(sender, call("promise", ballot, self.accepted))

    def promise(self, host: Host, sender: str, ballot: Any, accepted: Any) -> None:
        if ballot == self.ballot and len(self.promises) < 2 and sender not in dict(self.promises):
            self.promises |= {(sender, accepted)}
            self.offer(host)

    def offer(self, host: Host) -> None:
        if len(self.promises) == 2 and (
            value := max(dict(self.promises).values())[1] or self.value
        ):
            self.to_all(host, "accept", self.ballot, value)

    def accept(self, host: Host, sender: str, ballot: Any, value: str) -> None:
        if ballot >= self.promised:
            self.promised, self.accepted = ballot, (ballot, value)
            self.to_all(host, "learn", self.accepted)

    def learn(self, host: Host, sender: str, accepted: Any) -> None:
        if self.decided is None:
            self.votes |= {(sender, accepted)}
            if sum(each == accepted for _, each in self.votes) == 2:
                self.decided, self.votes = accepted[1], frozenset()


def consensus(has_bug: bool, **options: Any) -> Suite:
    factory = partial(Paxos, has_bug=has_bug)
    return suites.consensus(factory, request=partial(call, "propose"), decided="decided", **options)


@pytest.mark.parametrize("has_bug", [True, slow_case(False)])
def test_a_vote_of_an_earlier_term_is_found_without_luck(has_bug: bool) -> None:
    suite = suites.leader_election(partial(Voter, has_bug=has_bug), leads="leads", term="term")
    verdict = check(suite["single_leader_per_term[3_nodes_first_elections]"])
    assert verdict.broken == has_bug


@pytest.mark.parametrize("seed", SEEDS)
def test_a_restarted_proposer_must_not_reuse_its_ballot(seed: int) -> None:
    verdict = check(consensus(True, seed=seed)["agreement[3_nodes_interrupted]"])
    assert verdict.broken
    assert verdict.of.name == "agreement[3_nodes_interrupted]"


@pytest.mark.slow
@pytest.mark.parametrize("seed", [1, 2, 3])
def test_neither_must_a_log_that_takes_commands_only_as_the_leader(seed: int) -> None:
    suite = suites.replicated_log(
        partial(Paxos, has_bug=True, takes_values_early=False),
        request=partial(call, "propose"),
        committed=lambda node: [node.decided] if node.decided else [],
        seed=seed,
    )
    verdict = check(suite["logs_agree[3_nodes_interrupted]"])
    assert verdict.broken
    assert verdict.of.name == "logs_agree[3_nodes_interrupted]"


@pytest.mark.slow
@pytest.mark.parametrize(
    "options",
    [{}, {"network": ordered()}, {"faults": Faults()}, {"faults": Faults(crashes=1, restarts=0)}],
)
def test_interrupted_rounds_pass_a_correct_proposer(options: dict[str, Any]) -> None:
    suite = divide_runs(consensus(False, **options), 25)
    assert check(suite["agreement[3_nodes_interrupted]"]).unknown


class AcceptsWithoutPromise(Paxos):
    def accept(self, host: Host, sender: str, ballot: Any, value: str) -> None:
        if ballot >= self.promised:
            self.accepted = ballot, value
            self.to_all(host, "learn", self.accepted)


@pytest.mark.parametrize("seed", SEEDS)
def test_an_acceptor_must_raise_its_promise_when_it_accepts(seed: int) -> None:
    given: Any = {"request": partial(call, "propose"), "decided": "decided", "seed": seed}
    prop = suites.consensus(AcceptsWithoutPromise, **given)["agreement[3_nodes]"]
    report = explore(prop.scenario, prop)
    assert report[prop].broken
    assert report.runs < 100


@pytest.mark.slow
@pytest.mark.parametrize("options", [{}, {"network": ordered()}, {"nodes": 5}])
def test_bare_quorums_pass_a_correct_acceptor_and_guided_runs_follow(options: Any) -> None:
    size = options.get("nodes", 3)
    majority = Paxos if size == 3 else partial(PaxosNode, roll_call=None)
    request, decided = (partial(call, "propose"), "decided") if size == 3 else (Propose, "chosen")
    suite = suites.consensus(majority, request=request, decided=decided, **options)
    assert " guided runs" in check(divide_runs(suite, 100)[f"agreement[{size}_nodes]"]).reason
