"""What a user declares about a log, and how its lines become events."""

from __future__ import annotations

import os
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import KW_ONLY, dataclass, field, replace
from pathlib import Path
from typing import Any, Literal, get_args

from happysim.conformance.containers import (
    Writer,
    check_length,
    grepped_files,
    reads_records,
    written_lines,
)
from happysim.conformance.lines import Layout, Part, parts_of
from happysim.conformance.watched_line import WatchedLine
from happysim.content.input_files import is_too_deep, too_deep_text
from happysim.errors import HappysimError
from happysim.histories.formats.encoding import lines_of, text_of, without_colors
from happysim.histories.formats.source import load
from happysim.histories.recording import FileError
from happysim.model.choice import Choice
from happysim.sandbox.panics import exception_or_panic
from happysim.spec.linearizability.limits import LimitReached, Limits
from happysim.spec.property import Property
from happysim.spec.scenario import Scenario, ScenarioLike, scenario_of

Source = str | os.PathLike[str] | Iterable[dict[str, Any]]
NamedOrder = Literal["timestamps", "file", "containers"]


class LogError(HappysimError):
    """A log cannot be read or mapped. The message gives the file, the line and the cause."""


@dataclass(frozen=True)
class Event:
    """What one line of a log says, in the terms of the model. Anything left out may have any value.

    With a `name` or a `choice`, the event is one step. Otherwise it is an observation: `state` is
    compared with the node as it is now, and `during` and `sent` with its last logged step.

    Values are compared as JSON has them. An array agrees with a list, a tuple, a set or the fields
    of a dataclass, and an enum with its name in any case or with its value. An object agrees with a
    dict that has the same keys, and may leave out fields of any other object.

    Attributes:
        node: The node or client script. It is optional if the model has only one.
        name: The `Step.name` or the kind of the step, or a tuple of alternatives.
        source: The sender of the message.
        arguments: Some of the `Step.arguments`.
        chosen: The `Step.chosen`.
        choice: The whole text of the step, as in a trace. It replaces all of the above.
        before: Some fields of the node before the step.
        state: Some fields of the node after the step.
        during: Fields that were logged inside the handler. Each has its value from before the step,
            or from after it.
        sent: All messages that the step sent or, in an observation, some of them. Each is a dict
            with any of the keys `name`, `target` and `arguments`.
    """

    node: str | None = None
    name: str | Sequence[str] | None = None
    _: KW_ONLY
    source: str | None = None
    arguments: Mapping[str, Any] = field(default_factory=dict)
    chosen: Sequence[Any] | None = None
    choice: str | None = None
    before: Mapping[str, Any] = field(default_factory=dict)
    state: Mapping[str, Any] = field(default_factory=dict)
    during: Mapping[str, Any] = field(default_factory=dict)
    sent: Sequence[Mapping[str, Any]] | None = None


def own_format(line: dict[str, Any]) -> Event | None:
    """Return the event of a `line` whose keys are the attributes of `Event`; ignore other keys."""
    given = {key: line[key] for key in Event.__dataclass_fields__ if line.get(key) is not None}
    return Event(**given) if given.keys() & {"name", "choice", "state", "during", "sent"} else None


@dataclass(frozen=True)
class LogMapping:
    """A model, and how to read its logs. Create one with `log_mapping`."""

    # Lets a trace name the scenario, as a property does.
    happysim_maps = True

    scenario: Scenario
    unlogged: frozenset[str]
    derived: Mapping[str, Callable[[Any], Any]]
    order: Callable[[Any], Any] | NamedOrder | None
    properties: Sequence[Property] | None
    function: Callable[[Any], Any] = own_format
    text_key: str | None = None

    def __call__(self, function: Callable[[Any], Event | Sequence[Event] | None]) -> LogMapping:
        """Return the same mapping, with `function` to translate each line."""
        return replace(self, function=function)


def log_mapping(
    scenario: ScenarioLike,
    unlogged: str | Collection[str] = (),
    derived: Mapping[str, Callable[[Any], Any]] | None = None,
    order: Callable[[Any], Any] | NamedOrder | None = None,
    properties: Sequence[Property] | None = None,
    text_key: str | None = None,
    **arguments: Any,
) -> LogMapping:
    """Declare how the logs of a real system relate to the model `scenario`.

    Decorate a function that takes a line's JSON object. It returns an `Event`, a list of events
    that happened in a row, or None for a line that says nothing about the model. Without a
    function, each line has the attributes of `Event` as its keys.

    Args:
        scenario: The model: a function that returns the initial state.
        unlogged: The steps that may happen at any time without a line, by their names, their kinds
            or their nodes: `("tick", "drop", "client")`.
        derived: Further fields for events to name, each as a function of the node.
        order: The order of the events. `"timestamps"`: that of the container runtime's timestamps,
            across all files. `"file"`: that of each file. A function: a sort key for the mapped
            lines of each file. `"containers"`: only that within each container. The default relies
            on the last, but is `Unknown` if the likely order shows a violation.
        properties: The invariants and monitors to check. The default is those over the same
            scenario and arguments, in the modules of the scenario and of the decorated function.
        text_key: A key under which each line also has its text: the prefix of its JSON object, or
            all of it if it has none. Without this, the function sees only the objects.
        arguments: Keyword arguments for the scenario.
    """
    if not (order is None or callable(order) or order in get_args(NamedOrder)):
        known = ", ".join(map(repr, get_args(NamedOrder)))
        raise LogError(
            f"log_mapping(order={order!r}): pass a function of a line, or one of {known}"
        )
    names = frozenset([unlogged] if isinstance(unlogged, str) else unlogged)
    model = scenario_of(scenario, arguments)
    return LogMapping(model, names, derived or {}, order, properties, text_key=text_key)


class Entry:
    """An `event` from `part` of a line of `file`, for a model with the processes `known`.

    `names` are those of its step, and empty for an observation. `remarks` are the later
    observations about this step. `may_crash` says that the node's next step is a crash or a
    restart, and `previous` has the names of its last one. `writer` and `time` are those of its
    `Line`.
    """

    def __init__(self, event: Event, file: str, part: Part, known: Sequence[str]) -> None:
        if not isinstance(event, Event):
            raise LogError(f"the mapping returned {event!r:.60}; return an Event, a list or None")
        for each in event.arguments, event.before, event.state, event.during, *(event.sent or ()):
            if not isinstance(each, Mapping):
                raise LogError(f"expected an object with named values, not {each!r:.60}")
            if is_too_deep(each):  # The mapping may have parsed it from a string.
                raise LogError(too_deep_text())
        self.file, self.line, self.place = file, part.number, f"{file}, line {part.number}"
        self.written = part.line or part.value
        self.writer, self.time = part.written.writer, part.written.time
        self.choice = choice = Choice.parse(event.choice or "")
        if choice is not None:
            bare: Any = {"source": choice.source or None, "arguments": {}, "chosen": None}
            event = replace(event, node=choice.node, name=choice.kind.value, **bare)
        elif event.choice is not None:
            raise LogError(f"{event.choice!r} is not the text of a step, such as 'fire n1 retry'")
        self.names = frozenset([event.name] if isinstance(event.name, str) else event.name or ())
        self.event, self.node = event, event.node or (known[0] if len(known) == 1 else "")
        for name in event.node, event.source:
            if name not in (None, "", *known) or not (self.node or self.names):
                raise LogError(f"the model has no node {name!r}; it has {', '.join(known)}")
        if not self.names and (event.source or event.arguments or event.chosen or event.before):
            raise LogError("an event with a source, arguments, chosen or before needs a name")
        self.remarks, self.may_crash, self.previous = list[Entry](), False, frozenset[str]()


class Log:
    """The `entries` of `source`. `unmapped` has the numbers of its lines that are not events.

    Attributes:
        warnings: For each line that may have been misread, by its number, what is wrong with it.
        doubts: Those of the numbers at which the mapping does not allow for a lost line, each with
            the writer of the line.
        damaged_lines: Those of the numbers whose line is damaged. It may have been a violation.
        damaged: The number of skipped lines that look like events.
        is_text: True if there are lines, but none has a JSON object.
    """

    def __init__(self, source: Source, name: str) -> None:
        self.source, self.name = source, str(source) if _is_file(source) else name
        self.entries, self.unmapped, self.doubts = list[Entry](), list[int](), dict[int, Writer]()
        self.warnings, self.is_text = dict[int, str](), False
        self.damaged_lines = set[int]()
        self.mapped = self.damaged = self._line = self._cut = 0

    def read(self, mapping: LogMapping, known: Sequence[str], limits: Limits) -> None:
        """Read and map the lines, for a model with the processes `known`. Raises `LogError`."""
        found: list[tuple[Any, list[Entry]]] = []
        # By container: the number of its last line that has an event.
        previous: dict[str, int] = {}
        shown = ""
        try:
            parts = self._parts(mapping, limits)
            layout, self.is_text = Layout(parts), {e.value is None for e in parts} == {True}
            for part in limits.each(parts):
                self._line, shown, key = part.number, part.line, mapping.text_key
                line = {**(part.value or {}), key: part.text} if key else part.value
                if entries := self._entries(part, line, layout, mapping, known):
                    found.append((mapping.order(line) if callable(mapping.order) else 0, entries))
                    container = entries[0].writer.container
                    if {"crash"} < entries[0].names:
                        self._allow_lost_line(container, previous.get(container, 0))
                    previous[container] = part.number
                else:
                    self.unmapped.append(part.number)
        except LimitReached:
            raise
        except FileError as error:
            separator = ": " if error.line is None else ", "
            raise LogError(f"{self.name}{separator}{error}") from None
        except exception_or_panic() as error:
            why = error if isinstance(error, HappysimError) else f"the mapping raised {error!r}"
            place = f", line {self._line}" if self._line else ""
            if shown and not isinstance(error, HappysimError):
                why = f"{why} for {shown:.200}"
            raise LogError(f"{self.name}{place}: {why}") from error
        self.mapped = len(found)
        self.entries = [each for _, some in sorted(found, key=lambda e: e[0]) for each in some]
        self._link_entries()
        self._link_crashes_by_time()

    def _allow_lost_line(self, container: str, after: int) -> None:
        """Remove the last doubt about a line of `container`, if it comes `after` that number."""
        # A line that is torn inside its prefix names no container.
        own = [line for line, writer in self.doubts.items() if writer.container in (container, "")]
        if own and own[-1] > after:
            del self.doubts[own[-1]]

    def _link_entries(self) -> None:
        """Link each entry with the last step of its node, from the same container if possible."""
        of_node: dict[str, Entry] = {}
        of_container: dict[tuple[str, str], Entry] = {}
        # If a pod has replaced another, their lines may be in either order.
        starts = {entry.writer.container: entry.time or 0 for entry in reversed(self.entries)}
        for entry in sorted(self.entries, key=lambda entry: starts[entry.writer.container]):
            key = entry.writer.container, entry.node
            earlier = of_container.get(key) or of_node.get(entry.node)
            if entry.names:
                of_container[key] = of_node[entry.node] = entry
            if entry.names and earlier:
                entry.previous = earlier.names
                earlier.may_crash = bool(entry.names & {"crash", "restart"})
            elif not entry.names and (entry.event.during or entry.event.sent):
                if earlier is None:
                    raise LogError(f"{entry.place}: during and sent need an earlier logged step")
                earlier.remarks.append(entry)

    def _link_crashes_by_time(self) -> None:
        """Set `may_crash` by the timestamps too, because unnamed pods may be in any order."""
        steps = [entry for entry in self.entries if entry.names and not entry.writer.container]
        of_node: dict[str, Entry] = {}
        for entry in sorted(steps, key=lambda entry: entry.time or 0):
            if entry.node in of_node and entry.names & {"crash", "restart"}:
                of_node[entry.node].may_crash = True
            of_node[entry.node] = entry

    def _parts(self, mapping: LogMapping, limits: Limits) -> list[Part]:
        source: Any = self.source
        if _is_file(source):
            # A runtime may split a line inside a character, so stray bytes are kept.
            text = without_colors(text_of(load(Path(source), limits), "surrogateescape"))
            for number, line in enumerate(limits.each(lines_of(text)), 1):
                check_length(number, len(line))
            self._cut = text.count("\n") + 1
            texts = limits.each(lines_of(text))
            unwraps = not reads_records(mapping.function, texts, mapping.text_key or "")
            grepped = grepped_files(limits.each(lines_of(text)))
            lines = written_lines(limits.each(lines_of(text)), unwraps, grepped)
            return [*parts_of(limits.each(lines))]
        parts = [Part(number, each) for number, each in enumerate(limits.each(source), 1)]
        for self._line, value, *_ in parts:
            if not isinstance(value, dict):
                raise LogError(f"expected a dict, not {value!r:.60}; for text, give its file")
            if is_too_deep(value):
                raise LogError(too_deep_text())
        return parts

    def _entries(
        self, part: Part, line: Any, layout: Layout, mapping: LogMapping, known: Sequence[str]
    ) -> list[Entry]:
        """Map `line`, which is what the mapping sees of `part`, and warn if that is a guess."""
        is_guess, entries = part.value is not None and not layout.is_usual(part), []
        is_read = part.value is not None and not (is_guess and part.is_in_traceback)
        ambiguous = part.ambiguous_keys()
        watched = WatchedLine(line) if ambiguous or part.keys_of_garbled_values() else None
        if is_read or (part.value is None and mapping.text_key):
            try:
                made = mapping.function(watched or line) or []
                events = made if isinstance(made, list | tuple) else [made]
                entries = [Entry(each, self.name, part, known) for each in events]
            except exception_or_panic():
                # A mapping need not expect the objects that some text quotes.
                if not (is_guess or (part.value and layout.is_alone(part))):
                    raise
                is_read = not is_guess
        if part.has_damaged_bytes:
            self._warn_of_damage(part, "has bytes that are not UTF-8 text")
        elif part.is_left_out:
            self._warn_of_damage(part, "stands for text that journalctl or grep left out; pass -a")
        elif watched and watched.depends_on(ambiguous):
            self._warn_of_damage(part, "has two values for a key that the mapping reads")
        elif not entries and _may_have_lost_event(part, watched):
            self._warn_of_damage(part, "has lost a character, and may have been an event")
        elif entries and part.written.is_garbled:
            self._warn_of_damage(part, "has lost a character where Docker split it")
        elif entries and is_guess:
            self._warn(part, "has an unusual prefix, but was read as an event")
        elif not entries and not is_read:
            is_cut = part.number == self._cut
            if layout.resembles_event(part) or (is_cut and layout.is_start_of_prefix(part)):
                self.damaged += part.number not in self.warnings
                why = "is cut off" if is_cut else "looks like a damaged event"
                self._warn_of_damage(part, f"{why}, and was not checked")
        return entries

    def _warn_of_damage(self, part: Part, problem: str) -> None:
        self.damaged_lines.add(part.number)
        self._warn(part, problem)

    def _warn(self, part: Part, problem: str) -> None:
        if part.number not in self.warnings:
            text = f"{self.name}, line {part.number} {problem}: {part.line:.100}"
            self.warnings[part.number] = text
            self.doubts[part.number] = part.written.writer


def _may_have_lost_event(part: Part, watched: WatchedLine | None) -> bool:
    """Return whether the mapping may have ignored `part` only because it has lost characters."""
    if part.has_garbled_key:
        return True
    garbled = part.keys_of_garbled_values()
    if watched is None or not garbled:
        return False
    # The lost characters may have run on over the next key.
    return watched.depends_on(garbled) or watched.has_missed_key()


def _is_file(source: Source) -> bool:
    return isinstance(source, str | os.PathLike)
