"""A traitor repeats its lies within `replays=`, and reports leave out its bookkeeping."""

from __future__ import annotations

import pytest

from happysim import Faults, Node, World, action, always, bfs, check, message, on, show, simulated
from happysim.faults import byzantine
from happysim.front.reporting.state_growth import growth_in
from happysim.proofs import bounded_proof_of, state_sets


@message
class Vote:
    value: int


class Voter(Node):
    value: int | None = None

    def on_start(self, host):
        self.value = host.choose([0, 1])
        host.send("tally", Vote(self.value))


class Tally(Node):
    counts: dict[int, int] = {0: 0, 1: 0}

    @on(Vote)
    def count(self, host, sender, vote):
        self.counts[vote.value] += 1


def voting(**budgets):
    return World.of(byzantine(Voter, traitor=True, **budgets)("t"), Tally("tally"))


@always(voting)
def one_majority(world):
    return min(world["tally"].counts.values()) < 2


@pytest.mark.parametrize("by", [bfs(), simulated(1, runs=400, until=5)], ids=["bfs", "simulated"])
def test_a_lie_and_the_last_message_can_be_repeated(by):
    assert check(one_majority.over(voting, replays=2), by=by).broken


def test_a_pass_names_the_budgets_that_limit_it():
    verdict = check(one_majority, by=bfs())
    assert verdict.holds
    (limit,) = (note for note in verdict.notes if "other_states=" in note)
    for option in "equivocates=", "replays=", "silent=":
        assert option in limit
        assert f"{option}0" in limit.brief


class Repeater(Node):
    @action()
    def vote(self, host):
        for value in 0, 0, 1:
            host.send("tally", Vote(value))


@pytest.mark.parametrize("traitor", [False, True])
def test_a_diagram_shows_only_deviations(traitor):
    kind = byzantine(Repeater, traitor=traitor, silent=1, replays=1)

    @always(lambda: World.of(kind("t"), Tally("tally")))
    def never_silent(world):
        return world["t"].silent_left == 1

    found = check(never_silent, by=bfs())
    assert "'honest'" in str(found.schedule[0])
    assert "choosing 'silent'" in show(found)
    assert "nothing more" not in show(found)


class Ticker(Node):
    ticks: int = 0

    @action()
    def tick(self, host):
        self.ticks += 1


class Announcer(Node):
    # Text is not measured, so only the traitor's hidden fields grow with it.
    marks: str = ""

    @action(when=lambda self: len(self.marks) < 7)
    def announce(self, host):
        self.marks += "x"
        host.broadcast(Vote(len(self.marks)), to=["u"])


class Listener(Ticker):
    @on(Vote)
    def ignore(self, host, sender, vote): ...


def test_a_proved_bound_names_no_hidden_field():
    @always(lambda: World.of(byzantine(Announcer, traitor=True)("t"), Listener("u")))
    def counts_up(world):
        return world["u"].ticks >= 0

    proof = bounded_proof_of(check(counts_up, by=state_sets(), max_worlds=14))
    assert "each.ticks" in proof.condition
    assert "each._" not in proof.condition


def test_a_hint_names_no_hidden_field():
    @always(lambda: World.of(byzantine(Ticker, traitor=True, other_states=50)("t")))
    def counts_up(world):
        return world["t"].ticks >= 0

    check(counts_up, by=bfs(), max_worlds=30)
    hint = growth_in(counts_up.scenario)
    assert "each.ticks" in hint
    assert "each._" not in hint
    assert "for each in world.nodes(Ticker)" in hint


def test_a_simulation_names_the_limit_of_a_node_that_turns_traitor_by_an_upgrade():
    faults = Faults(crashes=1, upgrades=(("t", byzantine(Ticker, traitor=True)),))

    @always(lambda: World.of(Ticker("t"), faults=faults))
    def counts_up(world):
        return world["t"].ticks >= 0

    verdict = check(counts_up, by=simulated(runs=1, until=1))
    assert "a Byzantine Ticker" in " ".join(verdict.notes)


class ListSender(Node):
    values: list[int] = [1]

    def on_start(self, host):
        host.broadcast(self.values, to=["a", "b"])
        self.values.append(2)


class ListReceiver(Node):
    heard: tuple[int, ...] = ()

    @on.foreign
    def listen(self, host, sender, votes):
        self.heard += tuple(votes)


@pytest.mark.parametrize("traitor", [False, True])
def test_a_replay_is_a_copy_of_a_mutable_message_as_it_was_sent(traitor):
    def announcing():
        liar = byzantine(ListSender, traitor=traitor, replays=1)
        return World.of(liar("t"), ListReceiver("a"), ListReceiver("b"))

    assert check(always(announcing)(lambda world: 2 not in world["a"].heard), by=bfs()).holds
    assert check(always(announcing)(lambda world: world["a"].heard != (1, 1)), by=bfs()).broken
