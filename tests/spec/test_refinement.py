"""Refinement: its reports, its strategies and its errors. tests/oracles checks its verdicts."""

from __future__ import annotations

from typing import Any

import pytest

from happysim import (
    Faults,
    Node,
    PropertyError,
    Simulation,
    World,
    action,
    always,
    bfs,
    check,
    dfs,
    explore,
    guided,
    message,
    on,
    shrink,
    simulated,
    together,
    uniform,
)
from happysim.notes import NoteKind
from happysim.specifications import refines


class Lock(Node):
    holders: dict[str, bool] = {"a": False, "b": False}

    @action(over=["a", "b"], when=lambda self: not any(self.holders.values()))
    def acquire(self, host, client):
        self.holders[client] = True

    @action(over=["a", "b"])
    def release(self, host, client):
        self.holders[client] = False


def lock():
    return World.of(Lock("lock"))


@message
class Token: ...


class Client(Node):
    has_token: bool = False
    forgets: bool = False

    @action(when=lambda self: self.has_token)
    def give(self, host):
        host.broadcast(Token())
        self.has_token = self.forgets

    @on(Token)
    def take(self, host, sender, token):
        self.has_token = True


def ring(forgets=False, is_started=True):
    world = World.of(Client("a", True), Client("b", forgets=forgets))
    return world.step("act a give") if is_started else world


def as_lock(world):
    # The keys come in another order than in `Lock`.
    return Lock("lock", {name: world[name].has_token for name in "ba"})


def test_a_message_passing_model_implements_a_lock() -> None:
    verdict = check(refines(ring, lock)(as_lock))
    assert (verdict.holds, verdict.notes) == (True, ())


def test_a_failure_shows_both_abstract_states_and_the_possible_steps() -> None:
    verdict = check(refines(ring, lock, forgets=True)(as_lock))
    assert str(verdict.schedule[-1]) == "deliver b -> a Token()"
    assert verdict.reason.splitlines() == [
        "the last step is not a step of the abstract model lock",
        "abstract state before: lock.holders = {'b': True, 'a': False}",
        "abstract state after:  lock.holders = {'b': True, 'a': True}",
        "possible abstract steps:",
        "  release('b'): lock.holders = {'b': False, 'a': False}",
    ]


STRATEGIES = [bfs(), dfs(), uniform(seed=0, runs=5), guided(seed=0, runs=5), simulated(until=5)]


@pytest.mark.parametrize("by", STRATEGIES, ids=lambda by: type(by).__name__)
def test_every_strategy_checks_steps_and_initial_states(by: Any) -> None:
    prop = refines(ring, lock)(as_lock)
    assert not check(prop, by=by).broken
    assert len(shrink(check(prop.over(ring, forgets=True), by=by)).schedule) == 3
    verdict = shrink(check(prop.over(ring, is_started=False), by=by))
    assert verdict.schedule == ()
    assert "does not map to an initial state" in verdict.reason


def test_a_wrong_initial_state_is_found_beside_and_inside_other_properties() -> None:
    prop = refines(ring, lock, is_started=False)(as_lock)
    other = always(prop.scenario)(lambda world: True)
    report = explore(prop.scenario, prop, other)
    assert (report[prop].broken, report[other].holds) == (True, True)
    assert check(together(prop.scenario, prop)).broken
    assert Simulation(ring(is_started=False), properties=[prop]).run(1).broken


def test_a_step_may_move_only_one_abstract_node() -> None:
    class Bit(Node):
        is_set: bool = False

        @action
        def flip(self, host):
            self.is_set ^= True

    declare = refines(ring, World.of(Bit("a"), Bit("b")))
    assert check(declare(lambda w: [Bit(name, w[name].has_token) for name in "ba"])).holds
    assert check(declare(lambda w: [Bit(name, w["b"].has_token) for name in "ab"])).broken


def test_a_mapping_may_return_a_node_of_a_subclass_as_it_is() -> None:
    class Counting(Lock):
        is_odd: bool = False

        @action
        def count(self, host):
            self.is_odd ^= True

    assert check(refines(World.of(Counting("lock")), lock)(lambda world: world["lock"])).holds


def test_a_constant_mapping_is_vacuous() -> None:
    verdict = check(refines(ring, lock)(lambda world: Lock("lock")))
    assert [note.kind for note in verdict.notes] == [NoteKind.VACUOUS]


class Raises(Lock):
    def release(self, host, client):
        raise KeyError(client)


class Chooses(Lock):
    def on_start(self, host):
        self.holders["a"] = host.choose([False, True])


def of_clients(world):
    return [Client(name, world[name].has_token) for name in "ab"]


@pytest.mark.parametrize(
    ("abstract", "mapping", "said"),
    [
        (lock, lambda world: True, r"returned True; return the nodes .*Lock\('lock', \.\.\.\)"),
        (lock, lambda world: Lock("other"), "return the nodes"),
        (lock, lambda world: [Lock("lock"), Lock("lock")], "return the nodes"),
        (lock, lambda world: world["a"].nothing, "has no field 'nothing'"),
        (ring, of_clients, "starts with messages or timers"),
        (World.of(Lock("lock"), faults=Faults(crashes=1)), as_lock, "has clients, programs or"),
        (World.of(Chooses("lock")), as_lock, "chooses in on_start"),
        (
            World.of(Raises("lock")),
            lambda world: Raises("lock", as_lock(world).holders),
            "raised in the mapped state .* KeyError",
        ),
    ],
)
def test_a_wrong_mapping_or_model_is_an_error(abstract: Any, mapping: Any, said: str) -> None:
    with pytest.raises(PropertyError, match=said):
        check(refines(ring, abstract)(mapping))


def test_an_abstract_action_must_not_send() -> None:
    world = ring(is_started=False)
    with pytest.raises(PropertyError, match="sends a message or sets a timer in give"):
        check(refines(world, world)(of_clients))
