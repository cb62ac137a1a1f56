"""Finds the steps of one state that explain one event, and those that need no event.

Steps are selected by their names and arguments first, so only their handlers run. Unlike a search,
this includes the deliveries that a node ignores.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from dataclasses import replace
from itertools import chain
from typing import Any, NamedTuple

from happysim.conformance.mapping import Entry, LogError, LogMapping
from happysim.conformance.values import ABSENT, Difference, Record, agrees, differences, unpaired
from happysim.errors import HappysimError
from happysim.model.choice import BUDGET_OF, OF_MESSAGES, OF_NETWORK, Choice, Kind
from happysim.model.message_class import message_class
from happysim.model.waiting.text import answer_names, is_answer
from happysim.worlds.schedule_steps import MessageContent, schedule_step
from happysim.worlds.step_data import Step, fields_of
from happysim.worlds.step_lookup import find, is_skipped, moves_like
from happysim.worlds.tables.rows import is_ignored
from happysim.worlds.world import World

# The arguments of `Faults`, other than budgets, that limit a kind of fault.
_LIMITS = {Kind.DROP: "droppable", Kind.PARTITION: "splits"}


class Outcome(NamedTuple):
    """A `step` that was tried for an event, or None for no step, and the state `after` it.

    It explains the event if `wrong` is empty. Otherwise `blamed` is the line that disagrees.
    """

    step: Step | None
    after: World
    wrong: tuple[Difference, ...] = ()
    blamed: Entry | None = None


class Matcher:
    """Matches events with steps.

    `limits` has the declarations that ruled out a fault. `seen_unlogged` has the names of the steps
    that could be taken without an event.
    """

    def __init__(self, mapping: LogMapping) -> None:
        self.mapping, self.limits, self._messages = mapping, set[str](), dict[Any, Step]()
        self.seen_unlogged = set[str]()

    def outcomes(self, world: World, entry: Entry) -> Iterator[Outcome]:
        """Yield the steps of `world` with the name and the arguments of `entry`, right or wrong."""
        given = entry.event.arguments.items()
        named = [] if entry.choice or not entry.names else self.named(world, entry)
        if not entry.names or (not named and _needs_no_step(world, entry)):
            wrong = tuple(self._fields(world, entry.node, entry.event.state, entry))
            yield Outcome(None, world, wrong, entry)
        elif entry.choice and (found := find(world, entry.choice)):
            yield self._compared(world, entry, *found)
        elif not named:
            for kind in BUDGET_OF.keys() & entry.names:
                self._note_limit(world, entry.choice or Choice(Kind(kind), entry.node))
        for step in named:
            if all(agrees(each, arguments_of(step).get(key, ABSENT)) for key, each in given):
                whole: dict[str, Outcome] = {}
                for found in self._moves(world, step.choice, entry.may_crash):
                    made = self._compared(world, entry, *found)
                    # A handler may write its line, and crash before its effects are complete.
                    logged = whole.setdefault(found[0].choosing, made)
                    yield made if logged.wrong else made._replace(wrong=())

    def named(self, world: World, entry: Entry) -> list[Step]:
        """Return the steps of `world` that have the name or kind, and the sender, of `entry`."""
        steps = self.steps(world, entry.node, entry.names, entry.event.source)
        return [step for step in steps if not entry.names.isdisjoint(_names_of(step))]

    def steps(
        self, world: World, node: str, faults: Collection[str], source: str | None = None
    ) -> Iterator[Step]:
        """Yield what `node`, or else any process, may do next, with the kinds of `faults`.

        No node's handler runs, so its steps lack their `choose` results and may not be enabled.
        """
        tables = world.tables
        kinds = [Kind.DELIVER, *(kind for kind in BUDGET_OF if kind in faults)]
        for name in [node] if node else tables.names:
            slot = tables.slot_of[name]
            state, inbox = tables.cells[slot].values[world.cells[slot]]
            for kind in kinds:
                if kind in OF_MESSAGES:
                    found = (self.message(world, e, kind) for e in tables.network.heads(inbox))
                    yield from (step for step in found if source in (None, step.source))
                elif kind in (Kind.CRASH, Kind.RESTART, Kind.RESET):
                    for text in tables.fault_texts(slot, world.cells[slot], kind):
                        yield Step(world, Choice(kind, name, "", text))
                elif kind not in OF_NETWORK:
                    yield Step(world, Choice(kind, name))
            if source:
                continue
            for event in tables.events(slot, state):
                what: Any = event.what if event.kind in ("fire", "act") else ""
                choice = Choice(Kind(event.kind), name, "", what)
                if choice.kind is Kind.INVOKE:  # Its message may depend on what it chooses.
                    yield from (Step(world, each) for each, *_ in self._moves(world, choice, False))
                else:
                    yield Step(world, choice)
        changes = () if node else tables.fault_budgets.network_faults(world.ledger)
        yield from (Step(world, choice) for _, choice in changes if choice.kind in kinds)

    def message(self, world: World, number: int, kind: Kind = Kind.DELIVER) -> Step:
        """Return the step of `kind` for the message `number`. Its `world` may be an earlier one."""
        if (kind, number) not in self._messages:
            choice = replace(world.tables.arrival(number)[1], kind=kind)
            self._messages[kind, number] = Step(world, choice)
        return self._messages[kind, number]

    def unlogged(self, world: World, uses_up: bool) -> Iterator[Outcome]:
        """Yield the steps of `world` that need no event; with `uses_up`, ignored deliveries too."""
        names = self.mapping.unlogged
        if not names:
            return
        for step in self.steps(world, "", names):
            if not names.isdisjoint((step.name, step.kind, step.node)):
                self.seen_unlogged.add(step.name)
                for choice, slot, move in self._moves(world, step.choice, True):
                    if not getattr(move, "raised", None) and (uses_up or not is_ignored(move)):
                        yield Outcome(Step(world, choice), _after(world, choice, slot, move))

    def _moves(self, world: World, choice: Choice, may_crash: bool) -> Iterator[Any]:
        """Yield `choice` as `World.enabled` does, for each result of its handler; crashes last."""
        tables = world.tables
        if (slot := tables.slot_of.get(choice.node)) is None:
            yield find(world, choice)
            return
        if choice.kind is Kind.DROP and (free := find(world, replace(choice, in_outage=True))):
            yield free
            return
        moves = [*moves_like(tables, slot, world.cells[slot], choice)]
        if choice.kind in (Kind.DROP, Kind.DUPLICATE):
            moves = [move for move in moves if move.choice.kind is choice.kind]
        if choice.kind is Kind.INVOKE and choice.what:
            moves = [each for each in moves if each.choice == choice]
        for move in sorted(moves, key=lambda move: bool(move.choice.crashing)):
            if may_crash or not move.choice.crashing:
                if tables.can_take(world.ledger, move, slot):
                    yield move.choice, slot, move
                elif move.choice.is_fault:
                    self._note_limit(world, move.choice)
        if not moves and choice.kind.is_fault:
            self._note_limit(world, choice)

    def _note_limit(self, world: World, choice: Choice) -> None:
        """Note the arguments of `Faults` that may be why the fault `choice` cannot be injected."""
        faults, left = world.tables.faults, world.faults_left
        names = [e for e in choice.budgets or [BUDGET_OF[choice.kind]] if not left.get(e)]
        down = sum(not each.is_up for each in world.nodes())
        if choice.is_crash and down >= faults.down_max:
            names.append("down_max")
        names += [e for kind, e in _LIMITS.items() if kind is choice.kind and getattr(faults, e)]
        if choice.kind is Kind.CRASH and faults.crashable:
            is_logged = "crash" not in self.mapping.unlogged
            if is_logged and choice.node not in faults.crashable:
                names.append("crashable")
        self.limits |= {f"Faults({name}={getattr(faults, name)!r})" for name in names}

    def _compared(self, world: World, entry: Entry, choice: Choice, *move: Any) -> Outcome:
        """Take the step `choice`, and compare it with `entry` and with the remarks on that."""
        step, event, node = Step(world, choice), entry.event, choice.node
        if raised := getattr(move[1], "raised", None):
            return Outcome(step, world, (Difference("exception", ABSENT, str(raised)),), entry)
        after = _after(world, choice, *move)
        wrong = [*self._fields(world, node, event.before, entry, " before the step")]
        if event.chosen is not None:
            wrong += differences("chosen", event.chosen, step.chosen)
        wrong += self._fields(after, node, event.state, entry)
        for each in entry, *entry.remarks:
            for name, value in each.event.during.items():
                if any(self._fields(world, node, {name: value}, each)):
                    wrong += self._fields(after, node, {name: value}, each)
            if each.event.sent is not None:
                sends = schedule_step(world, after, choice, move[0]).sends
                wrong += _unsent(
                    each.event.sent, [self._sent(world, e) for e in sends], each is entry
                )
            if wrong:
                return Outcome(step, after, tuple(wrong), each)
        return Outcome(step, after)

    def _sent(self, world: World, content: MessageContent) -> Record:
        source, target, message, operation, _ = content
        ends = world.tables.slot_of[source], world.tables.slot_of[target]
        step = self.message(world, world.tables.envelopes.sent(*ends, message, operation))
        return Record(name=step.name, target=target, arguments=Record(step.arguments))

    def _fields(
        self, world: World, node: str, logged: Mapping[str, Any], at: Entry, when: str = ""
    ) -> Iterator[Difference]:
        """Yield the differences between the `logged` fields of `node` and those in `world`."""
        for name, value in logged.items():
            try:
                derive = self.mapping.derived.get(name)
                model = derive(world[node]) if derive else getattr(world[node], name)
            except (AttributeError, HappysimError) as error:
                advice = "leave it out, or define it in derived="
                raise LogError(
                    f"{at.place}: cannot read {node}.{name}: {error}; {advice}"
                ) from None
            yield from differences(f"{node}.{name}{when}", value, model)


def arguments_of(step: Step) -> Record:
    """Return the arguments of `step`. A script's request also has the fields of its message."""
    return Record(step.arguments | (fields_of(step.message) if step.kind is Kind.INVOKE else {}))


def handled_by(world: World, node: str) -> set[str]:
    """Return the names of the messages that `node` handles, with the answers to its calls."""
    kinds = world.node_classes.get(node, ())
    messages = {message for kind in kinds for message in kind.happysim_handlers.messages}
    names = {message.__name__ for message in messages if not is_answer(message)}
    if any(map(is_answer, messages)):
        for callee in chain.from_iterable(world.node_classes.values()):
            for request in callee.happysim_handlers.message_names:
                names.update(answer_names(request))
    return names


def _names_of(step: Step) -> tuple[str, ...]:
    if step.kind is Kind.INVOKE:  # Its text begins with the receiver.
        return step.name, message_class(step.choice.what.partition(" ")[2])
    return step.name, step.kind


def _after(world: World, choice: Choice, slot: int, move: Any) -> World:
    """Take a step. On a duplicating network, a message that is ignored may still arrive again."""
    stays = is_ignored(move) and world.tables.network.kind == "duplicating"
    return world if stays else world.take(choice, slot, move)


def _needs_no_step(world: World, entry: Entry) -> bool:
    """Return whether the model has taken the step of `entry` already, or has no such step."""
    if entry.choice is not None:
        return is_skipped(entry.choice, world)
    if entry.names == {"crash"} != entry.previous and entry.node in world.node_classes:
        return not world[entry.node].is_up
    return entry.names == {"start"} and not entry.previous


def _unsent(logged: Any, sent: list[Record], is_all: bool) -> Iterator[Difference]:
    """Yield how the `logged` messages differ from those that the model has `sent`."""
    extra, missing = unpaired(logged, sent)
    if extra and missing and agrees({**extra[0], "arguments": {}}, like := missing[0]):
        yield from differences(f"sent[{like['name']} to {like['target']}]", extra[0], like)
    elif extra or (is_all and missing):
        yield Difference("sent", extra, missing)
