"""Invariants of a replicated value: convergence and monotonicity."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from typing import Any

from happysim.content.wrong_calls import explained
from happysim.errors import ScenarioError
from happysim.invariants.accessors import Accessor, NodeClasses, make_property, same, shown
from happysim.invariants.differences import difference_between
from happysim.invariants.ignored_parts import reject_ignored_parts
from happysim.invariants.subjects import Subjects
from happysim.sandbox.annotations import signature
from happysim.spec.continuation_rule import ruled_out_text
from happysim.spec.convergence.agreement import Agreement, Outcome
from happysim.spec.convergence.answers import Answer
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

# The history of one value: (has ever changed, highest so far, first lower value after that). The
# last two items are absent until there is such a value.
_ValueHistory = tuple[Any, ...]


@explained
def converges(
    scenario: ScenarioLike,
    *,
    value: Accessor | None = None,
    of: NodeClasses | None = None,
    updates: Update | Collection[Update] | Any = None,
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
        arguments: Keyword arguments for the scenario.

    Raises:
        ScenarioError: When it is checked, if one of `updates` matches nothing, or if they are given
            for programs or external nodes.
    """
    read = Subjects("converges", of, value=value)
    stopping = None if updates is None else _updates_of(updates, scenario)
    if updates is not None and stopping is None:
        arguments["updates"] = updates

    def difference(world: World) -> str:
        nodes = filter(read.is_up, read.nodes(world))
        values = [(each.name, read.read("value", each)) for each in nodes]
        for name, own in values[1:]:
            if not same(own, values[0][1]):
                return difference_between(values[0], (name, own))
        return ""

    def converges(world: World) -> bool | str:
        """The replicas can agree for good, once the updates and faults stop."""
        continuations = divergence.continuations(world)
        if continuations is None:
            return difference(world) or _is_compared_whole(world, read)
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
        return (read.read("value", node),) if is_replica else ()

    divergence = Divergence(Subject(value_of, read.covers), stopping)
    DIVERGENCE.put(converges, divergence)
    witness = Witness(lambda world: bool(difference(world)), "the replicas never differed")
    return make_property(converges, scenario, arguments, witness, sort=Sort.QUIESCENT, read=read)


def _is_compared_whole(world: Any, read: Subjects) -> bool:
    """Return True, or raise `ScenarioError` if the equal values in `world` differ in some part."""
    values = [read.read("value", node) for node in filter(read.is_up, read.nodes(world))]
    for value in values[1:]:
        reject_ignored_parts("converges", world, values[0], value)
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
        if len(history) > 2:
            return history
        if not read.is_up(node):
            return history if across_crashes else history[:1]
        now = read.read("field", node)
        if len(history) == 1:
            return history[0], now
        if same(now, history[1]):
            return history
        return (True, now) if _is_at_least(now, history[1], what) else (True, history[1], now)

    past: Past[_ValueHistory] = read.past((False,), with_value)

    def monotonic(world: World) -> bool | str:
        """The value of a node never decreases."""
        for node in read.nodes(world):
            _, *values = past.of(world, node)
            if len(values) > 1:
                return (
                    f"the {what} of {node.name} fell from {shown(values[0])} to {shown(values[1])}"
                )
        return True

    def has_changed(world: World) -> bool:
        return any(past.of(world, node)[0] for node in read.nodes(world))

    witness = Witness(has_changed, f"the {what} never changed")
    return make_property(monotonic, scenario, arguments, witness, past, read=read)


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
