"""`committed_on_quorum` fails before `logs_agree`, and accuses no correct log."""

from __future__ import annotations

import asyncio

import pytest

from happysim import (
    Faults,
    HappysimError,
    Node,
    World,
    action,
    bfs,
    check,
    durable,
    guided,
    message,
    on,
    program,
    replay,
    shrink,
    suites,
    swarm,
    uniform,
)
from happysim.invariants import committed_on_quorum, logs_agree
from happysim.proofs import state_sets
from happysim.sans_io import connect
from properties.raft import membership, snapshots

ELECTION = ("act a campaign", "deliver a -> c Ask(term=1)", "deliver c -> a Vote(log=())")


@message
class Ask:
    term: int


@message
class Vote:
    log: tuple[str, ...]


@message
class Append:
    term: int
    log: tuple[str, ...]


@message
class Ack: ...


class Server(Node):
    """A log of one entry. `a` may lead term 1, and `b` term 2."""

    acks_needed: int = 1
    terms: int = 1
    term: int = durable(0)
    log: tuple[str, ...] = durable(())
    proposed: tuple[str, ...] = ()
    committed: tuple[str, ...] = ()

    @property
    def own_term(self):
        return "abcde".index(self.name) + 1

    @action(when=lambda self: self.term < self.own_term <= self.terms)
    def campaign(self, host):
        self.term = self.own_term
        host.send("c", Ask(self.term))

    @on(Ask)
    def vote(self, host, sender, ask):
        if ask.term > self.term:
            self.term = ask.term
            host.reply(Vote(self.log))

    @on(Vote)
    def lead(self, host, sender, vote):
        if self.term == self.own_term and not self.proposed:
            self.log = self.proposed = self.log or vote.log or (self.name,)
            host.send("c", Append(self.term, self.log))
            if not self.acks_needed:
                self.committed = self.log

    @on(Append)
    def append(self, host, sender, append):
        if append.term >= self.term:
            host.reply(Ack())
            self.log = append.log

    @on(Ack)
    def commit(self, host, sender, ack):
        self.committed = self.proposed


class Diskless(Server):
    log: tuple[str, ...] = ()


class Truncating(Server):
    def on_start(self, host):
        self.log = self.committed


class Compacting(Server):
    snapshot: int | None = None

    @action(when=lambda self: bool(self.log))
    def compact(self, host):
        self.log = ()
        self.snapshot = 0


def cluster(kind=Server, names="abc", faults=None, **fields):
    return World.of(*(kind(name, **fields) for name in names), faults=faults or Faults())


def on_quorum(**arguments):
    return committed_on_quorum(cluster, **{"committed": "committed", "log": "log", **arguments})


def by_index(node):
    return dict(enumerate(node.log))


@pytest.mark.parametrize("by", [bfs(), state_sets()])
def test_a_node_whose_recovery_discards_a_durable_entry_is_not_wiped(by):
    assert check(on_quorum(kind=Truncating, faults=Faults(crashes=1)), by=by).broken


def test_it_fails_one_election_before_logs_agree():
    def agree(terms):
        return logs_agree(cluster, committed="committed", acks_needed=0, terms=terms)

    assert check(agree(terms=1), by=bfs()).holds
    assert check(agree(terms=2), by=bfs()).broken
    assert check(on_quorum(acks_needed=0, terms=1), by=bfs()).reason == (
        "a committed 'a' at index 0, but it is not on a quorum: b lacks it, c lacks it"
    )


@pytest.mark.parametrize(
    "by", [bfs(reduce=True), state_sets(), guided(runs=20, workers=1), uniform(runs=20, workers=1)]
)
def test_each_strategy_distinguishes_the_bug_from_the_fix(by):
    assert not check(on_quorum(terms=2), by=by).broken
    assert check(on_quorum(acks_needed=0), by=by).broken


@pytest.mark.parametrize("by", [bfs(), state_sets()])
@pytest.mark.parametrize(
    ("kind", "faults"),
    [
        (Server, Faults(crashes=2)),
        (Server, Faults(crashes=1, wipes=1)),
        (Server, Faults(crashes=1, restores=1)),
        (Diskless, Faults(crashes=1, partial_sends=1)),
    ],
)
def test_a_node_that_is_down_or_was_wiped_counts(kind, faults, by):
    assert check(on_quorum(kind=kind, faults=faults), by=by).holds


@pytest.mark.slow
def test_a_simulated_node_counts_for_an_entry_that_it_lost_inside_a_handler():
    prop = on_quorum(kind=Diskless, faults=Faults(crashes=2, partial_sends=2))
    assert not check(prop, by=swarm(runs=200, workers=1)).broken


@pytest.mark.parametrize("kind", [Server, Diskless])
@pytest.mark.parametrize(
    ("before", "during", "lack"),
    [
        ([], ["crash b"], "b went down without it"),
        (["crash b"], [], "b went down without it"),
        ([], ["crash b", "restart b"], "b lacks it"),
    ],
)
def test_a_crashed_node_does_not_count_for_an_entry_that_it_never_had(kind, before, during, lack):
    def scenario():
        return cluster(kind, faults=Faults(crashes=1), acks_needed=0).after(*before)

    prop = committed_on_quorum(scenario, committed="committed", log="log")
    assert lack in check(prop, by=replay([*during, *ELECTION])).reason


def test_shrinking_drops_a_crash_that_only_changes_the_message():
    def scenario():
        return cluster(Server, faults=Faults(crashes=1), acks_needed=0)

    prop = committed_on_quorum(scenario, committed="committed", log="log")
    found = check(prop, by=replay(["crash b", *ELECTION]))
    assert "b went down without it" in found.reason
    assert "b lacks it" in shrink(found).reason


def test_a_node_that_is_down_from_the_start_counts_for_earlier_entries():
    def scenario():
        world = cluster(Diskless, faults=Faults(crashes=1, restarts=0))
        return world.after(*ELECTION, "deliver a -> c Append(term=1, log=('a',))", "crash c")

    assert check(committed_on_quorum(scenario, committed="committed", log="log"), by=bfs()).holds


def test_entries_may_be_mutable():
    def entries(log):
        return [{"command": command} for command in log]

    prop = on_quorum(committed=lambda n: entries(n.committed), log=lambda n: entries(n.log))
    assert check(prop, by=bfs()).holds


class Forgetful(Node):
    log: tuple[str, ...] = durable(())
    committed: tuple[str, ...] = ()
    starts: int = durable(0)

    def on_start(self, host):
        self.starts += 1

    @action(when=lambda self: self.starts == 1)
    def write(self, host):
        self.log = self.committed = ("x",)

    @action(when=lambda self: self.starts == 2)
    def truncate(self, host):
        self.log = ()


def test_a_restart_with_a_whole_log_excuses_nothing():
    assert check(on_quorum(kind=Forgetful, names="a", faults=Faults(crashes=1)), by=bfs()).broken


def test_a_compacted_entry_counts_and_a_deleted_one_does_not():
    assert check(on_quorum(kind=Compacting, log=by_index, compacted="snapshot"), by=bfs()).holds
    assert check(on_quorum(kind=Compacting), by=bfs()).broken


@pytest.mark.parametrize(
    ("arguments", "holds"),
    [
        ({}, False),
        ({"quorum": 2}, True),
        ({"quorum": 3}, False),
        ({"quorum": lambda names: names >= {"a", "c"}}, True),
        ({"quorum": lambda names: "b" in names}, False),
        ({"voters": lambda node: ["a", "b", "c"]}, True),
        ({"voters": lambda node: ["a", "b", "d"]}, False),
        ({"voters": lambda node: list("abcd" if node.committed else "abc")}, True),
    ],
)
def test_whether_two_of_four_are_a_quorum(arguments, holds):
    assert check(on_quorum(names="abcd", **arguments), by=bfs()).holds == holds


@pytest.mark.parametrize("arguments", [{"terms": 0}, {"quorum": 4}])
def test_a_pass_that_has_checked_no_entry_is_vacuous(arguments):
    notes = check(on_quorum(**arguments), by=bfs()).notes
    assert any("nothing was ever committed" in note for note in notes)


@pytest.mark.parametrize(
    ("arguments", "text"),
    [
        ({"quorum": 0}, "quorum=0; give"),
        ({"quorum": "most"}, "quorum='most'; give"),
        ({"quorum": len}, "quorum= gave 3"),
        ({"log": None}, "needs log="),
        ({"log": "term"}, "log= gave 0 for a"),
        ({"log": by_index}, "give compacted="),
        ({"compacted": "log"}, "compacted= gave"),
        ({"compacted": "snapshoot"}, "no node that it covers has this field"),
        ({"voters": "term"}, "voters= gave 0 for a"),
    ],
)
def test_a_wrong_argument_is_explained(arguments, text):
    with pytest.raises(HappysimError, match=text):
        check(on_quorum(**arguments), by=bfs())


@pytest.mark.slow
@pytest.mark.parametrize(
    "scenario",
    [
        membership.one_joins,
        membership.two_changes,
        membership.a_joint_change_and_snapshots,
        membership.a_newcomer_and_snapshots,
        snapshots.left_behind,
    ],
)
def test_the_shipped_raft_keeps_it(scenario):
    assert not check(committed_on_quorum(scenario), by=uniform(runs=30, workers=1)).broken


class Sleeper:
    async def run(self, writes_at, commits):
        self.committed = []
        await asyncio.sleep(1)
        self.log = []
        await asyncio.sleep(writes_at)
        self.log.append("x")
        if commits:
            self.committed.append("x")
        await asyncio.sleep(20)


async def client():
    await asyncio.sleep(1)


@pytest.mark.slow
@pytest.mark.parametrize("by", [bfs(), swarm(runs=1, menu=(), workers=1)])
@pytest.mark.parametrize(("copied_at", "is_broken"), [(2, False), (9, True)])
def test_programs_without_a_log_do_not_vote(copied_at, is_broken, by):
    def programs():
        servers = [program("a", Sleeper(), 5, True), program("b", Sleeper(), copied_at, False)]
        return World.of(*servers, program("c1", client), program("c2", client))

    prop = committed_on_quorum(programs, committed="app.committed", log="app.log")
    assert check(prop, by=by).broken == is_broken


class Loner:
    def __init__(self, name, send):
        self.log = []

    def receive(self, sender, message):
        pass

    def submit(self, command):
        self.log.append(command)


def suite(**options):
    server = connect(Loner, receive="receive")
    return suites.replicated_log(server, submit="submit", committed="impl.log", **options)


def test_the_suite_has_it_only_if_a_quorum_is_named():
    plain = suite(log="impl.log")
    assert "committed_on_quorum" not in (*plain.invariants, *plain.left_out)
    first, *_ = suite(log="impl.log", quorum="majority").committed_on_quorum
    assert "not on a quorum" in check(first, workers=1).reason


@pytest.mark.parametrize(
    ("options", "text"),
    [
        ({"quorum": "majority"}, "needs log="),
        ({"quorum": 2, "log": "impl.log"}, "needs nodes="),
        ({"compacted": "impl.offset"}, "needs quorum="),
    ],
)
def test_the_suite_says_what_a_quorum_needs(options, text):
    with pytest.raises(HappysimError, match=text):
        suite(**options)
