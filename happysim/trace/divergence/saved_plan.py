"""Reads a trace as a plan (`search/shrinking/plans.py`), with the recorded effects of its steps."""

from __future__ import annotations

from collections.abc import Mapping
from functools import cache
from itertools import takewhile

from happysim.model.actions import action_name
from happysim.model.choice import OF_MESSAGES, Choice, Kind
from happysim.model.message_class import message_class
from happysim.search.shrinking.plans import NO_CAUSE, Step
from happysim.trace.divergence.message_texts import class_of_action, has_record
from happysim.trace.divergence.stale_names import handlers_of, stale_name
from happysim.trace.file.changed_fields import UNCHANGED
from happysim.trace.file.format import Trace
from happysim.worlds.step_lookup import is_skipped
from happysim.worlds.tables.rows import NOWHERE
from happysim.worlds.world import World


class SavedPlan:
    """The plan of `trace`, for the code of the initial state `world`.

    Attributes:
        steps: The steps. The id of each is its index, here and in `fields` and `effects`.
        fields: The fields that each step has changed.
        effects: For each step, a bit for each value that it has given to a field.
        stale: The ids of the steps whose timer or action no longer exists.
        routes: The sender, receiver and class of each message.
        receivers: For each process, the names of its actions whose `over` depends on the state.
    """

    def __init__(self, trace: Trace, world: World) -> None:
        self._tables = world.tables
        self.steps: list[Step] = []
        self.fields: list[frozenset[str]] = []
        self.effects: list[int] = []
        self.stale: set[int] = set()
        self.receivers = [
            {name for e in handlers_of(world, node) for name, it in e.actions.items() if it.over}
            for node in world.tables.names
        ]
        self._bits: dict[tuple[str, str], int] = {}
        # For each field, its recorded values with the id of the step that set each.
        values: dict[str, list[tuple[int, str]]] = {}
        for line in trace.steps:
            choice = Choice.parse(line.choice)
            if choice is None or is_skipped(choice, world):
                continue
            if choice.kind not in OF_MESSAGES and stale_name(line.choice, world):
                self.stale.add(len(self.steps))
            step = self._step(choice, values)
            self.steps.append(step)
            # Timers are left out, because they say little about a node's progress.
            changed = [each for each in line.changed if not each[0].endswith(".timers")]
            for name, text in changed:
                values.setdefault(name, []).append((step.id, text))
            paths = [name.removeprefix(f"{choice.node}.") for name, _ in changed]
            # A path into an adopted object stands for its field, whose whole value is not recorded.
            self.fields.append(frozenset(each.partition(".")[0] for each in paths))
            whole = [each for each, path in zip(changed, paths, strict=True) if "." not in path]
            whole = [(name, text) for name, text in whole if UNCHANGED not in text]
            self.effects.append(
                sum({self._bits.setdefault(e, 1 << len(self._bits)) for e in whole})
            )
        self._named = {name_of(each) for each in self.steps}
        self.routes = {(each.source, each.node, each.label) for each in self.steps}
        self.shown, self.changed = cache(self._shown_by), cache(self._changed_between)

    def is_new(self, step: Step) -> bool:
        """Return whether the trace never names the message class, timer or action of `step`."""
        return name_of(step) not in self._named

    def is_receipt(self, step: Step) -> bool:
        """Return whether `step` is an action that takes a value of the state, such as a message."""
        if step.choice.kind is not Kind.ACT or step.node == NOWHERE:
            return False
        return action_name(step.choice.what) in self.receivers[step.node]

    def _step(self, choice: Choice, values: Mapping[str, list[tuple[int, str]]]) -> Step:
        slots = self._tables.slot_of
        step = Step(len(self.steps), choice, slots.get(choice.node, NOWHERE))
        if choice.kind in OF_MESSAGES:
            source = slots.get(choice.source, NOWHERE)
            return step._replace(source=source, label=message_class(choice.what))
        is_renamed = step.id in self.stale and choice.kind is Kind.ACT and has_record(choice.what)
        if not (self.is_receipt(step) or (is_renamed and any(self.receivers))):
            return step
        cause = _sender(choice.what, values) if has_record(choice.what) else NO_CAUSE
        return step._replace(source=step.node, label=class_of_action(choice.what), cause=cause)

    def _shown_by(self, node: int, state: int) -> int:
        """Return the bits of the recorded values that `node` has in its local `state`."""
        name = self._tables.names[node]
        fields = self._tables.state_text(node, state) if self._bits else ()
        return sum({self._bits.get((f"{name}.{field}", text), 0) for field, text in fields})

    def _changed_between(self, node: int, before: int, after: int) -> set[str]:
        """Return the fields in which two local states of `node` differ."""
        texts = ({*self._tables.state_text(node, each)} for each in (before, after))
        return {field for field, _ in set.symmetric_difference(*texts)}


def name_of(step: Step) -> tuple[object, ...]:
    """Return the message class, timer or action of `step`, or the client whose request it is."""
    kind, what = step.choice.kind, step.choice.what
    if step.label or kind is Kind.ACT:
        return kind is Kind.ACT, step.label or class_of_action(what)
    return kind, action_name(what) if kind is Kind.FIRE else step.node


def _sender(action: str, values: Mapping[str, list[tuple[int, str]]]) -> int:
    """Return the id of the step since which a field holds the argument of `action`, if any.

    `values` has the recorded values of each field so far, each with the step that set it.
    """
    argument, senders = action.partition("(")[2].removesuffix(")"), [NO_CAUSE]
    for history in values.values():
        # An abbreviated value may hold the argument without showing it.
        known = [
            (step, text) for step, text in history if argument in text or UNCHANGED not in text
        ]
        holding = [*takewhile(lambda each: argument in each[1], reversed(known))]
        senders += [step for step, _ in holding[-1:]]
    return max(senders)
