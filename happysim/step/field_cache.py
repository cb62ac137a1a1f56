"""Caches the handlers and guards of a node with many local states by the fields that they read.

A search calls a handler once for each local state and event. If a node has a large state, most of
those calls repeat an earlier one on the few fields that the handler looks at. This cache is a
decision tree over those fields, as `MemoizedProperty` has for properties. A handler whose cache is
seldom hit goes back to being called directly.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Hashable
from copy import copy
from typing import Any, TypeVar

from happysim.content.freeze import Frozen, freeze_attributes, thaw
from happysim.errors import DeterminismError, HappysimError
from happysim.model.actions import Action
from happysim.model.program_node import is_program
from happysim.model.raised import AfterRaise
from happysim.model.tcp.notices import is_notice
from happysim.step.local_step import ADVICE, UP, Event, NodeState, Outcome
from happysim.step.process import UNTOUCHED, NodeProcess, Process
from happysim.step.tracked_node import TrackedField, can_track, fields_of, tracked_class

_T = TypeVar("_T")
# A handler's cache starts with this credit. A hit adds `_HIT`, a miss subtracts 1, and at 0 the
# cache is dropped.
_CREDIT, _HIT = 200, 2
_CACHED_KINDS = frozenset({"deliver", "fire", "act"})
_new = tuple.__new__

# The index and the value of each field that is written, the timers, and the rest of an `Outcome`.
_Effect = tuple[list[tuple[int, Frozen]], tuple[str, ...], list[Any]]


def can_cache(process: Process) -> bool:
    """Return whether the steps of `process` depend only on the fields that its handlers read."""
    return isinstance(process, NodeProcess) and process.disk.is_plain and can_track_steps(process)


def can_track_steps(process: Process) -> bool:
    """Return whether the handlers of `process` can run on a node that logs their reads."""
    if type(process) is not NodeProcess or process.upgrades:
        return False
    if process.after_raise is not AfterRaise.END or process.call_seconds is not None:
        return False
    # Only an ordinary step looks for the copies that these would meet.
    if process._compares_constants or process._compares_variables:
        return False
    kind = process.kind
    is_traced = "run" in vars(process)  # Coverage traces the calls of this method.
    is_plain = not (is_program(kind) or kind.happysim_external or is_traced)
    return is_plain and len(kind.happysim_fields) > 1 and can_track(kind)


class Trees:
    """Caches the results of one handler or guard in decision trees over the fields that it read.

    A branch is a tuple of a field's index and a dict of subtrees by that field's value.
    """

    __slots__ = ("credit", "hits", "misses", "roots")

    def __init__(self) -> None:
        self.roots: dict[Hashable, Any] = {}
        self.credit, self.hits, self.misses = _CREDIT, 0, 0

    def find(self, key: Hashable, fields: tuple[Frozen, ...]) -> Any:
        """Return the cached result of the call `key` on a node with `fields`, or None on a miss.

        If misses far outnumber hits, the cache is emptied.
        """
        node = self.roots.get(key)
        while type(node) is tuple:
            node = node[1].get(fields[node[0]])
        if node is None:
            self.credit, self.misses = self.credit - 1, self.misses + 1
            if not self.credit:
                self.roots.clear()
        else:
            self.credit, self.hits = self.credit + _HIT, self.hits + 1
        return node

    def should_verify(self, is_new: bool) -> bool:
        """Return whether to verify the last lookup, a miss if `is_new`, by an uncached call.

        These are the hits and the misses numbered 1, 2, 4, 8 and so on.
        """
        count = self.misses if is_new else self.hits
        return count & (count - 1) == 0

    def add(self, key: Hashable, fields: tuple[Frozen, ...], reads: list[int], leaf: Any) -> None:
        """Cache the result `leaf` for `key`. It depends on the `fields` at the indexes `reads`."""
        below = self.roots
        while (node := below.get(key)) is not None:
            index, below = node
            key, reads = fields[index], [each for each in reads if each != index]
        for index in reversed(reads):
            leaf = index, {fields[index]: leaf}
        below[key] = leaf


class FieldCache:
    """Memoizes `run` and `events` of a `NodeProcess` by the fields that each handler reads.

    `can_cache` must hold for the process. Nodes load their fields from this object and log their
    reads in it; see `FieldSource`.
    """

    def __init__(self, process: NodeProcess) -> None:
        self._process, kind = process, process.kind
        self._indexes = {name: at for at, name in enumerate(kind.happysim_fields)}
        self._trees: dict[Hashable, Trees] = defaultdict(Trees)
        self.state: tuple[Frozen, ...] = ()
        self.reads: dict[int, Frozen] = {}
        self.is_void = False
        tracked = tracked_class(kind, process.name, lambda *of: TrackedField(self, thaw, *of))
        # The same process, with the same counts of calls, but on tracked nodes.
        self._tracking = copy(process)
        vars(self._tracking).update(_thaw=lambda _: object.__new__(tracked), _freeze=self._freeze)

    def run(self, state: NodeState, event: Event) -> list[Outcome]:
        """Return every outcome of `event` in `state`, as `NodeProcess.run` does, but memoized."""
        kind, what = event[:2]
        if kind not in _CACHED_KINDS or state.status != UP or state.full:
            return self._process.run(state, event)
        if state.network is not None and is_notice(what):  # Perhaps no handler runs.
            return self._process.run(state, event)
        # A frozen message begins with its class.
        trees = self._trees[what[0] if kind == "deliver" else _name_of(what)]  # type: ignore[index]
        if trees.credit <= 0:
            return self._process.run(state, event)
        key = event, state.timers, state.network
        effects = trees.find(key, state.fields)
        if is_new := effects is None:
            effects = self._effects(self._tracked(self._tracking.run, state, event))
            if effects is None:
                return self._process.run(state, event)
            trees.add(key, state.fields, [*self.reads], effects)
        outcomes = [_applied(state, each) for each in effects]
        if trees.should_verify(is_new):
            return self._verified(trees, is_new, outcomes, self._process.run(state, event))
        return outcomes

    def events(self, state: NodeState) -> list[Event]:
        """Return the timers and actions that are enabled in `state`, with memoized guards."""
        actions = self._process.kind.happysim_handlers.actions
        if state.status != UP or not actions:
            return list(self._process.events(state))
        steps = [step for each in actions.values() for step in self._enabled(state, each)]
        fire = [Event("fire", timer) for timer in state.timers]
        return [*fire, *(Event("act", step) for step in steps)]

    def _enabled(self, state: NodeState, action: Action) -> list[str]:
        trees = self._trees["guard", action.name]
        if trees.credit <= 0:
            return self._process.steps_of(state, action)
        steps: list[str] | None = trees.find(None, state.fields)
        if is_new := steps is None:
            steps = self._tracked(self._tracking.steps_of, state, action)
            if steps is None:
                return self._process.steps_of(state, action)
            trees.add(None, state.fields, [*self.reads], steps)
        if trees.should_verify(is_new):
            return self._verified(trees, is_new, steps, self._process.steps_of(state, action))
        return steps

    def _tracked(self, call: Callable[..., list[_T]], state: NodeState, of: Any) -> list[_T] | None:
        """Return `call(state, of)`, and log the fields read. `of` is an event or an action.

        Return None if the result cannot be cached.
        """
        self.state, self.reads, self.is_void = state.fields, {}, False
        kept = len(self._process.later_runs)
        try:
            result = call(state, of)
        except HappysimError as error:
            self._process.is_suspect |= isinstance(error, DeterminismError)
            self.is_void = True
        if self.is_void:
            del self._process.later_runs[kept:]  # Their outcomes may lack a write.
            return None
        return result

    def _freeze(self, node: Any, *_: object) -> tuple[Frozen, ...]:
        """Freeze the fields of `node`, with `UNTOUCHED` for each that was neither read nor set."""
        values, indexes, fields = fields_of(node), self._indexes, [UNTOUCHED] * len(self._indexes)
        names = tuple(filter(indexes.__contains__, values))
        if len(names) < len(values):
            is_whole = len(names) == len(indexes) == len(values) - 1
            self.is_void |= not is_whole or values.get("name") != self._process.name
        before = tuple([self.state[indexes[name]] for name in names])
        frozen = freeze_attributes(values, names, before)
        self.is_void |= frozen is None
        for name, value in zip(names, frozen or (), strict=False):
            fields[indexes[name]] = value
        return tuple(fields)

    def _effects(self, outcomes: list[Outcome] | None) -> list[_Effect] | None:
        """Convert `outcomes` to lists of field writes, or return None if they cannot be cached."""
        if outcomes is None or any(
            e.raised or e.progress or e.state.status != UP for e in outcomes
        ):
            return None
        reads, effects = self.reads, []
        for after, *rest in outcomes:
            fields = enumerate(after.fields)
            writes = [(at, new) for at, new in fields if new != reads.get(at, UNTOUCHED)]
            effects.append(
                ([each for each in writes if each[1] is not UNTOUCHED], after.timers, rest)
            )
        return effects

    def _verified(self, trees: Trees, is_new: bool, cached: list[_T], direct: list[_T]) -> list[_T]:
        """Compare the `cached` result with the uncached result `direct`, and return `direct`.

        If they differ, disable `trees` if the entry was just added (`is_new`), and otherwise raise
        `DeterminismError`.
        """
        if cached != direct:
            if not is_new:
                raise stale_hit(self._process)
            trees.credit = 0
        return direct


def stale_hit(process: NodeProcess) -> DeterminismError:
    """Return the error for a cached result of `process` that a direct call does not give."""
    return DeterminismError(
        f"{process.kind.__name__} on {process.name} is not deterministic: "
        f"a handler or a guard read the same fields and did something else; {ADVICE}"
    )


def _name_of(step: Any) -> str:
    """Return the name of a timer or an action, without its data or its arguments."""
    name: str = getattr(step, "name", step)
    return name


def _applied(state: NodeState, effect: _Effect) -> Outcome:
    writes, timers, rest = effect
    if writes or timers != state.timers:
        fields = list(state.fields)
        for index, value in writes:
            fields[index] = value
        state = _new(NodeState, (UP, tuple(fields), timers, *state[3:]))
    return _new(Outcome, (state, *rest))
