"""Checks properties after each step of a simulation, skipping those whose inputs are unchanged.

A property is a function of the values that it reads. Its reads are logged, and it is evaluated
again only if one of them changes. At the end of a run, every property is evaluated once more.
An invariant or a goal that reads the time is also evaluated just before each event. One that
reads the time or the network is also evaluated after each fault step, such as a cut.
"""

from __future__ import annotations

from collections import Counter, deque
from collections.abc import Callable, Sequence
from contextlib import suppress
from itertools import islice
from typing import Any

from happysim.content.overriding import overriding
from happysim.content.snapshots.snapshot import are_equal_but_for_copying
from happysim.model.choice import Kind
from happysim.sandbox.cpython import attributes_of
from happysim.sandbox.intercept import here
from happysim.sandbox.rejecting_sandbox import installs_sandbox
from happysim.sim.runtime.changed_fields import ChangedFields
from happysim.sim.runtime.cluster import Cluster
from happysim.sim.runtime.live_pasts import LivePasts
from happysim.sim.runtime.world import HISTORY, KIND, PAST, TIME, WIDE, LiveView, LiveWorld, Reads
from happysim.spec.convergence.answers import Answer, Answers
from happysim.spec.convergence.replicas import AccessorError
from happysim.spec.property import Property, PropertyError, Sort
from happysim.spec.property_marks import IS_NEWS
from happysim.spec.refinement import initial_violation
from happysim.worlds.past import pasts_of

# The most values of a monitor's state to scan for references to live nodes.
_PARTS_MAX = 200
# `converges` with `updates=` costs many handler calls. So it is checked after this many steps, or
# in a long run once that has grown by one part in the second number. It is checked less often
# after a continuation in which no state has repeated, because such a one is long.
_STOP_STEPS, _STOP_GROWTH = 5, 16


class CheckedProperty:
    """A property, and the fields that its last evaluation read, by the index of their node."""

    __slots__ = ("by_slot", "has_moved", "history", "is_news", "prop", "reads", "wide")

    def __init__(self, prop: Property) -> None:
        self.prop = prop
        self.reads: Reads = set()
        self.by_slot: dict[int, set[str]] = {}
        self.wide = self.history = True
        # For a step property: whether its inputs changed in the previous step.
        self.has_moved = True
        # If set, it says whether the last step of the named process can have violated it.
        self.is_news = IS_NEWS.of(prop.function)

    def note(self, reads: Reads) -> None:
        self.reads = reads
        self.by_slot = {}
        for slot, name in reads:
            if slot >= 0:
                self.by_slot.setdefault(slot, set()).add(name)
        self.wide = (-1, WIDE) in reads or (-1, TIME) in reads
        self.history = (-1, HISTORY) in reads


class StepChecker:
    """Evaluates properties on a `LiveWorld`. `violation` is the first violation and its message.

    Once a property reads the time, the event queue gets `on_wait`, which should call `after_wait`.
    """

    def __init__(
        self,
        cluster: Cluster,
        world: LiveWorld,
        props: Sequence[Property],
        on_wait: Callable[[], None],
    ) -> None:
        self.world, self._on_wait = world, on_wait
        self._cluster, self._history = cluster, cluster.history
        self.violation: tuple[Property, str] | None = None
        # The run ends at `violation`, but its step may violate other properties too.
        self.violations: dict[Property, str] = {}
        self.reached: set[Property] = set()
        self._evaluations: dict[Property, int] = {}
        self._fields = {live.slot: ChangedFields(live) for live in cluster.nodes}
        self._every_step = [CheckedProperty(each) for each in props if each.sort in _EVERY_STEP]
        tables = cluster.initial_world.tables
        self._every_step += [CheckedProperty(each) for each in props if each.seeks_cycles(tables)]
        self._step_properties = [
            CheckedProperty(each) for each in props if each.sort is Sort.STEP_ALWAYS
        ]
        self._at_end = [each for each in props if each.sort in _AT_END]
        self._with_updates = [each for each in props if each.divergence and each.divergence.updates]
        self.answers: Answers = Counter()
        self._steps, self._next_stop = 0, _STOP_STEPS
        pasts = [*dict.fromkeys(past for each in props for past in pasts_of(each.function))]
        self._pasts = LivePasts(world, pasts, self._fields) if pasts else None
        # Each monitor of this run, with its property.
        monitors = [each for each in props if each.sort is Sort.MONITOR]
        for each in monitors:
            each.prepare()
            each.choose_set_order(world)
        self._monitors = [(each.function(), each) for each in monitors]
        # Whether some property has read something that any step may change.
        self._has_wide_reads = True
        self._steps_watched = 0
        self._before: dict[int, dict[str, Any]] = {}
        self._history_version = -1
        # Kinds that count as a step even if they change nothing; see `worlds/world.py`.
        ordered = cluster.delivery == "ordered"
        self._always_steps = _ALWAYS_STEPS | ({Kind.DELIVER} if ordered else set())
        if self._step_properties:
            for slot in self._fields:
                self._keep_before(slot)

    def _keep_before(self, slot: int) -> None:
        """Snapshot the node at index `slot`, as the `before` state of its next step."""
        fields = self._fields[slot]
        kind = fields.live.kind
        if slot not in self._before or self._before[slot][KIND] is not kind:
            fields.watch(set(kind.happysim_fields))
        self._before[slot] = {KIND: kind, **fields.restored()}

    def check_initial(self) -> None:
        """Evaluate all properties on the initial state."""
        if self._pasts is not None:
            self._pasts.start(self._cluster.initial_world)
        for checked in self._every_step:
            self._evaluate(checked)
        for checked in self._step_properties:
            if (said := initial_violation(checked.prop, self.world)) is not None:  # type: ignore[arg-type]
                self._record_violation(checked.prop, said)
        self._history.end_step()
        self._history_version = self._history.version
        for name in self.world.names:
            self._run_monitors(name)

    @installs_sandbox
    def _run_monitors(self, name: str) -> None:
        self._steps_watched += 1
        world, outer = self.world, here.sandbox
        world.shows_lingering = True  # A monitor has a state, so it cannot be asked twice.
        try:
            for monitor, prop in self._monitors:
                here.sandbox = sandbox = prop.sandbox
                try:
                    said = monitor(world, name)
                    if sandbox.aborted_by is not None:
                        raise sandbox.aborted_by
                except BaseException as error:
                    aborted_by, sandbox.aborted_by = sandbox.aborted_by, None
                    violation = prop.meaning_of_error(aborted_by or error, monitor, (world, name))
                else:
                    violation = None if said is True else prop.meaning(said, monitor, (world, name))
                if violation is not None:
                    self._record_violation(prop, violation)
        finally:
            here.sandbox = outer
            world.shows_lingering = False

    @property
    def evaluation_counts(self) -> dict[Property, int]:
        """How often each property was evaluated."""
        return {**self._evaluations, **{prop: self._steps_watched for _, prop in self._monitors}}

    def monitors_aliasing_state(self) -> list[Property]:
        """Return the monitors that keep a reference to live node state instead of a copy."""
        return [prop for each, prop in self._monitors if _aliases_node_state(each, self._cluster)]

    def after(self, kind: Kind, process: Any) -> None:
        """Evaluate the properties that a step of `process` may have affected."""
        has_work = self._every_step or self._step_properties or self._pasts
        fields = self._fields.get(process.slot) if has_work else None
        changed = fields.find() if fields is not None else set()
        if self._pasts is not None and self._pasts.update(process.slot, changed):
            changed.add(PAST)
        if self._monitors:
            self._run_monitors(process.name)
        if self._with_updates:
            self._check_convergence()
        if not has_work:
            return
        version = self._history.version
        history_changed = version != self._history_version
        self._history_version = version
        # Most steps change nothing that is read.
        if changed or history_changed or self._has_wide_reads:
            for checked in self._every_step:
                is_stale = self._is_stale(checked, process.slot, changed, history_changed)
                if is_stale and (not checked.is_news or checked.is_news(self.world, process.name)):
                    self._evaluate(checked)
        if self._step_properties and (changed or history_changed or kind in self._always_steps):
            self._check_step_properties(process.slot, changed, history_changed)

    def after_fault(self) -> None:
        """Evaluate the invariants and goals that a fault step outside the nodes may affect."""
        for checked in self._every_step:
            if checked.wide:
                self._evaluate(checked)

    def after_wait(self) -> None:
        """Evaluate the invariants and goals that have read the time, which alone has changed."""
        for checked in self._every_step:
            if (-1, TIME) in checked.reads:
                self._evaluate(checked)

    def _is_stale(
        self, checked: CheckedProperty, slot: int, changed: set[str], history_changed: bool
    ) -> bool:
        if checked.wide or (checked.history and history_changed):
            return True
        read = checked.by_slot.get(slot)
        return read is not None and not changed.isdisjoint(read)

    def _check_step_properties(self, slot: int, changed: set[str], history_changed: bool) -> None:
        """Evaluate the `step_always` properties after a step of the process at index `slot`.

        `changed` names the fields that the step changed. A property is evaluated for each step that
        changes what it reads, and for one step more, after which its two worlds agree on that.
        """
        fields = self._fields.get(slot)
        past = {} if fields is None else {slot: self._before[slot]}
        before = LiveWorld(self._cluster, past)
        if self._pasts is not None:
            before.pasts, before.past_values = self.world.pasts, self._pasts.before_step
        for checked in self._step_properties:
            moves = self._is_stale(checked, slot, changed, history_changed)
            if moves or checked.has_moved:
                self._evaluate_step(checked, before)
            checked.has_moved = moves
        if changed and fields is not None:
            self._keep_before(slot)
        self._history.end_step()

    def _evaluate(self, checked: CheckedProperty, is_last: bool = False) -> None:
        prop, reads = checked.prop, set[tuple[int, str]]()
        before = self._snapshot(prop, is_last)
        self.world.reads = reads
        try:
            said = self._judge(prop, self.world)
        finally:
            self.world.reads = None
        self._check_unchanged(prop, before)
        self._record_reads(checked, reads)
        if (-1, TIME) in reads:
            self._cluster.event_queue.on_wait = self._on_wait
        if said is not None:
            if prop.sort is Sort.REACHABLE:
                self.reached.add(prop)
                self._every_step = [each for each in self._every_step if each is not checked]
            else:
                self._record_violation(prop, said)

    def _judge(self, prop: Property, *worlds: Any) -> str | None:
        """Evaluate `prop`. A violation counts only if the state of a search would show it too."""
        if prop.sort is Sort.QUIESCENT:
            return prop.judge_cycles(*worlds)
        said = prop.judge(*worlds)
        if said is None or not self.world.are_messages_read:
            return said
        with overriding(self.world, "shows_lingering", True):
            return prop.judge(*worlds)

    def _snapshot(self, prop: Property, is_last: bool) -> list[tuple[Any, ...]] | None:
        """Return the frozen fields of all nodes, to detect that `prop` modifies one, or None.

        This is slow, so it is done only before the 1st, 2nd, 4th... and last evaluation of `prop`.
        """
        asked = self._evaluations.get(prop, 0) + 1
        if asked & (asked - 1) and not is_last:
            return None
        return [live.fields() for live in self._cluster.nodes]

    def _check_unchanged(self, prop: Property, before: list[tuple[Any, ...]] | None) -> None:
        """Raise `PropertyError` if `prop` has modified a node. It reads live fields, not copies."""
        if before is None:
            return
        for live, fields in zip(self._cluster.nodes, before, strict=True):
            for name, one, other in zip(
                live.kind.happysim_fields, fields, live.fields(), strict=True
            ):
                if not are_equal_but_for_copying(one, other):
                    raise PropertyError(
                        f"property {prop.name} changes {live.name}.{name}, which it is given to "
                        "read; let it work on a copy, such as sorted(...) or list(...)"
                    )

    def _evaluate_step(self, checked: CheckedProperty, before: LiveWorld) -> None:
        reads: set[tuple[int, str]] = set()
        self.world.reads = before.reads = reads
        try:
            said = self._judge(checked.prop, before, self.world)
        finally:
            self.world.reads = before.reads = None
        self._record_reads(checked, reads)
        if said is not None:
            self._record_violation(checked.prop, said)

    def _record_reads(self, checked: CheckedProperty, reads: Reads) -> None:
        self._evaluations[checked.prop] = self._evaluations.get(checked.prop, 0) + 1
        if reads == checked.reads and not checked.wide:
            # The usual case.
            return
        checked.note(reads)
        self._has_wide_reads = any(each.wide for each in self._every_step)
        for slot, names in checked.by_slot.items():
            self._fields[slot].watch(names - {PAST})

    def _record_violation(self, prop: Property, said: str) -> None:
        self.violations.setdefault(prop, said)
        if self.violation is None:
            self.violation = prop, said

    def check_final(self) -> None:
        """Evaluate the invariants once more, and then the end-of-run properties."""
        for checked in list(self._every_step):
            self._evaluate(checked, is_last=True)
        for prop in self._at_end:
            self._check_if_settled(prop)

    def _check_if_settled(self, prop: Property) -> None:
        """Evaluate the end-of-run property `prop`, unless it needs a state that has settled."""
        if prop.sort is Sort.QUIESCENT and not prop.applies_to(self.world):
            return
        if prop.divergence and (continuations := prop.divergence.continuations(self.world)):
            with suppress(AccessorError):  # The property raises it again, with its own name.
                outcome = continuations.outcome(self.world)
                self.answers[outcome.counted_for(prop.name)] += 1
                answer = outcome.answer
                if answer.needs_more_rounds:
                    self._next_stop += _STOP_STEPS * self._steps
                elif answer is Answer.HELD:
                    self._next_stop += self._steps // 2
                if answer is not Answer.FAILS:
                    self._evaluations[prop] = self._evaluations.get(prop, 0) + 1
                    return
        said = prop.judge(self.world)  # type: ignore[arg-type]
        self._evaluations[prop] = self._evaluations.get(prop, 0) + 1
        if said is not None:
            self._record_violation(prop, said)

    def check_convergence_next(self) -> None:
        """Let the next call of `after` check `converges`, which most calls skip."""
        self._next_stop = self._steps

    def _check_convergence(self) -> None:
        """Ask now and then whether the replicas would agree if their updates stopped."""
        self._steps += 1
        if self._steps >= self._next_stop:
            self._next_stop = self._steps + max(_STOP_STEPS, self._steps // _STOP_GROWTH)
            for prop in self._with_updates:
                self._check_if_settled(prop)


_ALWAYS_STEPS = {Kind.FIRE, Kind.ACT, Kind.INVOKE, Kind.START, Kind.CRASH, Kind.RESTART}
_EVERY_STEP = frozenset({Sort.ALWAYS, Sort.REACHABLE})
# A history that violates these stays invalid as it grows, so checking at the end is enough.
_AT_END = frozenset({Sort.LINEARIZABLE, Sort.CONSISTENT, Sort.ISOLATED, Sort.QUIESCENT})


def _aliases_node_state(monitor: object, cluster: Cluster) -> bool:
    """Return whether `monitor` holds a node or a mutable field that later steps will change."""
    fields = [value for live in cluster.nodes for value in live.values.values()]
    inner = (each for value in fields if isinstance(value, dict) for each in value.values())
    mutable = {id(each) for each in (*fields, *inner) if isinstance(each, list | dict | set)}
    waiting = [*attributes_of(monitor).values()]
    for value in islice(waiting, _PARTS_MAX):
        if isinstance(value, LiveView):
            if value._happysim_values is value._happysim_live.values:
                return True
        elif id(value) in mutable:
            return True
        elif isinstance(value, dict | list | tuple | deque):
            waiting += islice(value.values() if isinstance(value, dict) else value, _PARTS_MAX)
    return False
