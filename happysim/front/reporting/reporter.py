"""Reporter: shows counterexamples, verdicts and totals, for every command and for pytest."""

from __future__ import annotations

import math
import time
from collections.abc import Hashable, Iterable, Iterator, Sequence
from dataclasses import dataclass, field, replace
from functools import partial
from pathlib import Path
from typing import Any, NamedTuple

from happysim.content.plain_text import count_of, unescaped
from happysim.content.styled_text import clip
from happysim.front.reporting import search_listener
from happysim.front.reporting.counterexamples import drawing
from happysim.front.reporting.errors_as_text import short_path
from happysim.front.reporting.results import error_behind, possible_causes, verdict_text
from happysim.front.reporting.rows import Row
from happysim.front.reporting.screen import Screen
from happysim.front.reporting.suite_errors import with_suite_advice
from happysim.front.reporting.time_limits import Output, TimeLimits
from happysim.front.reporting.totals import Outcome, totals
from happysim.front.reporting.trace_commands import (
    Origin,
    Saved,
    is_long,
    replayed_trace,
    saved_trace,
)
from happysim.front.reporting.verdict_lines import note_lines, verdict_lines
from happysim.model.choice import Choice
from happysim.model.note import FOUND_IN, ORIGIN, Note, NoteKind
from happysim.sandbox.cap import CutShort
from happysim.sandbox.signals import deferred_interrupt
from happysim.search.programs.run_script import RunScript
from happysim.search.schedule import initial_world
from happysim.search.shrinking.deadline import NO_MEMORY, heartbeat
from happysim.search.timing.early_timers import without_timer_note
from happysim.search.verdict_run import run_of
from happysim.spec.assumptions import assumed_in
from happysim.spec.failure_kinds import kind_of_verdict
from happysim.spec.run_rules import RunKind
from happysim.spec.suite import invariant_of
from happysim.spec.verdict import Broken, Course, Holds
from happysim.trace.file.storage import NOT_SHRUNK
from happysim.trace.minimize import shrink_and_prove

_INTERRUPTED = Note(NoteKind.STOPPED, "interrupted; this is the shortest counterexample so far")
_CAPPED = Note(
    NoteKind.STOPPED,
    "shrinking was cut short by the cap on time, so there may be a shorter run; "
    "`happysim shrink TRACE` goes on",
)
# A shrinker is asked to stop after this part of its time, because it must still check its result.
_SHRINKING_PART = 0.75
# The seconds after Ctrl-C at which shrinking ends.
_SHRINKING_SECONDS = 2.0
_UNSAVED = "not saved: interrupted; check the property again to get its trace"
_SLOW_TO_SAVE = "not saved: cut short by the cap on time; a larger budget has a larger cap"
# An announcement has at most so many lines and characters of its message. The diagram has all.
_MESSAGE_LINES_MAX = 6
_MESSAGE_MAX = 600
# In multiples of `search_listener.PATIENCE`.
_VERY_SLOW = 3
SHRINKING = "shrinking the counterexample"


class Shown(NamedTuple):
    """A drawn verdict: the `text` of its run, and its saved `trace` or why it is `unsaved`.

    Unless it `is_drawn`, the text is one line. `command` draws a run that no diagram shows.
    If it `is_repeat`, another property has reported this failure, and `trace` is that property's.
    """

    verdict: Broken | Holds
    text: str
    trace: Path | None = None
    unsaved: str = ""
    is_drawn: bool = True
    command: str = ""
    is_repeat: bool = False

    @property
    def text_and_command(self) -> str:
        """The text, followed by the command that draws the run, if there is one."""
        return f"{self.text}\ndraw it: {self.command}" if self.command else self.text


@dataclass
class Reporter:
    """Presents results on a `screen`, and saves traces in `folder` unless that is None.

    With `is_full`, every failure gets a diagram, and every diagram has all its steps.
    """

    screen: Screen
    folder: Path | None = None
    is_verbose: bool = False
    is_full: bool = False
    has_written: bool = False
    # By `_key_of`: each counterexample whose trace is saved as it was found, and that trace.
    _kept: dict[Hashable, tuple[tuple[Choice, ...], Saved]] = field(default_factory=dict)
    # The failures that have been announced, and those whose message has been printed too.
    _announced: set[Hashable] = field(default_factory=set)
    _explained: set[Hashable] = field(default_factory=set)

    def __post_init__(self) -> None:
        self._began = time.perf_counter()
        self.limits = TimeLimits(self.screen)

    @property
    def is_slow(self) -> bool:
        """Whether the check has lasted so long that a diagram is unlikely to follow at once."""
        return time.perf_counter() - self._began >= search_listener.PATIENCE

    @property
    def is_very_slow(self) -> bool:
        """Whether the check has lasted so long that a suite draws its first failure at once."""
        return time.perf_counter() - self._began >= _VERY_SLOW * search_listener.PATIENCE

    def write(self, lines: Iterable[str]) -> None:
        """Print `lines`, with an empty line between them and the earlier output."""
        if text := "\n".join(lines):
            self.screen.write(f"\n{text}" if self.has_written else text)
            self.has_written = True

    def keep(self, verdict: Broken, origin: Origin | None) -> None:
        """Save the trace of `verdict` as it was found, in case the process is killed.

        The next trace that is saved for the same failure replaces it.
        """
        if self.folder is not None and replayed_trace(verdict, self.folder):
            return  # It is saved, and must not be deleted as a kept trace is.
        kept, _ = self._kept.get(key := _key_of(verdict), (None, None))
        if kept != verdict.schedule and not self.limits.is_hurried:
            self._kept[key] = verdict.schedule, self._saved(verdict, origin, NOT_SHRUNK)

    def announce(self, verdict: Broken, then: str, origin: Origin | None = None) -> None:
        """Keep the counterexample `verdict`, and print at once that it was found.

        `then` ends the line and says what happens next, such as "shrinking the counterexample".
        """
        if self.is_slow and verdict.of.is_in_suite and verdict.of.scenario.tables.has_programs:
            self.announce_before_keeping(verdict, origin, then)
        else:
            self.keep(verdict, origin)
            self._announce_once(verdict, then)

    def announce_before_keeping(
        self, verdict: Broken, origin: Origin | None, then: str = SHRINKING
    ) -> None:
        """Like `announce`, for a run that may take minutes to save."""
        is_new = _key_of(verdict) not in self._kept
        self._announce_once(verdict, then)
        self.keep(verdict, origin)
        if is_new:
            for line in self._kept_path(verdict):
                self.screen.write(line)

    def _announce_once(self, verdict: Broken, then: str) -> None:
        """Print what is not yet said of `verdict`: a line, and in a slow check its message."""
        prop = verdict.of
        scenario = "" if prop.is_in_suite else str(prop.scenario)
        key = prop.module, invariant_of(prop.name), scenario, verdict.reason
        if key not in self._announced:
            self._announced.add(key)
            steps = count_of(len(verdict.schedule or ()), "step")
            what = "violated" if error_behind(verdict) is None else "an error"
            self.write(self.screen.wrapped(f"{prop.name}: {what} in {steps}; {then}", 0, "red"))
        if self.is_slow and key not in self._explained:
            self._explained.add(key)
            for line in self._explanation(verdict):
                self.screen.write(line)

    def _explanation(self, verdict: Broken) -> Iterator[str]:
        """Yield the beginning of the message of `verdict`, and the path of its unshrunk trace."""
        reason = unescaped(verdict.reason)
        message = clip(with_suite_advice(reason, verdict.of.scenario), _MESSAGE_MAX, "...")
        for line in message.splitlines()[:_MESSAGE_LINES_MAX]:
            yield from self.screen.wrapped(line, 2)
        yield from self._kept_path(verdict)

    def _kept_path(self, verdict: Broken) -> Iterator[str]:
        _, saved = self._kept.get(_key_of(verdict), ((), Saved()))
        if saved.path is not None:
            yield self.screen.styled(f"  its trace, until it is shrunk: {short_path(saved.path)}")

    def shrunk(
        self,
        verdict: Broken,
        seconds: float | None = None,
        quick: bool = True,
        announces: bool = False,
    ) -> Broken:
        """Return `verdict` shrunk for at most `seconds`, or as far as it got otherwise.

        Ctrl-C and the cap on time end it early, and a note says so.
        If it `announces` and shrinking takes long, the failure is printed meanwhile.
        """
        best: list[tuple[Choice, ...]] = [verdict.schedule or ()]
        is_late = False
        # A shrinker looks at `seconds` itself, but only between two candidates.
        seconds_max = math.inf if seconds is None else 2 * seconds + _SHRINKING_SECONDS

        def describe(lasted: float) -> str:
            return f"{count_of(len(best[-1]), 'step')} so far, {lasted:.0f} s"

        def beat() -> bool:
            nonlocal announces, is_late
            if announces and time.perf_counter() - progress.began >= search_listener.PATIENCE:
                announces = False
                with progress.paused():
                    self._announce_once(verdict, SHRINKING)
            progress.update(describe)
            is_late = cap.used > _SHRINKING_PART * cap.seconds
            return is_late or asked.is_set()

        try:
            if not self.limits.is_interrupted:
                with (
                    self.limits.after_ctrl_c(_SHRINKING_SECONDS),
                    self.screen.progress(f"shrinking {verdict.of.name}") as progress,
                    deferred_interrupt(_SHRINKING_SECONDS) as asked,
                    heartbeat(beat),
                    self.limits.shares.phase(verdict.of.scenario, seconds_max) as cap,
                ):
                    shrunk = shrink_and_prove(verdict, best.append, seconds, quick)
                if asked.is_set():
                    self.limits.interrupt()
                    return replace(shrunk, notes=(*shrunk.notes, _INTERRUPTED))
                return replace(shrunk, notes=(*shrunk.notes, _CAPPED)) if is_late else shrunk
        except CutShort as cut:
            if not asked.is_set():
                return self._as_far_as(verdict, best, NO_MEMORY if cut.lacks_memory else _CAPPED)
            self.limits.interrupt()
        except KeyboardInterrupt:
            self.limits.interrupt()
        return self._as_far_as(verdict, best, _INTERRUPTED)

    def _as_far_as(
        self, verdict: Broken, schedules: Sequence[tuple[Choice, ...]], why: Note
    ) -> Broken:
        """Return `verdict` with the last of `schedules`: its own, and those from a shrinker."""
        if len(schedules) > 1:
            shorter = self.limits.attempt(partial(_with_schedule, verdict, schedules[-1]), verdict)
            if shorter is not None:
                verdict = shorter
        return replace(verdict, notes=(*verdict.notes, why))

    def shown(
        self,
        verdict: Broken | Holds,
        place: str = "",
        origin: Origin | None = None,
        *,
        fold: bool = True,
        **options: Any,
    ) -> Shown:
        """Draw the run of `verdict` and save its trace.

        `place` is the file and line of its property, and `origin` sets that up for a replay. With
        `fold`, related steps of programs share a row. `options` are those of `drawing`.
        """
        screen = self.screen
        # Saved first, because drawing runs the user's code once more.
        path, saved, _, page = self._saved(verdict, origin)
        fold = fold and verdict.broken and not self.is_full
        draw = partial(drawing, verdict, is_whole=self.is_full, fold=fold, **screen.look | options)
        notes = [*verdict.notes] if verdict.broken else []
        if verdict.holds:
            lines = [draw()]
        elif drawn := self.limits.attempt(draw, verdict, Output.DIAGRAM, self._say_drawing):
            lines = [drawn]
            notes += _causes_in_steps(verdict)
        else:
            lines = [*screen.wrapped(f"{verdict.of.name}: {verdict_text(verdict)}", 0, "red")]
            remedy = "; `happysim show TRACE` draws it" if path else ""
            why = "interrupted" if self.limits.is_interrupted else "cut short by the cap on time"
            lines += screen.wrapped(f"not drawn: {why}{remedy}")
        for note in dict.fromkeys(notes):
            if _is_origin(note) and not self.is_verbose:
                continue
            if note.detail == FOUND_IN:
                lines += screen.wrapped(f"note: found in {note}")
            elif note.kind is not NoteKind.IGNORED:
                lines += screen.wrapped(f"note: {note}")
        lines += [screen.styled(f"property: {place}")] if place else []
        # Not wrapped, so that the command can be copied.
        lines += [screen.styled(page)] if page and is_long(lines[0]) else []
        lines += [screen.styled(saved)] if saved else []
        return Shown(verdict, "\n".join(lines), path, "" if path else saved)

    def _say_drawing(self) -> None:
        if self.screen.is_terminal:
            self.write(self.screen.wrapped("drawing the run; press Ctrl-C again to skip that"))

    def line(self, verdict: Broken, text: str, origin: Origin | None) -> Shown:
        """Save the trace of `verdict`, for which `text` stands instead of a diagram."""
        path, saved, command, _ = self._saved(verdict, origin)
        text = "\n".join(self.screen.wrapped(text, 0, "red"))
        return Shown(verdict, text, path, "" if path else saved, is_drawn=False, command=command)

    def _saved(self, verdict: Broken | Holds, origin: Origin | None, found: str = "") -> Saved:
        if self.folder is None or error_behind(verdict) is not None:
            return Saved()
        save = partial(saved_trace, verdict, self.folder, origin or Origin(), found)
        _, old = self._kept.get(_key_of(verdict), ((), Saved()))
        output = Output.TRACE if old.path is None else None
        new = self.limits.attempt(save, verdict, output) if isinstance(verdict, Broken) else save()
        if new is None:
            new = Saved(None, _UNSAVED if self.limits.is_interrupted else _SLOW_TO_SAVE)
        self._kept.pop(_key_of(verdict), None)
        if old.path is None or old.path == new.path:
            return new
        if new.path is None:
            return old._replace(text=f"{new.text}\nbefore shrinking, it was {old.text}")
        old.path.unlink(missing_ok=True)
        return new

    def verdicts(self, rows: Sequence[Row]) -> None:
        """Print a line for each of `rows`, and their notes."""
        self.write(verdict_lines(rows, self.screen, self.is_verbose))

    def notes(self, notes: Iterable[Note]) -> None:
        """Print `notes` that concern all verdicts."""
        self.write(note_lines(notes, self.screen, self.is_verbose, indent=0))

    def totals(self, outcomes: Iterable[Outcome], *more: str) -> None:
        """Print the last line of a command: the counts of `outcomes`, then the texts in `more`."""
        self.write(self.screen.wrapped(totals(outcomes, *more)))


def _with_schedule(verdict: Broken, schedule: tuple[Choice, ...]) -> Broken:
    """Return `verdict` with a `schedule` from a shrinker, and with the reason of that run."""
    # Shrinking moves faults, so the original run's continuation does not fit a shorter one.
    is_timed = schedule and verdict.rules.kind is RunKind.TIMED
    course = Course(schedule[-1].at or 0) if is_timed else None
    notes = (*without_timer_note(verdict.notes),)
    shorter = replace(verdict, schedule=schedule, course=course, notes=notes, continuation=0)
    if not verdict.reason:
        return shorter
    return replace(shorter, reason=run_of(shorter).wrong or verdict.reason)


def _causes_in_steps(verdict: Broken | Holds) -> list[Note]:
    """Return the assumptions that `verdict` may rest on, once its steps have been taken.

    No report has them yet if its search still goes on.
    """
    if verdict.schedule is None:
        return []
    tables = initial_world(verdict.of.scenario, verdict.start).tables
    return possible_causes(verdict, assumed_in(tables, verdict.rules.kind))


def _is_origin(note: Note) -> bool:
    """Return whether `note` says which search has found a counterexample."""
    return note.detail == ORIGIN or isinstance(note.detail, RunScript)


def _key_of(verdict: Broken | Holds) -> Hashable:
    """Identify the failure of `verdict`. A search or a shrinker may have copied its property."""
    kind = None
    # A simulation words an error in the model otherwise than its replay does.
    if isinstance(verdict, Broken) and verdict.reason not in (verdict.of.scenario.errors or ()):
        kind = kind_of_verdict(verdict)
    return verdict.of.name, verdict.of.scenario.function, kind


def with_notes(rows: Iterable[Row], is_verbose: bool) -> str:
    """Return "N with a note" for the passes among `rows` that have one, or "" if none has."""
    count = sum(row.has_note for row in rows)
    if not count:
        return ""
    return f"{count} with a note" if is_verbose else f"{count} with a note, which -v shows"


def not_checked(errors: int) -> str:
    """Return "N not checked, see the errors" for this number of `errors`, or "" if it is 0."""
    return f"{errors} not checked, see the errors" if errors else ""
