"""Describes the activity of tasks and threads in a step, or in several that share a row."""

from __future__ import annotations

from collections.abc import Container, Iterator, Sequence
from itertools import dropwhile, groupby, islice
from typing import NamedTuple

from happysim.content.plain_text import count_of
from happysim.content.styled_text import Span
from happysim.content.value_diff import common_length
from happysim.model.program_step import (
    Actor,
    Called,
    Cause,
    Ending,
    Executed,
    Role,
    Sent,
    Site,
    Slice,
    StepKind,
    Written,
)
from happysim.trace.render.actor_names import ActorNames, function_of
from happysim.trace.render.conditions import condition_of
from happysim.trace.render.folding import Observed, Origin, is_setup, with_and
from happysim.trace.render.slice_selection import SliceSelection, has_place

_CALLS_MAX, _EDITS_MAX, _OUTPUT_LINES_MAX, _SLICES_MAX = 5, 8, 20, 24
# A server command with at least this many characters is written out only the first time.
_LONG_COMMAND = 150
# When such a command is abbreviated, this many characters are kept before the first difference.
_CONTEXT = 8
# Where a task is cancelled is often the bug, so more of its stack is shown.
_CANCEL_DEPTH = 3
# A clock reading is outdated by one that is this many microseconds later.
_OUTDATED_US, _OUTDATED = 1000, "sent after a clock reading {:.3g} s older than step {}'s"


class Narrated(NamedTuple):
    """The text of one row of a diagram: its `event`, the `notes` beside it, the lines below.

    `paths` are the variables whose changes it shows. `causes` are those of the lines below that an
    abridged row keeps.
    """

    event: str
    notes: tuple[str, ...]
    details: tuple[Span, ...]
    paths: tuple[str, ...]
    causes: tuple[str, ...]


class Narrator:
    """Writes the text for each row of a program's run, in order, without repeating itself.

    If `folds`, it abbreviates connection setup and repeated long commands.
    """

    def __init__(self, steps: Sequence[Observed], becomes: str, dots: str, folds: bool) -> None:
        self._folds = folds
        slices = [each for step in steps for each in step.activity.slices]
        self._signs = becomes, dots
        self._names = ActorNames((each.actor for each in slices), dots)
        self._selection = SliceSelection(steps, folds)
        self._commands: dict[str, int] = {}
        # The most recent sender of a request.
        self._request: Origin | None = None
        self._home: tuple[str, ...] = ()
        self._readings = {e.number: e.origin.clock_us or 0 for e in steps if e.origin}

    def narrate(self, group: Sequence[Observed], watched: Container[str]) -> Narrated:
        """Describe the consecutive steps `group`. The property reads the attributes `watched`."""
        first, cause = group[0], group[0].activity.cause
        step = first.step
        self._home = (step.program, step.peer) if step.commands else (step.program,)
        event, notes = self._event(group), [] if self._is_setup(first) else self._origin(first)
        details = self._interrupted(step.program) if step.kind is StepKind.CRASH else []
        slices = self._selection.of(group)
        paths = tuple(edit.path for part in slices for edit in part.edits)
        # The first slice goes into the row itself if its task or thread is the one that the step
        # resumes.
        resumed = cause.actor if cause and step.kind is not StepKind.CANCEL else None
        if slices and (slices[0].actor is resumed or step.kind is StepKind.CONTINUE):
            event = self._with_slice(event, first, slices[0])
            below = [*self._below(slices.pop(0))]
            if all(style == "note" for _, style in below):
                notes += [text for text, _ in below]
            else:
                details += [(f"  {text}", style) for text, style in below]
        sender = first.origin.actor if first.origin and step.commands else None
        notes += (each.detail for each in step.arrivals if each.kind is StepKind.TIMER)
        tested = (condition_of(part, watched) for each in group for part in each.activity.slices)
        causes = (*self._outdated(first), *(e for e in tested if e and self._names.is_first(e)))
        details += [*self._lines(slices, sender), *((each, "") for each in causes)]
        return Narrated(event, tuple(notes), tuple(details), paths, causes)

    def _outdated(self, first: Observed) -> Iterator[str]:
        """Say so if a packet whose sender read the clock later has overtaken that of `first`."""
        if first.origin and (then := first.origin.clock_us) is not None:
            latest, number = max((e, at) for at, e in self._readings.items() if at <= first.number)
            if latest - then >= _OUTDATED_US:
                yield _OUTDATED.format((latest - then) / 1e6, number)

    def _with_slice(self, event: str, first: Observed, part: Slice) -> str:
        cause = first.activity.cause
        if first.step.kind is not StepKind.TIMER:
            return f"{self._actor(part.actor)} {with_and(self._clauses(part) or ['runs'])}"
        clauses = self._clauses(part)
        if cause is not None and cause.is_sleep:
            return with_and([event, *clauses])
        return f"{event}; it {with_and(clauses)}" if clauses else event

    def _lines(self, slices: Sequence[Slice], sender: Actor | None) -> Iterator[Span]:
        """Yield a sentence and the effects for each of `slices`.

        A slice is a task's work between two switches. Adjacent tasks that do the same share them.
        `sender` is the task that the row already names.
        """
        groups = [[*same] for _, same in groupby(slices, lambda each: each[1:])]
        middle = range(_SLICES_MAX // 3, len(groups) - _SLICES_MAX * 2 // 3)
        left_out = [
            at for at in middle if not any(type(e) is Executed for e in groups[at][0].effects)
        ]
        for at, (first, *others) in enumerate(groups):
            if at in middle and at in left_out:
                if at == left_out[0]:
                    switches = f"{len(left_out)} switches between tasks are"
                    yield (
                        f"({switches if left_out[1:] else 'a switch of tasks is'} left out)",
                        "dim",
                    )
                continue
            name, clauses = self._actor(first.actor), self._clauses(first)
            alike = [self._actor(each.actor) for each in others]
            too = f"; so {'do' if alike[1:] else 'does'} {with_and(alike)}" if alike else ""
            below = [*self._below(first)]
            is_obvious = self._names.is_alone(first.actor) and first.actor.program in self._home
            if clauses or not (is_obvious or (first.actor is sender and not at)):
                yield f"{name} {with_and(clauses or ['runs'])}{too}", ""
            yield from ((f"  {text}", style) for text, style in below)

    def _interrupted(self, program: str) -> list[Span]:
        """Return lines that say where the tasks and threads of `program` were when it crashed."""
        sites = self._selection.sites
        lost = [(each, sites.pop(each)) for each in [*sites] if each.program == program]
        texts = (f"{self._actor(e)} was {self._names.site(at, e)}" for e, at in lost if at.own)
        return [(each, "") for each in islice(texts, _SLICES_MAX)]

    # -- the event -------------------------------------------------------------------------------

    def _event(self, group: Sequence[Observed]) -> str:
        number, step, activity, *_ = group[0]
        if self._is_setup(group[0]) and any(e.step.kind is not StepKind.CONNECT for e in group):
            return "set-up by the driver" if step.commands else "connection set-up"
        if step.kind is StepKind.REQUEST:
            commands = "; ".join(self._command(each, number) for each in step.commands)
            is_echo = step.commands[-1].partition(" ")[0] == step.reply  # as "COMMIT" is
            return f"{commands} => {step.reply}" if step.reply and not is_echo else commands
        if step.kind is StepKind.START:
            return "start"
        if step.kind is StepKind.CONTINUE:
            return "the event loop runs"
        if activity.cause is not None and step.kind is StepKind.THREAD:
            return f"{self._names.peek(activity.cause.actor)} runs"
        if activity.cause is None or step.kind not in (StepKind.CANCEL, StepKind.TIMER):
            return step.detail + (step.reply and f" => {step.reply}")
        if step.kind is StepKind.CANCEL:
            return self._cancellation(activity.cause)
        return self._timer(activity.cause)

    def _is_setup(self, first: Observed) -> bool:
        return self._folds and is_setup(first)

    def _command(self, text: str, number: int) -> str:
        """Return the server command `text` of step `number`, abbreviated if it repeats another."""
        if len(text) < _LONG_COMMAND or not self._folds:
            return text
        shared = ((common_length(text, each), -step) for each, step in self._commands.items())
        length, earlier = max(shared, default=(0, 0))
        if length < _LONG_COMMAND or len(text) - length > length // 2 or -earlier == number:
            self._commands.setdefault(text, number)
            return text
        rest = "" if length == len(text) else text[max(text.rfind(" ", 0, length - _CONTEXT), 0) :]
        return f"{text[: _LONG_COMMAND // 3]}{self._signs[1]} (as in step {-earlier}){rest}"

    def _cancellation(self, cause: Cause) -> str:
        actor = self._actor(cause.actor)
        site = self._names.site(cause.site, cause.actor, _CANCEL_DEPTH)
        woken = ", after it was woken and before it could run" if cause.was_woken else ""
        return f"{actor} is cancelled {site}".rstrip() + woken

    def _timer(self, cause: Cause) -> str:
        actor = self._actor(cause.actor)
        if cause.is_sleep:
            return f"{actor} wakes after {cause.seconds}"
        if cause.actor.role is Role.THREAD:
            return f"the {cause.seconds} timeout of {actor} expires"
        site = self._names.site(cause.site, cause.actor, depth=1, has_source=not cause.site.library)
        return f"a {cause.seconds} timer fires, which {actor} set {site}".rstrip()

    def _origin(self, first: Observed) -> list[str]:
        """Return notes on which task sent the packet of the step `first`, and from which line."""
        if first.origin is None:
            return [f"({first.step.line})"] if first.step.line else []
        actor, site, _ = first.origin
        if not (site.library or (site.own and first.step.commands)):
            return []  # The sender's own step has shown the call site.
        last, self._request = self._request, first.origin if first.step.commands else None
        is_repeated = site.library and not site.is_command and not self._names.is_first(site)
        if is_repeated and self._folds and self._names.is_alone(actor):
            return []
        if last and self._request and last.actor is actor and last.site.own == site.own:
            # The call that sent the previous request goes on, so the outer functions are the same.
            outer = {each.function for each in last.site.library}
            inner = dropwhile(lambda each: each.function in outer, site.library[:-1])
            if site.library and not site.is_command:
                return [self._sending(Site(library=(*inner, site.library[-1])), actor)]
        return [f"by {self._names.actor(actor)} {self._sending(site, actor)}"]

    def _sending(self, site: Site, actor: Actor) -> str:
        if site.is_command and site.own:
            return self._names.site(site._replace(library=()), actor, has_source=False)
        return self._names.site(site, actor, has_source=False)

    def _actor(self, actor: Actor) -> str:
        name = self._names.actor(actor)
        return name if actor.program in (*self._home, name) else f"{actor.program}: {name}"

    # -- slices ----------------------------------------------------------------------------------

    def _clauses(self, part: Slice) -> list[str]:
        calls = [*dict.fromkeys(function_of(e.line) for e in part.effects if type(e) is Called)]
        here = {*map(function_of, part.site.library)}
        calls = [each for each in calls if each not in here]
        if len(calls) > _CALLS_MAX:
            calls[2 : 3 - _CALLS_MAX] = [self._signs[1]]
        is_caller = part.actor.role is Role.TASK or self._names.is_alone(part.actor)
        verb = "calls" if is_caller else "runs"
        clauses = [f"{verb} {', '.join(calls)}"] if calls else []
        if part.ending is Ending.RETURNS:
            is_thread = part.actor.role is Role.THREAD
            return [*clauses, "ends" if is_thread else f"returns {part.outcome}".rstrip()]
        if part.ending is Ending.CANCELLED:
            return [*clauses, "ends with CancelledError"]
        if part.ending is Ending.RAISES:
            return [*clauses, f"raises {part.outcome}"]
        if not has_place(part.site):
            return clauses
        site = self._names.site(part.site, part.actor)
        if part.holder is not None:
            return [*clauses, f"waits for a lock that {self._actor(part.holder)} holds, {site}"]
        return [*clauses, f"{'waits' if part.ending is Ending.WAITS else 'pauses'} {site}"]

    def _below(self, part: Slice) -> Iterator[Span]:
        """Yield the lines for the SQL, output and changes of `part`, a task's stretch of work."""
        written = 0
        for each in part.effects:
            if isinstance(each, Executed):
                yield f"SQL: {each.statement}", ""
            elif isinstance(each, Sent):
                commands, site = "; ".join(each.commands), self._sending(each.site, part.actor)
                yield f"never reaches the server: {commands}, sent {site}", "fault"
            elif isinstance(each, Written):
                lines = each.text.removesuffix("\n").expandtabs().split("\n")
                room = max(_OUTPUT_LINES_MAX - written, 0)
                yield from ((f"{each.stream}: {line}", "") for line in lines[:room])
                written += len(lines)
        if written > _OUTPUT_LINES_MAX:
            more = count_of(written - _OUTPUT_LINES_MAX, "more line")
            yield f"(+{more}; happysim replay shows all)", "dim"
        yield from ((each.text(*self._signs), "note") for each in part.edits[:_EDITS_MAX])
        if len(part.edits) > _EDITS_MAX:
            yield f"(+{count_of(len(part.edits) - _EDITS_MAX, 'more change')})", "note"
