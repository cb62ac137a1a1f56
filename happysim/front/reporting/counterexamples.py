"""Draws the run of a verdict as a diagram that fits on a screen.

`trace/render/diagram.py` draws whichever steps it is given. This module adds what explains the
verdict, such as the values that the property has read, and chooses the steps. It takes the first of
these that fits:

1. All steps, unless programs repeat many of them; see `polls_of`.
2. The steps that the violation depends on, as `outline_of` ranks them. The others are folded.
3. As many of those as fit if their texts are cut short, but at least those of `kept_steps`.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Callable, Container, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from functools import cached_property
from importlib import import_module
from itertools import islice
from typing import Any

from happysim.content.plain_text import plain, unescaped
from happysim.content.styled_text import clip
from happysim.front.reporting.aftermath import with_aftermath
from happysim.front.reporting.explanations import explanation_of
from happysim.front.reporting.results import error_behind, verdict_text
from happysim.model.choice import Kind
from happysim.model.external_control import children_stopped
from happysim.model.message_class import unwrapped
from happysim.model.raised import raised_in
from happysim.sandbox.intercept import patched
from happysim.search.convergence.endings import is_prompt
from happysim.search.runs.call_cost import simulated_step_cost
from happysim.search.schedule import Run, initial_world
from happysim.search.verdict_run import run_of
from happysim.spec.liveness.recovery_search import recoveries_in
from happysim.spec.property import Property
from happysim.spec.suite import Suite
from happysim.spec.verdict import Broken, Holds, Verdict
from happysim.trace.message_origins import never_taken
from happysim.trace.render.cluster_steps import cluster_of
from happysim.trace.render.dependencies import fields_read, last_inputs, last_unmet
from happysim.trace.render.diagram import diagram
from happysim.trace.render.explanation_text import explanation_lines
from happysim.trace.render.outline import Outline, outline_of
from happysim.trace.render.polls import polls_of
from happysim.trace.render.timed_facts import readable
from happysim.trace.render.values_read import last_values
from happysim.trace.render.waiting_handlers import still_waiting_lines

# The most lines of a diagram with its conclusion. With its explanation and all else that a command
# prints about a failure, they are about 100.
DIAGRAM_LINES_MAX = 80
_REPORT_LINES_MAX = 100
# A run of up to so many steps is folded only if it does not fit.
_SHORT_MAX = 40
# The most steps that are drawn of a run that is not minimal, and the least of any run.
_STEPS_MAX = 30
_STEPS_MIN = 5
# The title of a timed run with more steps says how many are timers.
_LONG_STEPS = 100
# The most work for the output of an abridged run, in simulated steps. That is about a second.
_REPEATED_MAX = 2_000
# More routine steps than this are folded if time passes in them.
_ROUTINE_MAX = 5
# A diagram may exceed its lines, up to so many for each step that is never folded.
_KEPT_STEP_LINES = 10
# One in so many steps of an abridged diagram keeps its details.
_DETAILED_SHARE = 4
# The most characters of the values that the property reads, and of each.
_READ_MAX = 400
_VALUE_MAX = 100
_ABRIDGED = " (abridged; `happysim show TRACE` draws all)"
_DEAD = "stuck from here on; one run without new faults continues:"
_GOES_ON = "the run continues without new faults:"
_STOP = "the updates and faults stop here:"
_STOP_PROMPTLY = "the updates and faults stop here, and messages arrive promptly:"
# The most undelivered messages that are named below one step, and the most characters of each.
_UNDELIVERED_MAX = 2
_MESSAGE_MAX = 60

_LinesByStep = Mapping[int, Sequence[str]]


def show(verdict: Verdict | Run, *, fold: bool = True, **look: Any) -> str:
    """Format a verdict, with its counterexample or witness as a space-time diagram.

    Use it as the message of an assertion::

        assert verdict.holds, show(verdict)

    A counterexample from a random run is shorter after `shrink(verdict)`.

    Args:
        verdict: The result of `check`, or a run, of which all steps are drawn.
        fold: Of a long run, draw only the steps that its violation depends on. Draw related
            steps, such as a request and its reply, in one row. With False, every step has a row.
        **look: `width` is the longest line, in characters; by default that of the terminal.
            `ascii=True` uses only ASCII characters, and `color=True` adds ANSI colors.
    """
    if isinstance(verdict, Run):
        with patched(), children_stopped():
            return diagram(verdict, fold=fold, **look)
    spare = _REPORT_LINES_MAX - DIAGRAM_LINES_MAX
    return drawing(verdict, is_whole=not fold, spare=spare, fold=fold, **look)


@patched()
@children_stopped()
def drawing(
    verdict: Verdict,
    *,
    is_whole: bool,
    lines: int = DIAGRAM_LINES_MAX,
    spare: int = 0,
    reason: str = "",
    render: Callable[..., str] = diagram,
    **look: Any,
) -> str:
    """Draw `verdict` with the options `look` of `diagram`, in at most `lines` unless `is_whole`.

    A short run may take `spare` more lines if that shows all of it. A `reason` replaces that of the
    violation. The last call of `render` draws the chosen steps.
    """
    if not isinstance(verdict, Broken | Holds) or verdict.schedule is None:
        suite_notes = [note for note in verdict.notes if getattr(note, "detail", None) is Suite]
        return plain("\nnote: ".join([unescaped(f"{verdict.of.name}: {verdict}"), *suite_notes]))
    if not is_whole and _is_slow_to_repeat(verdict):
        look.setdefault("below", {})  # Most of its output would belong to folded steps.
    picture = _Picture(verdict, reason, render, look)
    return picture.draw() if is_whole else _fitted(picture, lines, spare)


def _is_slow_to_repeat(verdict: Broken | Holds) -> bool:
    """Return whether large adopted objects make it slow to repeat `verdict` for its output."""
    step_cost = simulated_step_cost(initial_world(verdict.of.scenario, verdict.start))
    return step_cost > 1 and step_cost * len(verdict.schedule or ()) > _REPEATED_MAX


class _Picture:
    """The run of a `verdict` with its explanations. `draw` draws any choice of its steps.

    Attributes:
        run: The run. One that is stuck is continued past its violation, to show the damage.
        length: The number of its steps up to the violation.
    """

    def __init__(
        self, verdict: Broken | Holds, reason: str, render: Callable[..., str], look: dict[str, Any]
    ) -> None:
        self.verdict = verdict
        self.ending = "broken" if verdict.broken else "reached"
        if error_behind(verdict) is not None:
            self.ending = "error"
        self._render = render
        self._look = look

        run = run_of(verdict)
        if isinstance(verdict, Broken) and (reason or run.wrong == ""):
            # The reason of a timed property covers the whole period in which it was not satisfied.
            run = replace(run, wrong=reason or verdict.reason)
        self.length = len(run.schedule)
        self.explanation = explanation_of(verdict, run)
        if self.ending == "error":  # That it needs no fault and no race is not worth a line.
            self.explanation = replace(self.explanation, is_replayed=False)
        run = with_aftermath(run, verdict)

        self.has_programs = run.world.tables.has_programs
        is_stuck = (verdict.broken and verdict.of.is_of_liveness) or run.stall is not None
        is_long = verdict.rules.kind.has_times or self.length > _STEPS_MAX
        # Nodes that stop short of their goal, without a cycle of steps that would show why.
        stops_short = (
            is_stuck
            and not self.has_programs
            and (run.stall is not None or verdict.rules.kind.has_times)
        )
        misses_goal = is_stuck or bool(recoveries_in(verdict.of))
        lacks_reason = run.wrong == "" and (is_long or self.has_programs)
        if verdict.broken and (stops_short or lacks_reason):
            run = _with_values(run, verdict)
        elif misses_goal and run.wrong and raised_in(run.wrong) is None:
            run = _with_goal_values(run, verdict.of)
        self.run = run

        # By the number of a step: the lines to print below it.
        self._below: dict[int, Sequence[str]] = dict(_lines_below(run, look.pop("below", None)))
        if verdict.broken and is_long and self.length and not (is_stuck or self.has_programs):
            # The fields that the last step has read may have been set in steps that are folded.
            self._add_last_inputs()
        self._undelivered = never_taken(run) if stops_short else {}

    def _add_last_inputs(self) -> None:
        if inputs := _listed(last_inputs(self.run)):
            self._below[self.length] = [*self._below.get(self.length, ()), f"with {inputs}"]

    @cached_property
    def outline(self) -> Outline:
        """The steps and fields that matter most."""
        return outline_of(self.run, self.verdict.of, self.length, self.explanation)

    def draw(self, shown: Container[int] | None = None, note: str = "", **options: Any) -> str:
        """Draw the steps `shown`, by default all, with `options` of `diagram`.

        `note` ends the title.
        """
        below = self._below_steps(shown)
        options["dead"] = self.length
        options["read"] = self.outline.fields if self.run.stall else ()
        return self._render(
            self.run,
            title=f"{self._title()}{note}",
            shown=shown,
            below=below,
            explanation=self.explanation,
            ending=self.ending,
            **(self._look | options),
        )

    def _title(self) -> str:
        verdict = self.verdict
        # The reason is printed in full below the run.
        heading = verdict_text(verdict, has_reason=False)
        start = f", from the initial state {verdict.start!r}" if verdict.start else ""
        return f"{verdict.of.name}: {heading}{self._timers()}{start}"

    def _timers(self) -> str:
        """Say how many steps of a long timed run are timers, which no shrinker can remove."""
        if self.length <= _LONG_STEPS or self.has_programs or not self.run.kind.has_times:
            return ""
        timers = sum(choice.kind is Kind.FIRE for choice in self.run.schedule[: self.length])
        return f", {timers:,} of them timers" if timers > 1 else ""

    def _below_steps(self, shown: Container[int] | None) -> dict[int, list[str]]:
        """Return the lines below each step, by its number, for a diagram of the steps `shown`."""
        below = {number: list(lines) for number, lines in self._below.items()}
        can_arrive = self.run.stall is not None and not _may_have_lost_messages(self.run)
        fate = "still in flight" if can_arrive else "not delivered"
        for number, messages in self._undelivered.items():
            # Number 0 is the initial state, which is always drawn.
            is_drawn = shown is None or number in shown or number == 0
            if is_drawn and number <= self.length:
                below.setdefault(number, []).extend(_undelivered_lines(messages, fate))
        if self.run.continuation:
            mark = _STOP_PROMPTLY if is_prompt(self.run) else _STOP
            below.setdefault(self.length - self.run.continuation, []).append(mark)
        below_violation = below.setdefault(self.length, [])
        if self.length < len(self.run.schedule):
            below_violation.append(_DEAD if self.run.stall else _GOES_ON)
        return below


def _may_have_lost_messages(run: Run) -> bool:
    """Return whether `run` may have lost a message without a step, which only a timed run can."""
    if not run.kind.has_times:
        return False
    has_fault = any(choice.kind.is_fault or choice.crashing for choice in run.schedule)
    return has_fault or bool(run.world.tables.faults.drops)


def _lines_below(run: Run, given: _LinesByStep | None) -> _LinesByStep:
    """Return the lines that the caller has `given`, or else what adopted objects have printed."""
    if given is not None:
        return given
    # A search has muted adopted objects, so their output is shown here.
    step_notes = import_module("happysim.front.debugging.step_notes")
    output: _LinesByStep = step_notes.output_of_adopted(run)
    return output


def _with_values(run: Run, verdict: Verdict) -> Run:
    """Add to the reason of `run` the last values of the fields that its property reads."""
    text = _values_read(run, verdict.of)
    label = "\nThe goal reads " if run.wrong and text else ""
    return replace(run, wrong=f"{run.wrong}{label}{text}")


def _with_goal_values(run: Run, prop: Property) -> Run:
    """Add to the reason of `run` the values that the goal of `prop` reads where it is unmet."""
    number = last_unmet(run, prop)
    if number is None:
        return run
    prefix = Run(run.schedule[:number], run.worlds[: number + 1], judged=prop, kind=run.kind)
    text = _values_read(prefix, prop)
    when = "" if number == len(run.schedule) else f", after step {number},"
    return replace(run, wrong=f"{run.wrong}\nThe goal reads{when} {text}") if text else run


def _values_read(run: Run, prop: Property) -> str:
    if run.world.tables.has_programs:
        return _listed(last_values(run, of_servers=False))
    return _listed(fields_read(run, prop))


def _listed(values: Iterable[str]) -> str:
    texts = (clip(unescaped(readable(value)), _VALUE_MAX, "...") for value in values)
    return clip(", ".join(texts), _READ_MAX, "...")


def _fitted(picture: _Picture, lines: int, spare: int) -> str:
    """Draw as much of `picture` as fits into `lines`, or all of a short run with `spare` more."""
    verdict = picture.verdict
    lines += len(explanation_lines(picture.explanation, picture.run))
    lines += len(still_waiting_lines(picture.run, picture.ending))
    steps = len(picture.run.schedule)
    # The routine steps of an untimed run were not shrunk away, so they are needed.
    needed = _last_first(0 if verdict.rules.kind.has_times else picture.length)
    is_minimal = bool(needed) and (isinstance(verdict, Holds) or _is_shrunk(verdict))
    steps_max = lines if is_minimal or picture.has_programs else _STEPS_MAX
    is_mostly_needed = steps <= min(len(needed) + _ROUTINE_MAX, steps_max)
    tries_whole = is_mostly_needed and not cluster_of(picture.run)
    room = lines
    if steps == picture.length and steps <= _SHORT_MAX:
        tries_whole = True
        steps_max = _SHORT_MAX
        room = lines + spare
    if tries_whole and not polls_of(picture.run):
        text = picture.draw()
        if _height(text) <= room:
            return text
    text = _folded(picture, needed, steps_max, lines)
    return _cut(text, max(lines, _KEPT_STEP_LINES * picture.outline.kept))


def _is_shrunk(verdict: Broken) -> bool:
    return verdict.minimal or verdict.shortest


def _last_first(steps: int) -> range:
    """Return the numbers of the first `steps` steps, in descending order."""
    return range(steps, 0, -1)


def _folded(picture: _Picture, needed: range, steps_max: int, lines: int) -> str:
    """Draw the steps of `picture` that matter, or else as many as fit into `lines` if cut short."""
    ranked = _ranked_steps(picture, needed, steps_max)
    steps = len(picture.run.schedule)
    if cluster_of(picture.run) is not None:
        # In a cluster of programs, a routine step only carries a message, so nothing is lost.
        shown = set(_last_first(steps)) - set(picture.outline.routine)
        is_short = len(shown) <= _STEPS_MAX and not polls_of(picture.run)
        text = picture.draw(shown) if is_short else None
        size_max = min(len(ranked), steps_max)
    else:
        shown = set(ranked)
        text = picture.draw(shown, _ABRIDGED if len(shown) < steps else "")
        size_max = 2 * len(ranked)
    if text is not None and _height(text) <= lines:
        return text

    # The height grows with the size, so a binary search finds the greatest size that fits.
    size_min = max(_STEPS_MIN, picture.outline.kept)
    sizes = range(size_min + 1, size_max + 1)
    fitting = bisect_right(sizes, lines, key=lambda size: _height(_abridged(picture, ranked, size)))
    return _abridged(picture, ranked, size_min + fitting)


def _ranked_steps(picture: _Picture, needed: range, steps_max: int) -> list[int]:
    """Return the numbers of the steps to draw, the most important first.

    They are those that the violation depends on, and then the others if there are few. Many routine
    steps are left out, unless they are `needed`.
    """
    outline = picture.outline
    all_steps = _last_first(len(picture.run.schedule))
    needless_routine = [number for number in outline.routine if number not in needed]
    is_too_long = len(needless_routine) > _ROUTINE_MAX or len(all_steps) > steps_max
    others = needed if is_too_long else all_steps
    if cluster_of(picture.run) is not None or len(others) > steps_max:
        others = range(0)
    polls = polls_of(picture.run)
    ranked = [number for number in dict.fromkeys([*outline.ranked, *others]) if number not in polls]
    return ranked if picture.has_programs else ranked[: max(steps_max, outline.kept)]


def _abridged(picture: _Picture, ranked: list[int], size: int) -> str:
    """Draw the first `size` of the steps `ranked` with short texts, but the very first in detail.

    If `size` is more than there are steps, each further unit gives one more step its details.
    """
    if len(picture.run.schedule) <= _SHORT_MAX:
        detailed_min = 1  # A short run shows all its steps before it shows details.
    else:
        detailed_min = min(size, len(ranked)) // _DETAILED_SHARE
    detailed = ranked[: max(size - len(ranked), detailed_min)]
    shown = set(ranked[:size])
    return picture.draw(shown, _ABRIDGED, brief=picture.outline.fields, detailed=detailed)


def _height(text: str) -> int:
    return text.count("\n") + 1


def _cut(text: str, most: int) -> str:
    """Leave out the middle of `text` if it has more than `most` lines."""
    lines = text.split("\n")
    half = (most - 1) // 2
    if len(lines) > most:
        lines[half:-half] = [f"... {len(lines) - 2 * half} lines{_ABRIDGED}"]
    return "\n".join(lines)


def _undelivered_lines(messages: Sequence[tuple[str, str]], fate: str) -> Iterator[str]:
    """Describe the `fate` of one step's undelivered `messages`, each a receiver and a text."""
    receivers: dict[str, list[str]] = {}
    for name, text in dict.fromkeys(messages):
        receivers.setdefault(text, []).append(name)
    for text, names in islice(receivers.items(), _UNDELIVERED_MAX):
        message = clip(unescaped(unwrapped(text)), _MESSAGE_MAX, "...")
        yield f"{fate} to {', '.join(names)}: {message}"
    if len(receivers) > _UNDELIVERED_MAX:
        yield f"{fate}: {len(receivers) - _UNDELIVERED_MAX} more"
