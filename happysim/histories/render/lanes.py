"""Draws a violation as text: one lane for each client, with its calls as bars over time.

      ├1 write 2┤            a call, the first in the longest order
           ├2 write 3╌╌╌╌    one that never returned
                 ├× read → 2┤ one that fits no order
      ░░░░░░░░               a fault

Time runs to the right, in the order of events: a bar is as long as its text needs.
"""  # noqa: RUF002

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Iterable, Sequence
from typing import NamedTuple

from happysim.content.styled_text import Span, clip, painted
from happysim.content.value_diff import common_length
from happysim.histories.check.minimize import MinimalViolation
from happysim.histories.files import FileHistory
from happysim.histories.render.labels import brief, span_of, time_at

_LABEL_MAX, _NAME_MAX, _ROWS_MAX = 24, 16, 12
# In the list of calls: the most characters of one, those of its beginning that are always kept,
# and those that are kept before its first difference from similar calls.
_TEXT_MAX, _HEAD, _CONTEXT = 48, 12, 8


class _Glyphs(NamedTuple):
    begin: str
    flat: str
    end: str
    open: str
    fault: str
    wrong: str
    arrow: str
    dots: str


_UNICODE = _Glyphs("├", "─", "┤", "╌", "░", "×", "→", "…")  # noqa: RUF001
_ASCII = _Glyphs("|", "-", "|", ".", "#", "x", "->", "...")


def lanes(
    found: FileHistory,
    part: MinimalViolation,
    *,
    width: int = 100,
    color: bool = False,
    ascii: bool = False,
) -> str:
    """Draw the calls `part` of the history `found` as a text timeline with a row per client.

    `part` proves a violation. A line for each of its calls follows the timeline.
    """
    rows = _Lanes(found, part, width, _ASCII if ascii else _UNICODE).rows()
    return painted(rows, width, color=color, ascii=ascii)


def marks(part: MinimalViolation, wrong: str) -> dict[int, str]:
    """Return the label of each call in the counterexample `part`, by index.

    That is its position in the partial linearization, the symbol `wrong` if it fits no order, or a
    dot if it is only shown as context.
    """
    if not part.is_smallest:
        return {at: wrong if at == part.last else "·" for at in part.calls}
    made = {at: wrong if not part.marked or at in part.marked else "·" for at in part.calls}
    order = [at for at in part.order if at in made]
    return made | {at: str(number) for number, at in enumerate(order, 1)}


def _shortened(text: str, texts: Iterable[str], dots: str) -> str:
    """Fit the `text` of a call into a row, keeping what distinguishes it from the other `texts`."""
    if len(text) <= _TEXT_MAX:
        return text
    alike = [other for other in texts if other != text and other[:_HEAD] == text[:_HEAD]]
    room = _TEXT_MAX - _HEAD - len(dots)
    shared = min((common_length(text, other) for other in alike), default=0)
    start = min(shared - _CONTEXT, len(text) - room)
    if start > _HEAD + len(dots):
        text = text[:_HEAD] + dots + text[start:]
    if len(text) <= _TEXT_MAX:
        return text
    # Values that grow differ at their ends.
    return text[: _TEXT_MAX - _HEAD - len(dots)] + dots + text[-_HEAD:]


class _Lanes:
    """Lays out a counterexample as a text timeline, giving each event a screen column."""

    def __init__(
        self, found: FileHistory, part: MinimalViolation, width: int, glyphs: _Glyphs
    ) -> None:
        self.found, self.glyphs = found, glyphs
        self.marks = marks(part, glyphs.wrong)
        # If there are too many calls, show the last ones, which include the wrong one.
        shown = sorted(part.calls, key=lambda at: found.calls[at].invoked)[-_ROWS_MAX:]
        self.calls = {at: found.calls[at] for at in shown}
        names = [call.client for call in self.calls.values()]
        self.left = min(max(map(len, [*names, *self._faults()])), _NAME_MAX) + 2
        for room in (_LABEL_MAX, 10, 0):
            self._place(room)
            if self.left + self.end <= width:
                break

    def _faults(self) -> dict[str, list[tuple[int, int | None]]]:
        """Return the faults that overlap these calls, by name."""
        first = min(call.invoked for call in self.calls.values())
        last = max(max(call.invoked, call.returned or 0) for call in self.calls.values())
        made: dict[str, list[tuple[int, int | None]]] = {}
        for each in self.found.recording.faults:
            if each.begin <= last and (each.end is None or each.end >= first):
                made.setdefault(each.name, []).append((each.begin, each.end))
        return made

    def _place(self, room: int) -> None:
        """Assign each event a screen column, with up to `room` characters per call label."""
        self.labels = {
            at: clip(f"{self.marks[at]} {brief(call, self.glyphs.arrow)}", room, self.glyphs.dots)
            if room
            else self.marks[at]
            for at, call in self.calls.items()
        }
        events = [(call.invoked, False, at) for at, call in self.calls.items()]
        events += [
            (call.returned, True, at)
            for at, call in self.calls.items()
            if call.returned is not None
        ]
        self.columns: dict[tuple[int, bool], int] = {}
        self.places: list[tuple[int, int]] = []
        column = -2
        for place, returns, at in sorted(events):
            column += 1 + (not returns)
            if returns:
                column = max(column, self.columns[at, False] + len(self.labels[at]) + 1)
            self.columns[at, returns] = column
            self.places.append((place, column))
        open_ = [at for at, call in self.calls.items() if call.returned is None]
        self.end = max(
            [column + 1, *(self.columns[at, False] + len(self.labels[at]) + 4 for at in open_)]
        )

    def rows(self) -> list[list[Span]]:
        """Return the rows of faults, lanes and times, followed by the list of calls."""
        rows: list[list[Span]] = []
        for name, spans in self._faults().items():
            rows.append([(self._name(name), "fault"), (self._shaded(spans), "fault")])
        clients: dict[str, list[int]] = {}
        for at, call in self.calls.items():
            clients.setdefault(call.client, []).append(at)
        rows += [self._lane(client, of) for client, of in clients.items()]
        times = self._times()
        if times:
            rows.append([(self._name(self.found.recording.unit), "dim"), (times, "dim")])
        return [*rows, [], *self._list()]

    def _name(self, name: str) -> str:
        return clip(name, self.left - 2, self.glyphs.dots).ljust(self.left)

    def _lane(self, client: str, of: Sequence[int]) -> list[Span]:
        row: list[Span] = [(self._name(client), "")]
        column = 0
        for at in of:
            begin, end = self.columns[at, False], self.columns.get((at, True))
            row.append((" " * (begin - column), ""))
            flat = self.glyphs.flat if end is not None else self.glyphs.open
            column = self.end if end is None else end + 1
            room = column - begin - 1 - (end is not None)
            text = self.glyphs.begin + self.labels[at].ljust(room, flat)
            text += self.glyphs.end if end is not None else ""
            row.append((text, self._style(at)))
        return row

    def _style(self, at: int) -> str:
        return "wrong" if self.marks[at] == self.glyphs.wrong else ""

    def _shaded(self, spans: Sequence[tuple[int, int | None]]) -> str:
        cells = [" "] * self.end
        for begin, end in spans:
            first = self._column_of(begin)
            last = self.end - 1 if end is None else self._column_of(end)
            for column in range(first, max(last, first + 1)):
                cells[column] = self.glyphs.fault
        return "".join(cells).rstrip()

    def _column_of(self, place: int) -> int:
        at = bisect_left(self.places, (place, -1))
        return self.places[at][1] if at < len(self.places) else self.end - 1

    def _times(self) -> str:
        text = ""
        for place, column in self.places:
            time = time_at(self.found.recording, place)
            if time and (not text or len(text) + 1 < column):
                text = text.ljust(column) + time
        return text

    def _list(self) -> list[list[Span]]:
        """Return a row for each call, with its line in the file and its times."""
        texts = {at: brief(call, self.glyphs.arrow) for at, call in self.calls.items()}
        dots = self.glyphs.dots
        texts = {at: _shortened(text, texts.values(), dots) for at, text in texts.items()}
        room = min(max(map(len, texts.values())), _TEXT_MAX)
        rows: list[list[Span]] = []
        for at, call in self.calls.items():
            mark = self.marks[at].rjust(2)
            place = [
                f"line {self.found.recording.lines[at]}",
                span_of(call, self.found.recording),
            ]
            text = clip(texts[at], room, dots).ljust(room)
            beside = f"  {call.client}, {', '.join(filter(None, place))}"
            rows.append([(f"{mark}  {text}", self._style(at)), (beside, "dim")])
        return rows
