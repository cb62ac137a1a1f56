"""Fairness labels: which steps count as the same action, and which fairness each one gets.

A label is a choice without its handler's picks: one message on one link, or one timer or action of
one node, with its values of `over`. So `host.choose` is not assumed to be fair. With a view, values
differ from round to round, so a label is a class of messages on one link, or a timer regardless of
its data, except that each method's waits have labels of their own. A label is *owed* if weak or
strong fairness applies to it.

An outcome of an action that changes nothing is a stuttering step. As with `WF_vars` in TLA+, it
neither makes the action enabled nor counts as taking it, so it gets an optional label.

A step that resets a timer satisfies that timer's fairness, because heartbeats can postpone an
election forever. The timer must still fire only if a `strongly_fair` rule names it.

A handler that can go on is as urgent as a message: no `patient` rule holds it back, and each lets
it go first. It is strongly fair, because its condition may be true only now and then, and only a
message that arrives in that very instant could overtake it. It is not a timeout, so `unfair`
covers it only if that names its node.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from dataclasses import replace
from typing import NamedTuple

from happysim.content.wrong_names import misspelled
from happysim.model.actions import action_name
from happysim.model.choice import OF_MESSAGES, REPAIRS, Choice, Kind
from happysim.model.message_class import declared_class
from happysim.model.script import CHOOSE
from happysim.model.timer import (
    ANY_TIMER,
    BEGIN,
    SCRIPT_TIMERS,
    WAKE,
    aliases_of,
    is_named,
    name_of,
)
from happysim.model.timer_names import timer_names_in
from happysim.model.waiting.text import answer_names, is_answer, is_answer_name
from happysim.search.liveness.graph import FAULT, OWED, PATIENT, STRONG, Graph
from happysim.spec.liveness.fairness import Duty, Fairness
from happysim.spec.property import Property, PropertyError
from happysim.step.process import NodeProcess
from happysim.worlds.tables.rows import FAIL, IGNORED, Move
from happysim.worlds.tables.tables import Tables

_FLAGS = {
    "eventual_synchrony": OWED,
    "weakly_fair": OWED,
    "strongly_fair": OWED | STRONG,
    "unfair": 0,
}
# The name in the label of a failing node's crash, which is its only possible step.
_FAILED = "(failed)"
_KINDS = frozenset(kind.value for kind in Kind if kind.is_fault or not kind.is_timed)
_OF_HANDLERS = (Kind.DELIVER, Kind.FIRE, Kind.ACT)


class Label(NamedTuple):
    """The identity of an action for fairness: steps with equal labels count as the same action.

    `name` is the class of a message, a timer or an action. No fairness applies if `is_optional`.
    The timer of a wait also has `aliases`, as in `DataTimer`.
    """

    kind: Kind
    node: str
    source: str
    name: str
    content: str
    is_optional: bool
    aliases: tuple[str, ...] = ()

    @property
    def is_wake(self) -> bool:
        return self.kind is Kind.FIRE and self.name == WAKE

    def fits(self, rule: Fairness, taken: Collection[str]) -> bool:
        """Return whether `rule` applies. The names in `taken` mean other steps than waits."""
        if rule.how == "eventual_synchrony":
            return self.kind in REPAIRS
        if self.is_wake and rule.how == "unfair":
            return self.node in rule.steps
        if not self.kind.is_fault and (not rule.steps or self.node in rule.steps):
            return True
        words = [self.kind.value] if self.kind.is_fault else [self.kind.value, self.name]
        if self.kind is Kind.ACT:
            words.append(self.content)
        if self.kind is Kind.FIRE:
            words += [
                alias for alias in self.aliases if rule.how == "patient" or alias not in taken
            ]
        return any(word in rule.steps or f"{self.node} {word}" in rule.steps for word in words)


class Labels:
    """Numbers the fairness labels of `prop`: steps with one label count as the same action.

    `graph` uses the same numbers. Raises `PropertyError` if a fairness rule names something that
    the scenario does not have.
    """

    def __init__(self, tables: Tables, prop: Property, graph: Graph | None = None) -> None:
        self.tables, self.graph, self.rules = tables, graph, prop.liveness.rules
        self.by_content = prop.liveness.view is None
        self.values: list[Label] = []
        self.flags: list[int] = []
        self._numbers: dict[Label, int] = {}
        self._of_choices: dict[tuple[str, bool, bool, tuple[str, ...]], int] = {}
        self._patience: dict[int, Fairness] = {}
        self._variants: dict[tuple[int, ...], int] = {}
        # The timers that must fire even if they keep being reset.
        self._insistent: set[int] = set()
        self._timers = [
            sorted(_declared(tables, at)[0] - {ANY_TIMER}, key=len)
            for at in tables.slot_of.values()
        ]
        # An action or a remote method keeps its name, although it may also wait.
        self._taken = {*tables.names, *_KINDS}
        for slot in tables.slot_of.values():
            self._taken.update(*_declared(tables, slot))
        for rule in self.rules:
            _check(rule, tables, prop.name)

    def unmatched_names(self) -> list[str]:
        """Return the names in the rules that match none of the steps that were computed so far."""
        steps = [self.values[self.of(choice)] for choice in self.tables.known_choices()]
        return [
            name
            for rule in self.rules
            for name in rule.steps
            if name not in self._taken and name.rpartition(" ")[2] not in _KINDS
            if not any(step.fits(replace(rule, steps=(name,)), self._taken) for step in steps)
        ]

    def in_state(self, choice: Choice, state: int) -> Choice:
        """Return `choice` with the timer that it fires in the local `state` of its node, if any.

        `of` needs that, because the text of a wait's timer does not name all its methods.
        """
        if choice.kind is Kind.FIRE:
            value = self.tables.states[self.tables.slot_of[choice.node]].values[state]
            for timer in getattr(value, "timers", ()):
                if aliases_of(timer) and timer == choice.what:
                    return replace(choice, what=timer)
        return choice

    def of_move(
        self, slot: int, cell: int, choice: Choice, move: Move | int, is_optional: bool
    ) -> int:
        """Like `of`, for a step of process `slot` from its `cell`."""
        if choice.kind is Kind.FIRE:
            choice = self.in_state(choice, self.tables.state(slot, cell))
        return self.of(choice, move, is_optional)

    def without_resets(self, label: int) -> int:
        """Return the label of which `label` may be a `variant`."""
        return self._numbers[self.values[label]]

    def name_of(self, label: int) -> str:
        """Return the name by which any rule can refer to the steps with `label`."""
        value = self.values[label]
        names = [alias for alias in value.aliases[:2] if alias not in self._taken]
        return names[-1] if names else value.name

    def of(self, choice: Choice, move: Move | int | None = None, is_optional: bool = False) -> int:
        """Return the number of the fairness label of the enabled `choice`, whose result is `move`.

        With `is_optional`, return a label to which no fairness applies.
        """
        if choice.crashing and choice.kind is Kind.FIRE:
            timer = self.of(Choice(Kind.FIRE, choice.node, "", choice.what))
            if rule := self._patience.get(timer):
                # A crash in its handler must wait as the timer does.
                return self._number(self.values[timer]._replace(kind=Kind.CRASH), rule)
        if choice.crashing:
            # This is a fault. It is not owed, and does not count as taking the handler's event.
            choice, is_optional = Choice(Kind.CRASH, choice.node), False
        fails = isinstance(move, Move) and move.cost == FAIL
        if choice.kind is Kind.FIRE and isinstance(move, Move) and move.cost > IGNORED:
            is_optional = True  # a fault inside a program
        aliases = aliases_of(choice.what)
        key = str(choice), fails, is_optional, aliases
        known = self._of_choices.get(key)
        if known is None:
            name = _FAILED if fails else self._name(choice)
            has_content = (self.by_content or choice.kind is Kind.ACT) and not choice.is_fault
            content = str(choice.what) if has_content or choice.kind is Kind.MEND else ""
            route = choice.kind, choice.node, choice.source
            label = Label(*route, name, content, is_optional, aliases)
            known = self._of_choices[key] = self._number(label)
        return known

    def with_content(self, label: int, content: str) -> int:
        """Return the label that is like `label` of a message or a timer, but has this `content`."""
        return self._number(self.values[label]._replace(content=content))

    def untakeable(self) -> int:
        """Add and return a label that no step takes, and that is weakly fair under any rules.

        A fair run cannot stay forever in states that enable it.
        """
        return self._add(Label(Kind.ACT, "", "", "", "", is_optional=False), OWED)

    def _add(self, label: Label, flags: int) -> int:
        self.values.append(label)
        self.flags.append(flags)
        if self.graph is not None:
            self.graph.add_label(flags)
        return len(self.values) - 1

    def stutters(self, slot: int, cell: int, move: Move | int) -> bool:
        """Return whether `move` is a stuttering step: an outcome of an action that has no effect.

        `cell` numbers the local state and inbox of process `slot` before it.
        """
        if not isinstance(move, Move) or move.cell != cell or move.choice.kind is not Kind.ACT:
            return False
        if move.sends or move.record or move.cost:
            return False
        if self.tables.network.kind == "duplicating":
            # The cell does not show a message that the node sends to itself again.
            own, _ = self.tables.own_effects(slot, self.tables.state(slot, cell))
            if any(each.own for each in own if each.choice == move.choice):
                return False
        return not _timers_reset_by(self.tables, slot, cell, move)

    def reset_timers(self, slot: int, cell: int, move: Move) -> tuple[Choice, ...]:
        """Return the timers that the step `move` of process `slot` resets, satisfying fairness.

        Those that a `strongly_fair` rule names are left out, because they must fire all the same.
        """
        timers = _timers_reset_by(self.tables, slot, cell, move)
        return timers and tuple(each for each in timers if self.of(each) not in self._insistent)

    def variant(self, label: int, reset_timers: tuple[Choice, ...]) -> int:
        """Return the graph's label for a step with `label` that resets `reset_timers`."""
        if not reset_timers:
            return label
        return self.variant_that_pays(label, sorted({*map(self.of, reset_timers)}))

    def variant_that_pays(self, label: int, paid: Sequence[int]) -> int:
        """Return the graph's label for a step with `label` that counts as taking `paid` too."""
        if not paid:
            return label
        key = label, *paid
        if key not in self._variants:
            number = self._variants[key] = len(self.values)
            self.values.append(self.values[label])
            self.flags.append(self.flags[label])
            if label in self._patience:
                self._patience[number] = self._patience[label]
            if self.graph is not None:
                self.graph.add_variant(label, key[1:])
        return self._variants[key]

    def duty(self, choice: Choice) -> Duty:
        """Return what the fairness rules demand of the timer, action or repair `choice`."""
        label = self.of(choice)
        flags = self.flags[label]
        # Any other timer is treated fairly if it is reset instead.
        is_strong = label in self._insistent or (flags & STRONG and choice.kind is not Kind.FIRE)
        return Duty(bool(flags & OWED), bool(is_strong), bool(flags & PATIENT))

    def of_cell(self, slot: int, cell: int) -> list[int]:
        """For the native library: return the fairness labels of `Tables.moves(slot, cell)`."""
        free, others = self.tables.moves(slot, cell)
        return [
            self.variant(
                self.of_move(slot, cell, move.choice, move, self.stutters(slot, cell, move)),
                self.reset_timers(slot, cell, move),
            )
            for move in (*free, *others)
        ]

    def of_ledger(self, fault_state: int) -> list[int]:
        """For the native library: return the fairness label of each allowed partition or heal."""
        faults = self.tables.fault_budgets.network_faults(fault_state)
        return [self.of(choice, after) for after, choice in faults]

    def waits_for(self, timer: int, other: int) -> bool:
        """Return whether `timer` must not fire while the step `other` is enabled. Both are labels.

        `timer` must be covered by a `patient` rule, which lets messages arrive before it fires.
        """
        step = self.values[other]
        node = self.values[timer].node
        awaits = self._patience[timer].awaits
        if not (step.kind is Kind.DELIVER or step.is_wake) or not self.flags[other] & OWED:
            return False
        if step.is_wake:
            return True
        return awaits is None or step.source == node or (step.node == node and step.name in awaits)

    def awaits(self, timer: int, message: str) -> bool:
        """Return whether `timer`, a label under a `patient` rule, lets `message` arrive first.

        `message` is the text of a message to the timer's node.
        """
        return _class_of(message) in (self._patience[timer].awaits or ())

    def _name(self, choice: Choice) -> str:
        if choice.kind in OF_MESSAGES:
            return _class_of(choice.what)
        if choice.kind is Kind.FIRE:
            timers = reversed(self._timers[self.tables.slot_of[choice.node]])
            return next((each for each in timers if is_named(choice.what, [each])), choice.what)
        return action_name(choice.what) if choice.kind is Kind.ACT else ""

    def _number(self, label: Label, patience: Fairness | None = None) -> int:
        if label in self._numbers:
            return self._numbers[label]
        number = self._numbers[label] = len(self.values)
        owed = OWED if not label.kind.is_fault or label.name == _FAILED else 0
        is_named_by_rule = False
        if patience is not None:
            self._patience[number] = patience
        for rule in self.rules:
            if not label.fits(rule, self._taken):
                continue
            if rule.how != "patient":
                owed, is_named_by_rule = _FLAGS[rule.how], bool(rule.steps)
            elif label.kind is Kind.FIRE and label.name not in (WAKE, BEGIN):
                self._patience[number] = rule
        if label.is_wake and owed and not any(WAKE in rule.steps for rule in self.rules):
            owed |= STRONG
        if is_named_by_rule and owed & STRONG:
            self._insistent.add(number)
        flags = (FAULT if label.kind.is_fault else 0) | (PATIENT if number in self._patience else 0)
        return self._add(label, flags if label.is_optional else flags | owed)


def _timers_reset_by(tables: Tables, slot: int, cell: int, move: Move) -> tuple[Choice, ...]:
    """Return the timers that the step `move` of process `slot` resets, as choices to fire them.

    `cell` numbers the local state and inbox before the step. Replacing a timer by another of the
    same name, and of the same method, counts as a reset.
    """
    choice, states = move.choice, tables.states[slot].values
    timers = getattr(states[tables.state(slot, cell)], "timers", ())
    if not timers or choice.kind not in _OF_HANDLERS or move.raised is not None or choice.crashing:
        return ()
    fired = choice.what if choice.kind is Kind.FIRE else None
    after = states[tables.state(slot, move.cell)].timers
    if after == timers and not move.delays:
        return ()
    untouched = {*after} - {timer for timer, _, _ in move.delays}
    # A handler that can go on has no delay that could begin again.
    names = {(name_of(timer), aliases_of(timer)) for timer in after if name_of(timer) != WAKE}
    return tuple(
        Choice(Kind.FIRE, choice.node, "", timer if aliases_of(timer) else str(timer))
        for timer in timers
        if timer != fired
        and timer not in untouched
        and (name_of(timer), aliases_of(timer)) in names
    )


def _class_of(message: str) -> str:
    name = declared_class(message)
    return name if is_answer_name(name) else name.rpartition(".")[2]


def _declared(tables: Tables, slot: int) -> tuple[set[str], set[str], set[str]]:
    """Return the names of the timers, the actions and the message classes of process `slot`."""
    process = tables.processes[slot]
    if not isinstance(process, NodeProcess):
        return {*SCRIPT_TIMERS}, {CHOOSE}, {"answer"}
    versions = [each.kind.happysim_handlers for each in process.versions]
    actions = [action for each in versions for action in each.actions.values()]
    received = {kind for each in versions for kind in each.receives}
    messages = {kind.__name__ for kind in received if not is_answer(kind)}
    if any(map(is_answer, received)):
        messages.update(_answers_in(tables))
    return (
        {name for each in versions for name in each.timers},
        {each.name for each in actions} | {step for each in actions for step, _ in each.constant},
        messages,
    )


def _answers_in(tables: Tables) -> Iterator[str]:
    """Yield the names of the answers that the nodes of `tables` may give to a node's call."""
    for node in tables.nodes:
        for version in node.versions:
            for request in version.kind.happysim_handlers.message_names:
                yield from answer_names(request)


def _check(rule: Fairness, tables: Tables, name: str) -> None:
    """Reject unknown names in `rule`, because a misspelt rule would silently match no step."""
    if tables.externals:
        return  # Their timers are not known until they are set.
    steps, classes = set(tables.names), set[str]()
    for node, slot in tables.slot_of.items():
        timers, actions, messages = _declared(tables, slot)
        process = tables.processes[slot]
        if isinstance(process, NodeProcess):
            versions = process.versions
            timers = {name for version in versions for name in timer_names_in(version.kind)}
        words = timers if rule.how == "patient" else timers | actions | messages | _KINDS
        steps |= words | {f"{node} {word}" for word in words}
        if rule.how in ("weakly_fair", "strongly_fair") and tables.has_waiting_handlers:
            steps.add(WAKE)
        classes |= messages
    what = "timer" if rule.how == "patient" else "timer, action, message, node or kind of choice"
    for named, known, sort in ((rule.steps, steps, what), (rule.awaits, classes, "message")):
        for each in named or ():
            if each not in known:
                like = misspelled(each, known, likeness=0)
                advice = f"; the nearest is {like!r}" if like else ""
                raise PropertyError(f"{name}: {rule}: the scenario has no {sort} {each!r}{advice}")
