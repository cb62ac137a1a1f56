"""Draws a counterexample, and folds a long one."""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Callable, Container, Iterable, Iterator, Sequence
from dataclasses import replace
from functools import cache, partial
from importlib import import_module
from itertools import islice
from typing import Any

from happysim.content.plain_text import plain
from happysim.content.styled_text import clip
from happysim.front.reporting.aftermath import with_aftermath
from happysim.model.external_control import children_stopped
from happysim.model.message_class import unwrapped
from happysim.sandbox.intercept import patched
from happysim.search.liveness.lassos import run_of
from happysim.search.schedule import Run
from happysim.spec.suite import Suite
from happysim.spec.verdict import Broken, Holds, Verdict
from happysim.trace.message_origins import never_taken
from happysim.trace.minimize import has_times
from happysim.trace.render.cluster_steps import cluster_of
from happysim.trace.render.dependencies import fields_read, last_inputs
from happysim.trace.render.diagram import diagram
from happysim.trace.render.outline import Outline, outline_of
from happysim.trace.render.timed_facts import readable
from happysim.trace.render.values_read import last_values

# The most lines of a diagram with its conclusion. With all else that a command prints about a
# failure, they are at most 100.
DIAGRAM_LINES_MAX, _REPORT_LINES_MAX = 80, 100
# A run of up to so many steps is folded only if it does not fit.
_SHORT_MAX = 40
# The most steps that are drawn of a run that is not minimal, and the least of any run.
_STEPS_MAX, _STEPS_MIN = 30, 5
# More routine steps than this are folded if time passes in them.
_ROUTINE_MAX = 5
# One in so many steps of an abridged diagram keeps its details.
_DETAILED_SHARE = 4
# The most characters of the values that the property reads, and of each.
_READ_MAX, _VALUE_MAX = 400, 100
_ABRIDGED = " (abridged; `happysim show TRACE` draws all)"
_DEAD = "stuck from here on; one run without new faults continues:"
_GOES_ON = "the run continues without new faults:"
# The most undelivered messages that are named below one step, and the most characters of each.
_UNDELIVERED_MAX, _MESSAGE_MAX = 2, 60


def show(verdict: Verdict | Run, *, fold: bool = True, **look: Any) -> str:
    """Format a verdict, with its counterexample or witness as a space-time diagram.

    Use it as the message of an assertion::

        assert verdict.holds, show(verdict)

    A counterexample from a random run is shorter after `shrink(verdict)`.

    Args:
        verdict: The result of `check`, or a run, of which all steps are drawn.
        fold: Of a long run, draw only the steps that its violation depends on. Draw related steps
            of programs, such as a request and its reply, in one row. With False, every step has a
            row.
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
        whole = [each for each in verdict.notes if getattr(each, "detail", None) is Suite]
        return plain("\nnote: ".join([f"{verdict.of.name}: {verdict}", *whole]))
    run = run_of(verdict)
    if isinstance(verdict, Broken) and (reason or run.wrong == ""):
        # The reason of a timed property covers the whole period in which it was not satisfied.
        run = replace(run, wrong=reason or verdict.reason)
    dead, run = len(run.schedule), with_aftermath(run, verdict)
    is_stuck = (verdict.broken and verdict.of.is_of_liveness) or run.stall is not None
    has_programs, given = run.world.tables.has_programs, look.pop("below", None)
    is_open = is_stuck and not has_programs and (run.stall is not None or has_times(verdict))
    is_long = has_times(verdict) or dead > _STEPS_MAX
    if verdict.broken and (is_open or ((is_long or has_programs) and run.wrong == "")):
        run = _with_values(run, verdict)
    # The reason is printed in full below the run.
    heading = replace(verdict, reason="") if isinstance(verdict, Broken) else verdict
    start = f", from the initial state {verdict.start!r}" if verdict.start else ""
    if given is None:  # A search has muted adopted objects, so their output is shown here.
        given = import_module("happysim.front.debugging.step_notes").output_of_adopted(run)
    is_decided = verdict.broken and is_long and dead and not (is_stuck or has_programs)
    if is_decided and (inputs := _listed(last_inputs(run))):
        given = {**given, dead: [*given.get(dead, ()), f"with {inputs}"]}
    undelivered = never_taken(run) if is_open else {}
    fate = "not delivered" if run.stall is None else "still in flight"
    outline = cache(partial(outline_of, run, verdict.of, dead))

    def draw(shown: Container[int] | None = None, note: str = "", **more: Any) -> str:
        below = {number: [*each] for number, each in given.items()}
        for number, messages in undelivered.items():
            if number <= dead and (shown is None or number in shown or not number):
                below.setdefault(number, []).extend(_undelivered_lines(messages, fate))
        goes_on = _DEAD if run.stall else _GOES_ON
        below.setdefault(dead, []).extend([goes_on] if dead < len(run.schedule) else [])
        more |= {"dead": dead, "read": outline().fields if run.stall else ()}
        title = f"{verdict.of.name}: {heading}{start}{note}"
        ending = "broken" if verdict.broken else "reached"
        return render(run, title=title, shown=shown, below=below, ending=ending, **look | more)

    if is_whole:
        return draw()
    # The routine steps of an untimed run were not shrunk away, so they are needed.
    needed = range(0 if has_times(verdict) else dead, 0, -1)
    is_minimal = needed and (verdict.holds or verdict.minimal or verdict.shortest)
    room = lines
    most = lines if is_minimal or has_programs else _STEPS_MAX
    is_short = len(run.schedule) <= min(len(needed) + _ROUTINE_MAX, most) and not cluster_of(run)
    if dead == len(run.schedule) <= _SHORT_MAX:
        is_short, most, room = True, _SHORT_MAX, lines + spare
    if is_short and _height(text := draw()) <= room:
        return text
    return _cut(_folded(run, outline(), needed, most, draw, lines), lines)


def _with_values(run: Run, verdict: Verdict) -> Run:
    """Add to the reason of `run` the last values of the fields that its property reads."""
    read = last_values(run, of_servers=False)
    text = _listed(read if run.world.tables.has_programs else fields_read(run, verdict.of))
    label = "\nThe goal reads " if run.wrong and text else ""
    return replace(run, wrong=f"{run.wrong}{label}{text}")


def _listed(values: Iterable[str]) -> str:
    return clip(", ".join(clip(readable(e), _VALUE_MAX, "...") for e in values), _READ_MAX, "...")


def _folded(
    run: Run, outline: Outline, needed: range, most: int, draw: Callable[..., str], lines: int
) -> str:
    """Return the diagram of `run` with as much as fits into `lines`, and at most `most` steps.

    Routine steps go first, unless they are `needed`. Then texts are cut short, and then the steps
    go that `outline` ranks last. `draw` takes the steps to show, a note for the title and options
    of `diagram`.
    """
    every, is_cluster = range(len(run.schedule), 0, -1), cluster_of(run) is not None
    is_routine = sum(each not in needed for each in outline.routine) > _ROUTINE_MAX
    rest = needed if is_routine or len(every) > most else every
    more = () if is_cluster or len(rest) > most else rest
    ranked = [*dict.fromkeys([*outline.ranked, *more])]
    ranked = ranked if run.world.tables.has_programs else ranked[:most]
    whole = {*every} - {*outline.routine} if is_cluster else {*ranked}
    note = _ABRIDGED if len(whole) < len(every) and not is_cluster else ""
    if (len(whole) <= _STEPS_MAX or not is_cluster) and _height(text := draw(whole, note)) <= lines:
        return text

    def abridged(size: int) -> str:
        """Draw `size` steps briefly. The first are in detail, and one more for each beyond all."""
        # A short run shows all its steps before it shows details.
        least = 1 if len(every) <= _SHORT_MAX else min(size, len(ranked)) // _DETAILED_SHARE
        detailed = ranked[: max(size - len(ranked), least)]
        return draw({*ranked[:size]}, _ABRIDGED, brief=outline.fields, detailed=detailed)

    sizes = range(_STEPS_MIN + 1, (min(len(ranked), most) if is_cluster else 2 * len(ranked)) + 1)
    return abridged(_STEPS_MIN + bisect_right(sizes, lines, key=lambda e: _height(abridged(e))))


def _height(text: str) -> int:
    return text.count("\n") + 1


def _cut(text: str, most: int) -> str:
    """Leave out the middle of `text` if it has more than `most` lines."""
    lines, half = text.split("\n"), (most - 1) // 2
    if len(lines) > most:
        lines[half:-half] = [f"... {len(lines) - 2 * half} lines{_ABRIDGED}"]
    return "\n".join(lines)


def _undelivered_lines(messages: Sequence[tuple[str, str]], fate: str) -> Iterator[str]:
    """Describe the `fate` of one step's undelivered `messages`, each a receiver and a text."""
    receivers: dict[str, list[str]] = {}
    for name, text in dict.fromkeys(messages):
        receivers.setdefault(text, []).append(name)
    for text, names in islice(receivers.items(), _UNDELIVERED_MAX):
        yield f"{fate} to {', '.join(names)}: {clip(unwrapped(text), _MESSAGE_MAX, '...')}"
    if len(receivers) > _UNDELIVERED_MAX:
        yield f"{fate}: {len(receivers) - _UNDELIVERED_MAX} more"
