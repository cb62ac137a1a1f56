"""Invariants that allow one node at a time, or one in each term."""

from __future__ import annotations

from collections import deque
from collections.abc import Iterator, Mapping
from numbers import Number
from typing import Any

from happysim.content.wrong_calls import explained
from happysim.errors import ScenarioError
from happysim.invariants.accessors import Accessor, NodeClasses, make_property, same, shown
from happysim.invariants.brief_holds import brief_holds
from happysim.invariants.skipped import skipped_classes
from happysim.invariants.subjects import Subjects
from happysim.model.counters.pasts import matters_for_equality
from happysim.model.note import Note
from happysim.spec.property import Property
from happysim.spec.property_marks import SKIPPED
from happysim.spec.scenario import ScenarioLike
from happysim.spec.witness import CONTEST, Contest, Witness
from happysim.worlds.past import Past
from happysim.worlds.world import World


@explained
def single_leader_per_term(
    scenario: ScenarioLike,
    *,
    term: Accessor | None = None,
    leads: Accessor | None = None,
    of: NodeClasses | None = None,
    **arguments: Any,
) -> Property:
    """State that at most one leader is ever elected in a term: Raft's Election Safety.

    It records the terms that each node has led, so the two leaders need not lead at the same
    moment, and a crash of the first does not hide the violation. A node that leads only
    inside one handler counts if it sends something meanwhile. It is vacuous if no node leads.

    Args:
        scenario: The scenario, as for `always`.
        term: The accessor for the node's term, epoch, view or ballot.
        leads: The accessor for whether the node is the leader.
        of: The class of the nodes to cover, or a tuple of classes.
        arguments: Keyword arguments for the scenario.
    """
    read = Subjects("single_leader_per_term", of, term=term, leads=leads)

    def is_leader(node: Any) -> bool:
        return read.is_up(node) and bool(read.read("leads", node))

    def with_term(terms: tuple[Any, ...], node: Any) -> tuple[Any, ...]:
        if not is_leader(node):
            return terms
        now = read.read("term", node)
        is_new = matters_for_equality(now, led) and not any(same(now, term) for term in terms)
        return (*terms, now) if is_new else terms

    led: Past[tuple[Any, ...]] = read.past((), with_term, is_leader)

    def single_leader_per_term(world: World) -> bool | str:
        """At most one leader is elected in a term."""
        terms = {node.name: led.of(world, node) for node in read.nodes(world)}
        return _are_distinct_integers(terms) or _shared_term(terms) or True

    def has_leader(world: World) -> bool:
        return any(led.of(world, node) for node in read.nodes(world))

    def leaders(world: World) -> list[tuple[None, str]]:
        return [(None, node.name) for node in read.nodes(world) if led.of(world, node)]

    contest = Contest(leaders, "no second leader was ever elected", is_in_one_run=True)
    CONTEST.put(single_leader_per_term, contest)
    witness = Witness(has_leader, "no leader was ever elected", name="elections")
    return make_property(single_leader_per_term, scenario, arguments, witness, led, read=read)


def _are_distinct_integers(led: Mapping[str, tuple[Any, ...]]) -> bool:
    """Return whether the terms need no comparison in pairs, which is slow after many elections."""
    terms = [term for own in led.values() for term in own]
    return all(type(term) is int for term in terms) and len(set(terms)) == len(terms)


def _shared_term(led: Mapping[str, tuple[Any, ...]]) -> str:
    """Return the violation in the terms that each node has `led`, or "" if there is none."""
    elected: list[tuple[Any, str]] = []
    for name, terms in led.items():
        for term, first in elected:
            for own in terms:
                if same(term, own):
                    return f"{first} and {name} were both elected in term {shown(term)}"
                if _kind_of(term) != _kind_of(own):
                    raise ScenarioError(
                        f"single_leader_per_term: term= gave {shown(term)} for {first} and "
                        f"{shown(own)} for {name}, which can never be equal; give the "
                        "terms of all nodes in one form"
                    )
        elected += [(term, name) for term in terms]
    return ""


def _kind_of(term: Any) -> object:
    """Return a value that is the same for all terms that `term` can be equal to."""
    if isinstance(term, tuple):
        return tuple, len(term)
    for kind in (Number, str):
        if isinstance(term, kind):
            return kind
    return type(term)


@explained
def mutual_exclusion(
    scenario: ScenarioLike, *, holds: Accessor, of: NodeClasses | None = None, **arguments: Any
) -> Property:
    """State that no two nodes hold a lock, or are in a critical section, at the same time.

    A node that is down holds nothing, nor does a program that has ended. It is vacuous if no node
    ever holds the lock.

    Args:
        scenario: The scenario, as for `always`.
        holds: The accessor for whether the node holds the lock. If there are several locks, it may
            give the set of those that the node holds.
        of: The class of the nodes to cover, or a tuple of classes.
        arguments: Keyword arguments for the scenario.
    """
    read = Subjects("mutual_exclusion", of, holds=holds)

    def values(world: World) -> dict[str, Any]:
        nodes = (node for node in read.nodes(world) if read.is_up(node, if_ended=False))
        return {node.name: read.read("holds", node) for node in nodes}

    def held(world: World) -> list[tuple[str, str]]:
        return _locks_in(values(world))

    def mutual_exclusion(world: World) -> bool | str:
        """No two nodes hold a lock at the same time."""
        holders: dict[str, str] = {}
        by_node = values(world)
        _reject_zero_token(by_node)
        for name, lock in _locks_in(by_node):
            if holders.setdefault(lock, name) != name:
                _reject_different_locks(by_node[holders[lock]], by_node[name])
                return f"{holders[lock]} and {name} both hold {lock}"
        return True

    def holders_by_lock(world: World) -> list[tuple[str, str]]:
        return [(lock, name) for name, lock in held(world)]

    def left_out(start: World) -> Iterator[Note]:
        yield from skipped_classes(read, start)
        yield from brief_holds(read, holds, start)

    contest = Contest(holders_by_lock, "no second node ever held the lock", is_won_in_turns=True)
    CONTEST.put(mutual_exclusion, contest)
    witness = Witness(lambda world: bool(held(world)), "no node ever held the lock")
    made = make_property(mutual_exclusion, scenario, arguments, witness, read=read)
    SKIPPED.put(mutual_exclusion, left_out)
    return made


def _locks_in(values: Mapping[str, Any]) -> list[tuple[str, str]]:
    """Return a (node name, text that names the lock) pair for each lock in the nodes' `values`."""
    found = []
    for name, locks in values.items():
        if isinstance(locks, set | frozenset):
            found += [(name, lock) for lock in sorted(map(repr, locks))]
        elif locks:
            found.append((name, "the lock"))
    return found


def _reject_zero_token(values: Mapping[str, Any]) -> None:
    """Raise `ScenarioError` if None and 0 are both among `values`, because 0 may be a token."""
    zeros = [name for name, value in values.items() if type(value) is int and value == 0]
    if zeros and any(value is None for value in values.values()):
        raise ScenarioError(
            f"mutual_exclusion: holds= gave 0 for {zeros[0]} and None for another node, so 0 may "
            "be a token; give True or False, as in `lambda node: node.token is not None`"
        )


def _reject_different_locks(one: Any, other: Any) -> None:
    """Raise `ScenarioError` if the values of two holders may list different locks."""
    kinds = list, tuple, deque, Mapping
    are_collections = isinstance(one, kinds) and isinstance(other, kinds)
    if are_collections and not any(same(mine, theirs) for mine in one for theirs in other):
        raise ScenarioError(
            f"mutual_exclusion: holds= gave {shown(one)} and {shown(other)}; give set(...) of it "
            "if those are different locks, or bool(...) if there is only one lock"
        )
