"""Plots a timeline to an image file. Needs matplotlib.

Each process has a lane, with time to the right. A message is a line that ends in a dot. A crashed
node is grey and a paused one purple; a leader is gold, if its class has a `role` field or an
`is_leader` property. Network faults are drawn above. A ring marks the step that violated or reached
the property, and the reason is below the title. Overlapping labels are omitted.
"""

from __future__ import annotations

from collections.abc import Iterable
from math import nan
from pathlib import Path
from typing import Any

from happysim.content.plain_text import plain
from happysim.errors import HappysimError
from happysim.model.choice import Kind
from happysim.search.schedule import Run
from happysim.trace.changes import raised
from happysim.trace.render.time_axis import TimeAxis
from happysim.trace.render.timeline import Message, Moment, Timeline, timeline

_WIDTH, _INCHES_A_LANE, _INCHES_AROUND = 12.0, 0.75, 1.3
# Texts: their size, and how much of the width of a picture a letter takes, at the most.
_POINTS, _LETTER = 7, 0.0058
_TEXT_MAX = 60
# The reason below the title, and how far from each other two ticks stand at the least.
_REASON_MAX, _TICK_ROOM = 150, 0.06
# What lies under a text shows through a little.
_PAPER = {"facecolor": "white", "alpha": 0.75, "pad": 0.6, "linewidth": 0}
# Rows for what befell the network, and how high each is, in lanes.
_ROWS_MAX, _ROW = 6, 0.24
# Beyond so many messages they are drawn thin.
_MANY = 300

# Marks on lanes: what they stand for, their shape and their colour. Other kinds are faults.
_MARKS = {
    Kind.FIRE: ("timer", "D", "tab:blue"),
    Kind.ACT: ("action", "s", "tab:blue"),
    Kind.INVOKE: ("client request", "s", "tab:green"),
    Kind.START: ("start", "o", "tab:green"),
    Kind.CRASH: ("crash", "X", "tab:red"),
    Kind.RESTART: ("restart", "o", "tab:orange"),
}
# What a last step did, and its colour.
_COLORS = {"broken": "tab:red", "raised": "tab:red", "reached": "tab:green"}
_FAULT = ("other fault or recovery", "P", "tab:red")
# Spans on lanes: what they stand for, their colour and their width.
_SPANS = {
    "leads": ("leader", "gold", 7),
    "down": ("down", "0.35", 9),
    "still": ("paused", "tab:purple", 5),
}


class PlotError(HappysimError):
    """A picture that cannot be made; the message says why, and what to do."""


def plot(run: Run, path: Path, *, title: str = "", ending: str = "broken") -> None:
    """Draw a run into a file; its suffix says the format (`.png`, `.svg`, `.pdf`).

    `ending` is the word for what its last step did to the property, as in a diagram.
    Raises `PlotError` where matplotlib is missing or the file cannot be written.
    """
    try:
        import matplotlib  # noqa: PLC0415 - optional

        matplotlib.use("Agg")
        from matplotlib import pyplot  # noqa: PLC0415 - optional
    except ImportError:
        raise PlotError("a plot needs matplotlib: pip install matplotlib") from None
    timed = timeline(run)
    axis = TimeAxis(timed.moments(), is_timed=timed.is_timed)
    made = timed.placed(axis.place)
    height = _INCHES_AROUND + _INCHES_A_LANE * (len(made.lanes) + _ROW * _rows(made))
    # The same bytes for the same run: no dates, and numbers in place of random names.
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
            metadata = {"Date": None} if path.suffix == ".svg" else {}
            figure.savefig(path, metadata=metadata)
        except (OSError, ValueError) as error:
            raise PlotError(f"{path}: cannot be drawn: {error}") from None
        finally:
            pyplot.close(figure)


def _draw_axis(axes: Any, axis: TimeAxis) -> None:
    """Ticks at moments of the run, with their times."""
    places, texts = zip(*axis.ticks(_TICK_ROOM), strict=True)
    axes.set_xticks(places, texts)
    axes.set_xlabel(axis.label, fontsize=8)
    axes.set_xlim(-0.01, 1.01)


def _draw_ending(axes: Any, made: Timeline, run: Run, ending: str) -> str:
    """Mark the step that broke the property or reached it; return what was wrong, on one line."""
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
    """Texts beside each other in one row of a picture that goes on to `end`."""

    def __init__(self, end: float) -> None:
        self.end = end
        self._taken: list[tuple[float, float]] = []

    def place(self, time: float, text: str) -> str | None:
        """Whether a text stands to the "left" or the "right" of its time; None: there is no room.

        It is the side at which it is aligned with its time, as matplotlib calls it.
        """
        width = self.end * _LETTER * (len(text) + 1)
        side, begin = ("left", time) if time + width <= self.end else ("right", time - width)
        if any(begin < right and left < begin + width for left, right in self._taken):
            return None
        self._taken.append((begin, begin + width))
        return side


def _rows(made: Timeline) -> int:
    """How many rows what befell the network takes."""
    return 1 + max((row for *_, row in _above(made)), default=-1)


def _above(made: Timeline) -> list[tuple[float, str, str, int]]:
    """What befell the network: each text with its time, its side of that, and its row."""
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
    """A text that matplotlib draws as it is: between two dollars it would read a formula."""
    return plain(text).replace("$", r"\$")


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
    """The moments of all lanes and the spans, each sort with its name for the legend."""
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
    # One line with gaps takes far less time than a line for each.
    times = [time for each in messages for time in (each.sent, each.time, nan)]
    lanes = [lane for each in messages for lane in (each.source, each.target, nan)]
    axes.plot(times, lanes, zorder=4, **style)
    if messages:
        ends = [each.time for each in messages], [each.target for each in messages]
        axes.scatter(*ends, color="tab:gray", s=12, linewidth=0, zorder=5)
        axes.plot([], [], marker="o", markersize=3.5, label="message (dot: delivery)", **style)


def _write_beside(axes: Any, made: Timeline, at: int) -> None:
    """Write beside a lane what happened, above it, and which messages came, below it."""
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
    """Write texts in one row: in full where there is room, else up to the bracket, else not."""
    row = _Row(end)
    for each in events:
        for text in dict.fromkeys((_short(each.text), each.text.partition("(")[0])):
            beside = row.place(each.time, text)
            if beside is not None:
                style = {"fontsize": _POINTS, "ha": beside, "va": side, "zorder": 7}
                style["bbox"] = _PAPER
                axes.text(each.time, height, _as_text(text), **style)
                break
