"""Agreement on one value, and on each entry of a replicated log."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any

from happysim.content.freeze import Frozen, freeze
from happysim.content.uncompared import uncompared_parts
from happysim.content.wrong_calls import explained
from happysim.errors import ScenarioError
from happysim.invariants.accessors import Accessor, NodeClasses, make_property, same, shown
from happysim.invariants.ignored_parts import reject_ignored_parts
from happysim.invariants.subjects import Subjects
from happysim.spec.property import Property
from happysim.spec.scenario import ScenarioLike
from happysim.spec.witness import CONTEST, Contest, Witness
from happysim.worlds.past import Past
from happysim.worlds.world import World

# Pairs of index and entry. An index is there twice if the node has changed its entry.
Entries = tuple[tuple[Any, Any], ...]


@explained
def agreement(
    scenario: ScenarioLike,
    *,
    decided: Accessor | None = None,
    undecided: Any = None,
    of: NodeClasses | None = None,
    **arguments: Any,
) -> Property:
    """State uniform agreement: no two decisions ever differ, whichever nodes made them.

    It records each node's decisions, so it also catches a node that changes its decision, or that
    decides and crashes before another decides otherwise. It is vacuous if no node decides.

    Args:
        scenario: The scenario, as for `always`.
        decided: The accessor for the value that the node has decided.
        undecided: The value of `decided` before a decision.
        of: The class of the nodes to cover, or a tuple of classes.
        arguments: Keyword arguments for the scenario.
    """
    read = Subjects("agreement", of, decided=decided)

    def with_decision(values: tuple[Any, ...], node: Any) -> tuple[Any, ...]:
        value = read.read("decided", node) if read.is_up(node) else undecided
        if undecided is False and value is True:
            raise ScenarioError(
                f"agreement: decided= gave True for {node.name}, so no two decisions can differ; "
                "give the value that it has decided, and None before that"
            )
        is_known = same(value, undecided) or any(_is_copy(value, each) for each in values)
        return values if is_known else (*values, value)

    def has_decided(node: Any) -> bool:
        return read.is_up(node) and not same(read.read("decided", node), undecided)

    past: Past[tuple[Any, ...]] = read.past((), with_decision, has_decided)

    def decisions(world: World) -> list[tuple[str, Any]]:
        return [(node.name, each) for node in read.nodes(world) for each in past.of(world, node)]

    def agreement(world: World) -> bool | str:
        """No two decisions differ."""
        made = decisions(world)
        for name, value in made[1:]:
            if not same(value, made[0][1]):
                return _conflict("decided", made[0], (name, value))
        for _, value in made[1:]:
            reject_ignored_parts("agreement", world, value, made[0][1])
        return True

    def decided_values(world: World) -> list[tuple[None, Frozen]]:
        return [(None, freeze(value)) for _, value in decisions(world)]

    CONTEST.put(agreement, Contest(decided_values, "no competing value was ever decided"))
    witness = Witness(
        lambda world: bool(decisions(world)), "no node ever decided", name="decisions"
    )
    return make_property(agreement, scenario, arguments, witness, past, read=read)


@explained
def logs_agree(
    scenario: ScenarioLike,
    *,
    committed: Accessor | None = None,
    of: NodeClasses | None = None,
    **arguments: Any,
) -> Property:
    """State that no two entries are ever committed at one index: Raft's State Machine Safety.

    It records each node's committed entries, so neither a crash, a truncation nor a snapshot hides
    a violation. It is vacuous if nothing but None, a no-op, is committed.

    Args:
        scenario: The scenario, as for `always`.
        committed: The accessor for the node's committed entries: a sequence, whose indexes count
            from 0, or a mapping from index to entry if the log has holes or is compacted.
        of: The class of the nodes to cover, or a tuple of classes.
        arguments: Keyword arguments for the scenario.
    """
    read = Subjects("logs_agree", of, committed=committed)

    def with_entries(known: Entries, node: Any) -> Entries:
        log = read.read("committed", node) if read.is_up(node) else ()
        return with_new_entries(known, by_index("logs_agree", "committed", log, node.name))

    past: Past[Entries] = read.past((), with_entries)

    def logs_agree(world: World) -> bool | str:
        """No two different entries are committed at one index."""
        first: dict[Any, tuple[str, Any]] = {}
        for node in read.nodes(world):
            for index, entry in past.of(world, node):
                if not same(first.setdefault(index, (node.name, entry))[1], entry):
                    conflict = _conflict("committed", first[index], (node.name, entry))
                    return f"at index {shown(index)}, {conflict}"
                reject_ignored_parts("logs_agree", world, first[index][1], entry)
        return True

    def has_entry(world: World) -> bool:
        return any(e is not None for node in read.nodes(world) for _, e in past.of(world, node))

    def entries(world: World) -> list[tuple[Frozen, Frozen]]:
        pairs = (pair for node in read.nodes(world) for pair in past.of(world, node))
        return [(freeze(index), freeze(entry)) for index, entry in pairs]

    CONTEST.put(logs_agree, Contest(entries, "no competing entry was ever committed"))
    witness = Witness(has_entry, "nothing was ever committed", name="commits")
    return make_property(logs_agree, scenario, arguments, witness, past, read=read)


def by_index(invariant: str, role: str, log: Any, name: str) -> Mapping[Any, Any]:
    """Return the entries of `log`, which the accessor for `role` gave for the node `name`."""
    if isinstance(log, set | frozenset) or not isinstance(log, Iterable):
        wanted = "the committed entries, as in `lambda node: node.log[: node.commit_index]`"
        if role == "log":
            wanted = "all its entries, in order or by index"
        raise ScenarioError(f"{invariant}: {role}= gave {shown(log)} for {name}; give {wanted}")
    return log if isinstance(log, Mapping) else dict(enumerate(log))


def with_new_entries(known: Entries, log: Mapping[Any, Any]) -> Entries:
    """Return `known` with those entries of `log` that it lacks."""
    known_at: dict[Any, list[Any]] = {}
    for index, entry in known:
        known_at.setdefault(index, []).append(entry)
    new = [
        (index, entry)
        for index, entry in log.items()
        if not any(_is_copy(entry, old) for old in known_at.get(index, ()))
    ]
    # Sorted, so that the order in which holes were filled is not part of the state.
    return tuple(sorted((*known, *new), key=_index_key)) if new else known


def _is_copy(one: Any, other: Any) -> bool:
    return same(one, other) and not uncompared_parts(one, other)


def _index_key(pair: tuple[Any, Any]) -> tuple[int, str]:
    return (pair[0], "") if isinstance(pair[0], int) else (0, shown(pair[0]))


def _conflict(verb: str, one: tuple[str, Any], other: tuple[str, Any]) -> str:
    second = "and later" if one[0] == other[0] else f"but {other[0]} {verb}"
    return f"{one[0]} {verb} {shown(one[1])}, {second} {shown(other[1])}"
