"""Invariants of a replicated value: convergence and monotonicity."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from itertools import combinations
from typing import Any, NamedTuple

from happysim.content.wrong_calls import explained
from happysim.errors import ScenarioError
from happysim.invariants.accessors import Accessor, NodeClasses, make_property, same, shown
from happysim.invariants.differences import difference_between
from happysim.invariants.ignored_parts import reject_ignored_parts
from happysim.invariants.subjects import Subjects
from happysim.model.counters.pasts import by_side
from happysim.model.node import Node
from happysim.sandbox.annotations import signature
from happysim.spec.continuation_rule import ruled_out_text
from happysim.spec.convergence.agreement import Agreement, Outcome
from happysim.spec.convergence.answers import Answer
from happysim.spec.convergence.caches import Copy, compared_parts
from happysim.spec.convergence.divergence import Divergence
from happysim.spec.convergence.replicas import Subject
from happysim.spec.convergence.updates import Update, Updates
from happysim.spec.judging.quiescence import DIVERGENCE
from happysim.spec.property import Property, Sort
from happysim.spec.scenario import ScenarioLike, scenario_of
from happysim.spec.witness import Witness
from happysim.step.local_step import DOWN
from happysim.worlds.past import Past
from happysim.worlds.world import World

# The keys that lead to a part of nested dicts.
_Path = tuple[Any, ...]


class _ValueHistory(NamedTuple):
    """The history of one value of `monotonic`.

    Attributes:
        has_changed: Whether it has ever changed.
        resized: The paths of its tuples that have changed their length.
        values: The highest value so far, and the first lower one after that, as far as they exist.
    """

    has_changed: bool = False
    resized: frozenset[_Path] = frozenset()
    values: tuple[Any, ...] = ()

    @classmethod
    def of(cls, flat: tuple[Any, ...]) -> _ValueHistory:
        """Return the history that has this `flat` form."""
        return cls(flat[0], flat[1], flat[2:])

    @property
    def flat(self) -> tuple[Any, ...]:
        """The plain tuple that states and checkpoints hold."""
        return self.has_changed, self.resized, *self.values


@explained
def converges(
    scenario: ScenarioLike,
    *,
    value: Accessor | None = None,
    of: NodeClasses | None = None,
    updates: Update | Collection[Update] | Any = None,
    caches: NodeClasses | Any = None,
    **arguments: Any,
) -> Property:
    """State convergence: if the updates and faults stop, the replicas can agree for good.

    A state passes if a run from it is seen to reach equal values that stay. In that run each fault
    ends that can, messages arrive promptly, and nothing writes. A node that cannot restart is left
    out, and the others must agree. A state fails if the run gets to where no agreement is possible.
    Any other is undecided, which is a doubt, so there is no pass. So is a state whose repair
    needs a step that may be a write, whose agreement such a step keeps undoing, or whose values
    differ in a part that `==` ignores. The property is vacuous if the values never differ.

    Programs and external nodes are compared only in quiescent states.
    `suites.state_crdt` also checks that replicas with the same updates are equal at every moment.

    Args:
        scenario: The scenario, as for `always`.
        value: The accessor for the replicated value.
        of: The class of the nodes to cover, or a tuple of classes.
        updates: What writes, one or a list: actions, timers, remote methods and methods that wait,
            by name or as methods; clients, by name or as functions or classes; and the classes of
            requests. Do not name a step that also gossips. An empty list says that nothing writes.
            Without this, the actions and the clients stop, and only replicas repair. If the
            scenario has a parameter `updates`, it goes there instead, unless that parameter's
            default is a number and this is not.
        caches: The class of the replicas that may lack entries, or a tuple of classes. Such a
            replica agrees while its value is None, and its dict may lack keys. The property is
            then vacuous if no cache ever holds a value. It may go to the scenario, as `updates`.
        arguments: Keyword arguments for the scenario.

    Raises:
        ScenarioError: When it is checked, if one of `updates` matches nothing, or if they are given
            for programs or external nodes.
    """
    read = Subjects("converges", of, value=value)
    stopping = None if updates is None else _updates_of(updates, scenario)
    if updates is not None and stopping is None:
        arguments["updates"] = updates

    cache_classes = () if caches is None else _cache_classes(caches, scenario)
    if caches is not None and not cache_classes:
        arguments["caches"] = caches

    def copy_of(node: Any) -> Copy:
        return Copy(read.read("value", node), issubclass(node.__class__, cache_classes))

    def copies_in(world: World) -> dict[str, Copy]:
        return {node.name: copy_of(node) for node in filter(read.is_up, read.nodes(world))}

    def difference(world: World) -> str:
        return _first_difference(copies_in(world))

    def converges(world: World) -> bool | str:
        """The replicas can agree for good, once the updates and faults stop."""
        continuations = divergence.continuations(world)
        if continuations is None:
            return difference(world) or _is_compared_whole(world, copies_in(world).values())
        if isinstance(world, World):
            difference(world)  # A diagram shows the fields that a property reads.
            world._log_read_of_all_but_history()
        outcome = continuations.outcome(world)
        if outcome.answer is not Answer.FAILS:
            return True
        agreement = continuations.agreement
        return _explanation(difference(agreement.replicas.world(outcome.end)), outcome, agreement)

    def value_of(node: Any) -> tuple[Any, ...]:
        is_replica = node.is_up and read.covers(node.__class__)
        return tuple(copy_of(node)) if is_replica else ()

    divergence = Divergence(Subject(value_of, read.covers), stopping)
    DIVERGENCE.put(converges, divergence)
    witness = Witness(lambda world: bool(difference(world)), "the replicas never differed")
    if cache_classes:
        witness = Witness(lambda world: _is_cached(copies_in(world)), "no cache ever held a value")
    return make_property(converges, scenario, arguments, witness, sort=Sort.QUIESCENT, read=read)


def _first_difference(copies: Mapping[str, Copy]) -> str:
    """Return how two of `copies`, which are by the names of their replicas, differ; or ""."""
    for one, other in combinations(copies, 2):
        first, second = compared_parts(copies[one], copies[other])
        if not same(second, first):
            return difference_between((one, first), (other, second))
    return ""


def _is_cached(copies: Mapping[str, Copy]) -> bool:
    return any(copy.is_cache and copy.value not in (None, {}) for copy in copies.values())


def _is_compared_whole(world: Any, copies: Collection[Copy]) -> bool:
    """Return True, or raise `ScenarioError` if the equal `copies` in `world` differ in a part."""
    for one, other in combinations(copies, 2):
        reject_ignored_parts("converges", world, *compared_parts(one, other))
    return True


def _explanation(difference: str, failure: Outcome, agreement: Agreement) -> str:
    """Return the message for `failure`, whose last state has this `difference`."""
    replicas = agreement.replicas
    states = list(enumerate(failure.end.states))
    kinds = {event.kind for slot, state in states for event in replicas.events(slot, state)}
    fate = "no later step changes a value"
    if not failure.is_proved:
        fate = "they stay different"
    elif agreement.possible_after(failure.end).may_change:
        fate = "no later step makes them equal"
    if not failure.is_steady:
        text = "the values keep changing, and never stay equal"
    elif replicas.updates is not None:
        text = f"{difference}; if the updates stop here, {fate}"
    elif "fire" in kinds:
        text = f"{difference}; the timers go on, but {fate}"
    elif kinds:
        text = f"{difference}; {fate}"
    else:
        text = difference
    if not failure.is_proved:
        text += " as long as messages arrive promptly"
    for slot, state in states:
        if replicas.status(slot, state) == DOWN:
            text += f"; {replicas.tables.names[slot]} stays down"
    if failure.ruled_out:
        text += f"; {ruled_out_text(failure.ruled_out)}"
    return text


def _updates_of(updates: object, scenario: ScenarioLike) -> Updates | None:
    """Return the steps that `updates` names, or None if it is an argument for `scenario`."""
    parameters = signature(scenario_of(scenario).function).parameters
    named, own = Updates.of(updates), parameters.get("updates")
    if own is not None and not isinstance(own.default, int | float):
        return None
    takes_any = any(each.kind is each.VAR_KEYWORD for each in parameters.values())
    if named is not None and not named.given and (own is not None or takes_any):
        return None
    if named is None and own is None and not takes_any:
        raise ScenarioError(
            f"converges: updates={updates!r:.60} does not name a step; give a method or its name, "
            "the name of a timer or a client, a class of requests, or a list of these"
        )
    return named


def _cache_classes(caches: object, scenario: ScenarioLike) -> tuple[type, ...]:
    """Return the classes that `caches` names, or none if it is an argument for `scenario`."""
    parameters = signature(scenario_of(scenario).function).parameters
    own = parameters.get("caches")
    if own is not None and not isinstance(own.default, int | float):
        return ()
    given = tuple(caches) if isinstance(caches, tuple | list) else (caches,)
    classes = tuple(kind for kind in given if isinstance(kind, type) and issubclass(kind, Node))
    if classes and len(classes) == len(given):
        return classes
    if own is None and all(it.kind is not it.VAR_KEYWORD for it in parameters.values()):
        raise ScenarioError(
            f"converges: caches={caches!r:.60} is not a class of nodes; "
            "pass a subclass of Node, or a tuple of them"
        )
    return ()


@explained
def monotonic(
    scenario: ScenarioLike,
    field: Accessor,
    *,
    across_crashes: bool = True,
    of: NodeClasses | None = None,
    **arguments: Any,
) -> Property:
    """State that a value of each node never decreases.

    Values are compared with `>=`, so a set may only gain elements. A dict must keep its keys and
    must not decrease in any, like a vector clock. A list must keep its earlier content as a prefix.
    None is less than everything else. It is vacuous if the value never changes.

    A tuple is ordered like a ballot. If its length changes it may be a log, so a later rise that
    replaces an item is an error. Return `list(log)` for a log, and `(version,)` to keep the order.

    Args:
        scenario: The scenario, as for `always`.
        field: The accessor for the value.
        across_crashes: If True, a node must restart with at least the value that it had. If False,
            it may start over, as Raft's commit index does.
        of: The class of the nodes to cover, or a tuple of classes.
        arguments: Keyword arguments for the scenario.
    """
    read = Subjects("monotonic", of, field=field)
    what = field if isinstance(field, str) else "value"

    def with_value(history: _ValueHistory, node: Any) -> _ValueHistory:
        if len(history.values) > 1:
            return history
        if not read.is_up(node):
            return history if across_crashes else _ValueHistory(history.has_changed)
        now = by_side(read.read("field", node), past)
        if not history.values:
            return history._replace(values=(now,))
        [highest] = history.values
        if same(now, highest):
            return history
        if not _is_at_least(now, highest, what):
            return _ValueHistory(True, history.resized, (highest, now))
        return _ValueHistory(True, _resized_tuples(now, highest, history.resized, field), (now,))

    def update(flat: tuple[Any, ...], node: Any) -> tuple[Any, ...]:
        return with_value(_ValueHistory.of(flat), node).flat

    past: Past[tuple[Any, ...]] = read.past(_ValueHistory().flat, update)

    def monotonic(world: World) -> bool | str:
        """The value of a node never decreases."""
        for node in read.nodes(world):
            values = _ValueHistory.of(past.of(world, node)).values
            if len(values) > 1:
                highest, lower = map(shown, values)
                return f"the {what} of {node.name} fell from {highest} to {lower}"
        return True

    def has_changed(world: World) -> bool:
        return any(_ValueHistory.of(past.of(world, node)).has_changed for node in read.nodes(world))

    witness = Witness(has_changed, f"the {what} never changed")
    return make_property(monotonic, scenario, arguments, witness, past, read=read)


def _resized_tuples(
    new: Any, old: Any, resized: frozenset[_Path], field: Accessor
) -> frozenset[_Path]:
    """Add to `resized` the tuples whose length differs between `old` and the higher value `new`.

    Raises `ScenarioError` if one of those has replaced an item, which a log must not.
    """
    for path, after, before in _tuples_in(new, old, ()):
        # A ballot may begin as (), and then gets all its parts at once.
        may_be_ballot = not before and len(after) > 1
        if len(after) != len(before) and not may_be_ballot:
            resized |= {path}
        if path in resized and not same(after[: len(before)], before):
            raise ScenarioError(
                f"monotonic: a tuple whose length varies went from {shown(before)} to "
                f"{shown(after)}; {_how_to_order(field if not path else None)}"
            )
    return resized


def _how_to_order(field: Accessor | None) -> str:
    """Say how to declare the order of a tuple, which is the whole `field` unless that is None."""
    if not isinstance(field, str):
        return "if it is a log, return it as a list; if >= is meant, wrap it, as in (version,)"
    return (
        f"if it is a log, pass `lambda node: list(node.{field} or ())`; "
        f"if >= is meant, pass `lambda node: (node.{field} or (),)`"
    )


def _tuples_in(new: Any, old: Any, path: _Path) -> Iterator[tuple[_Path, Any, Any]]:
    """Yield the path of each tuple of `new`, also in its dicts, the tuple, and that of `old`."""
    if isinstance(new, tuple) and isinstance(old, tuple):
        yield path, new, old
    elif isinstance(new, Mapping) and isinstance(old, Mapping):
        for key in old:
            yield from _tuples_in(new[key], old[key], (*path, key))


def _is_at_least(new: Any, old: Any, what: str) -> bool:
    if old is None or new is None or same(new, old):
        return old is None or new is not None
    if isinstance(new, Mapping) and isinstance(old, Mapping):
        return all(key in new and _is_at_least(new[key], old[key], what) for key in old)
    if isinstance(new, list) and isinstance(old, list):
        return same(new[: len(old)], old)
    try:
        return bool(new >= old)
    except TypeError:
        raise ScenarioError(
            f"monotonic: the {what} has no order: {shown(new)} >= {shown(old)} is not defined; "
            "pass a function that returns a number, a tuple or a set"
        ) from None
