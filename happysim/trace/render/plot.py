"""Plots a timeline to an image file. Needs matplotlib.

Each process has a lane, with time to the right. A message is a line that ends in a dot. A crashed
node is grey and a paused one purple; a leader is gold, if its class has a `role` field or an
`is_leader` property. Network faults are drawn above. A ring marks the step that violated or reached
the property, and the reason is below the title. Overlapping labels are omitted.
"""

from __future__ import annotations

import io
import re
from collections.abc import Iterable
from math import nan
from pathlib import Path
from typing import Any

from happysim._files import FileKind, write_output
from happysim.content.plain_text import plain, unescaped
from happysim.errors import HappysimError
from happysim.model.choice import Kind
from happysim.sandbox.installation import install_command
from happysim.search.schedule import Run
from happysim.trace.changes import raised
from happysim.trace.render.time_axis import TimeAxis
from happysim.trace.render.timeline import Message, Moment, Timeline, axis_of, timeline

_WIDTH, _INCHES_A_LANE, _INCHES_AROUND = 12.0, 0.75, 1.3
# The font size of labels, and the maximum width of a letter as a fraction of the plot's width.
_POINTS, _LETTER = 7, 0.0058
_TEXT_MAX = 60
# The maximum length of the reason below the title, and the minimum distance between ticks.
_REASON_MAX, _TICK_ROOM = 150, 0.06
# Labels have a translucent background.
_PAPER = {"facecolor": "white", "alpha": 0.75, "pad": 0.6, "linewidth": 0}
# The maximum number of rows for network faults, and the height of each in lanes.
_ROWS_MAX, _ROW = 6, 0.24
# If there are more messages than this, they are drawn as thin lines.
_MANY = 300

# The label, shape and colour of each mark on a lane. Other kinds are faults.
_MARKS = {
    Kind.FIRE: ("timer", "D", "tab:blue"),
    Kind.ACT: ("action", "s", "tab:blue"),
    Kind.INVOKE: ("client request", "s", "tab:green"),
    Kind.START: ("start", "o", "tab:green"),
    Kind.CRASH: ("crash", "X", "tab:red"),
    Kind.RESTART: ("restart", "o", "tab:orange"),
}
# The colour of each outcome of the last step.
_COLORS = {"broken": "tab:red", "raised": "tab:red", "reached": "tab:green"}
_FAULT = ("other fault or recovery", "P", "tab:red")
# The label, colour and width of each kind of span on a lane.
_SPANS = {
    "leads": ("leader", "gold", 7),
    "down": ("down", "0.35", 9),
    "paused": ("paused", "tab:purple", 5),
}

# The metadata by which a plot is recognized. A file in another format is never replaced.
_CREATOR = "happysim show"
_METADATA: dict[str, dict[str, str | None]] = {
    "png": {"Software": _CREATOR},
    "svg": {"Creator": _CREATOR, "Date": None},
    "pdf": {"Creator": _CREATOR},
}
_SIGNATURES = (
    rf"\A.PNG.*tEXtSoftware\x00{_CREATOR}",
    rf"\A<\?xml.*<dc:title>{_CREATOR}</dc:title>",
    rf"\A%PDF.*/Creator \({_CREATOR}\)",
)
PLOT = FileKind(
    "a PNG, SVG or PDF plot of `happysim show`",
    re.compile("|".join(_SIGNATURES).encode(), re.DOTALL),
)


class PlotError(HappysimError):
    """A plot cannot be made. The message says why, and what to do."""


def plot(run: Run, path: Path, *, title: str = "", ending: str = "broken") -> None:
    """Plot `run` to `path`, whose suffix selects the format (`.png`, `.svg`, `.pdf`).

    `ending` labels the last step, as in a diagram. Raises `PlotError` if matplotlib is missing or
    lacks the format, and `OutputError` if the file cannot be written or holds something else.
    """
    try:
        import matplotlib  # noqa: PLC0415 - optional

        matplotlib.use("Agg")
        from matplotlib import pyplot  # noqa: PLC0415 - optional
    except ImportError:
        raise PlotError(f"a plot needs matplotlib: {install_command('matplotlib')}") from None
    image = io.BytesIO()
    image_format = path.suffix.removeprefix(".").lower() or "png"
    axis = axis_of(run)
    made = timeline(run, axis.place)
    height = _INCHES_AROUND + _INCHES_A_LANE * (len(made.lanes) + _ROW * _rows(made))
    # Make the output reproducible: no dates, and fixed ids instead of random ones.
    with matplotlib.rc_context({"svg.hashsalt": "happysim"}):
        figure, axes = pyplot.subplots(figsize=(_WIDTH, height), layout="constrained")
        try:
            _draw(axes, made)
            _draw_axis(axes, axis)
            reason = _draw_ending(axes, made, run, ending)
            figure.suptitle(_as_text(title), x=0.005, ha="left", fontsize=11)
            axes.set_title(_as_text(reason), loc="left", fontsize=8, color=_COLORS[ending])
            handles, labels = axes.get_legend_handles_labels()
            if handles:
                figure.legend(
                    handles, labels, loc="outside lower center", ncols=9, fontsize=8, frameon=False
                )
            figure.savefig(image, format=image_format, metadata=_METADATA.get(image_format))
        except (OSError, ValueError) as error:
            raise PlotError(f"{path}: cannot be drawn: {error}") from None
        finally:
            pyplot.close(figure)
    write_output(path, image.getvalue(), PLOT)


def _draw_axis(axes: Any, axis: TimeAxis) -> None:
    """Draw ticks at events of the run, labelled with their times."""
    places, texts = zip(*axis.ticks(_TICK_ROOM), strict=True)
    axes.set_xticks(places, texts)
    axes.set_xlabel(axis.label, fontsize=8)
    axes.set_xlim(-0.01, 1.01)


def _draw_ending(axes: Any, made: Timeline, run: Run, ending: str) -> str:
    """Mark the step that violated or reached the property. Return the reason as one line.

    `ending` is "broken" or "reached". The result is "" if there is no reason to show.
    """
    reason = run.wrong if run.wrong is not None else raised(run)
    if reason is None:
        return ""
    ending = ending if run.wrong is not None else "raised"
    (time, lane), color = made.last, _COLORS[ending]
    axes.axvline(time, color=color, linewidth=1.2, zorder=0)
    if made.cycle_from is not None:
        axes.axvspan(made.cycle_from, time, color=color, alpha=0.08, label="cycle, repeats forever")
    elif lane is not None:
        ring = {"s": 150, "facecolor": "none", "edgecolor": color, "linewidth": 1.8, "zorder": 8}
        axes.scatter([time], [lane], clip_on=False, label=f"{ending} by this step", **ring)
    first, *more = reason.splitlines() or [""]
    text = f"{ending}: {first}" if first else ""
    is_cut = more or len(text) > _REASON_MAX
    return f"{text[:_REASON_MAX]} ..." if is_cut else text


class _Row:
    """Places labels without overlaps in one row of a plot that extends to `end`."""

    def __init__(self, end: float) -> None:
        self.end = end
        self._taken: list[tuple[float, float]] = []

    def place(self, time: float, text: str) -> str | None:
        """Reserve room for `text` at `time`. Return its alignment, or None if it does not fit.

        The alignment is matplotlib's "left" or "right": the edge of the text that is at `time`.
        """
        width = self.end * _LETTER * (len(text) + 1)
        side, begin = ("left", time) if time + width <= self.end else ("right", time - width)
        if any(begin < right and left < begin + width for left, right in self._taken):
            return None
        self._taken.append((begin, begin + width))
        return side


def _rows(made: Timeline) -> int:
    """Return the number of rows that the labels of the network faults in `made` need."""
    return 1 + max((row for *_, row in _above(made)), default=-1)


def _above(made: Timeline) -> list[tuple[float, str, str, int]]:
    """Return the time, text, alignment and row of each network fault's label."""
    rows = [_Row(made.end) for _ in range(_ROWS_MAX)]
    found = []
    for time, whole in made.environment:
        text = _short(whole)
        for number, row in enumerate(rows):
            side = row.place(time, text)
            if side is not None:
                found.append((time, text, side, number))
                break
    return found


def _as_text(text: str) -> str:
    """Escape `text` for matplotlib, which would read text between dollar signs as a formula."""
    return plain(unescaped(text)).replace("$", r"\$")


def _short(text: str) -> str:
    text = text.replace("()", "")
    return text if len(text) <= _TEXT_MAX else f"{text[: _TEXT_MAX - 3]}..."


def _draw(axes: Any, made: Timeline) -> None:
    for at, lane in enumerate(made.lanes):
        axes.hlines(at, 0, made.end, color="0.75", linewidth=1, zorder=1)
        for order, (name, (_, color, width)) in enumerate(_SPANS.items(), 2):
            for begin, end in getattr(lane, name):
                axes.hlines(at, begin, end, color=color, linewidth=width, zorder=order)
        _write_beside(axes, made, at)
    _draw_marks(axes, made)
    _draw_messages(axes, made.messages)
    for time, _ in made.environment:
        axes.axvline(time, color="tab:red", linewidth=0.8, linestyle=":", zorder=0)
    for time, text, side, row in _above(made):
        style = {"fontsize": _POINTS, "color": "tab:red", "ha": side, "va": "bottom"}
        style["bbox"] = _PAPER
        axes.text(time, -0.45 - _ROW * row, _as_text(text), **style)
    axes.set_yticks(range(len(made.lanes)), [_as_text(lane.name) for lane in made.lanes])
    axes.set_ylim(len(made.lanes) - 0.5, -0.5 - _ROW * _rows(made))


def _draw_marks(axes: Any, made: Timeline) -> None:
    """Draw the events and spans of all lanes, with a legend entry for each kind."""
    for name, (label, color, width) in _SPANS.items():
        if any(getattr(lane, name) for lane in made.lanes):
            axes.plot([], [], color=color, linewidth=width, label=label)
    by_mark: dict[tuple[str, str, str], list[tuple[float, int]]] = {}
    for at, lane in enumerate(made.lanes):
        for each in lane.moments:
            by_mark.setdefault(_MARKS.get(each.kind, _FAULT), []).append((each.time, at))
    for label, shape, color in (*_MARKS.values(), _FAULT):
        places = by_mark.get((label, shape, color))
        if places:
            times, lanes = zip(*places, strict=True)
            axes.scatter(times, lanes, marker=shape, color=color, s=24, zorder=6, label=label)


def _draw_messages(axes: Any, messages: list[Message]) -> None:
    style = {"color": "tab:gray", "linewidth": 0.8 if len(messages) < _MANY else 0.25}
    # One line with gaps is much faster to draw than a line per message.
    times = [time for each in messages for time in (each.sent, each.time, nan)]
    lanes = [lane for each in messages for lane in (each.source, each.target, nan)]
    axes.plot(times, lanes, zorder=4, **style)
    if messages:
        ends = [each.time for each in messages], [each.target for each in messages]
        axes.scatter(*ends, color="tab:gray", s=12, linewidth=0, zorder=5)
        axes.plot([], [], marker="o", markersize=3.5, label="message (dot: delivery)", **style)


def _write_beside(axes: Any, made: Timeline, at: int) -> None:
    """Label the process with index `at`: its events above its lane, arriving messages below."""
    moments = made.lanes[at].moments
    own = (Kind.FIRE, Kind.ACT, Kind.INVOKE)
    faults = [each for each in moments if each.kind not in own]
    others = [each for each in moments if each.kind in own]
    come = [each for each in made.messages if each.target == at]
    _write(axes, made.end, at - 0.14, "bottom", [*faults, *others])
    _write(axes, made.end, at + 0.14, "top", come)


def _write(
    axes: Any, end: float, height: float, side: str, events: Iterable[Moment | Message]
) -> None:
    """Label `events` in one row at `height`, with the vertical alignment `side`.

    `end` is the plot's right edge. A label that does not fit loses its arguments, or is omitted.
    """
    row = _Row(end)
    for each in events:
        for text in dict.fromkeys((_short(each.text), each.text.partition("(")[0])):
            beside = row.place(each.time, text)
            if beside is not None:
                style = {"fontsize": _POINTS, "ha": beside, "va": side, "zorder": 7}
                style["bbox"] = _PAPER
                axes.text(each.time, height, _as_text(text), **style)
                break
