"""A run as a space-time (Lamport) diagram in text: one column per process, time downwards.

Lamport 1978 ("Time, Clocks, and the Ordering of Events in a Distributed System") draws processes as
lines and messages as arrows between them. Here every choice is one row: the arrow of its message,
or a mark where it happens; then what it is; then what it changed. A message that arrives after its
sender or its receiver has moved on has a broken line and says which step sent it: that is where
delay and reordering show.

      ●◄──┤   *<--+   a message arrives
      ●◄╌╌┤   *<..+   ... late
      │×──┤   |x--+   a message is dropped
      │«══╡   |<==+   a message is duplicated
      ◆       @       a timer fires
      ■       #       an action, or the request of a client script
      ○       o       a start, or a restart
      ╳       X       a crash, or a handler that raises
      ┊       :       a node that is down
      ║       !       a node on the smaller side of a partition
      ╥ ╨     v ^     a partition, a heal
      ╭► ╰─   ,> `-   at the left: where a cycle begins, and where it ends
"""  # noqa: RUF002

from __future__ import annotations

import shutil
import textwrap
from collections.abc import Container, Mapping, Sequence

from happysim.content.painted_text import Span, clip, painted
from happysim.model.choice import Kind
from happysim.search.schedule import Run
from happysim.trace.changes import raised
from happysim.trace.render.captions import STRAY, Caption, captions, states_of
from happysim.trace.render.causes import cause_lines, outcome_of
from happysim.trace.render.glyphs import ASCII, UNICODE, Glyphs
from happysim.trace.render.participants import names_in, participants_of

_WIDTH = 100
# Distances between columns: what an arrow and its head need, what a reader needs, what looks good.
_PITCH_MIN, _PITCH_TIGHT, _PITCH_ROOMY, _PITCH_MAX = 3, 6, 9, 14
_TEXT_MIN, _EVENT_MIN = 28, 8
_SPLIT = (Kind.PARTITION, Kind.HEAL)


def diagram(  # noqa: PLR0913 - each is a keyword that a user sets alone
    run: Run,
    *,
    title: str = "",
    width: int | None = None,
    color: bool = False,
    ascii: bool = False,
    ending: str = "broken",
    shown: Container[int] | None = None,
    below: Mapping[int, Sequence[str]] | None = None,
) -> str:
    """Draw `run` as a space-time diagram: a column for each process, and a row for each step.

    Args:
        run: The run to draw. Processes that take no part in it are only listed below.
        title: A line above the diagram.
        width: The longest line; by default the terminal's width, or 100. Captions that do not fit
            end in an ellipsis. Requests to a server and the reason at the end are wrapped.
        color: Use ANSI colors.
        ascii: Use only ASCII characters.
        ending: What the last step did to the property: "broken", or "reached" for a witness.
        shown: The numbers of the steps to draw, from 1; by default all.
        below: Lines to print in full under a step, by its number. 0 is the initial state.
    """
    if width is None:
        width = shutil.get_terminal_size((_WIDTH, 24)).columns
    width, glyphs = max(width, 1), ASCII if ascii else UNICODE
    below = {number: lines for number, lines in (below or {}).items() if lines}
    if shown is not None:
        shown = {each for each in range(1, len(run.schedule) + 1) if each in shown or each in below}
    rows = _Picture(run, width, glyphs, ending, shown).rows(title, below)
    return painted(rows, width, color=color, ascii=ascii)


class _Picture:
    """A run laid out: where the columns stand, where the texts begin, and the rows."""

    def __init__(
        self, run: Run, width: int, glyphs: Glyphs, ending: str, shown: Container[int] | None
    ) -> None:
        self.run, self.width, self.glyphs, self.ending = run, width, glyphs, ending
        self.columns, self.absent, self.nodes = participants_of(run)
        self.captions = tuple(captions(run, self.columns, glyphs.becomes, glyphs.dots, shown))
        self.lengths = sorted(each.lengths for each in self.captions)
        self.last = len(run.schedule)
        self.digits = len(str(self.last))
        self.error = raised(run)
        self._place_columns()

    def _place_columns(self) -> None:
        """As far apart as leaves the texts room, but neither cramped nor sprawling."""
        count, longest = len(self.columns), max(map(len, self.columns))
        roomy = min(max(longest + 2, _PITCH_ROOMY), _PITCH_MAX)
        # A narrow page takes its room from the columns first.
        most = max((self.width - self.digits - 6 - _TEXT_MIN) // count, _PITCH_MIN)
        pitches = range(min(_PITCH_TIGHT, most), min(roomy, most) + 1)
        self._place(max(pitches, key=self._quality))

    def _quality(self, pitch: int) -> tuple[bool, int, int]:
        """How good a distance of columns is: one row a step, no text cut short, long arrows."""
        self._place(pitch)
        one_row = all(self._fits(event, notes, self.note) for event, notes, _ in self.lengths)
        whole = sum(max(event, brief + 2) <= self.room for event, _, brief in self.lengths)
        return one_row, whole, pitch

    def _place(self, pitch: int) -> None:
        """Set the places of columns and texts for columns that far apart."""
        first = self.digits + 3 + min(len(self.columns[0]) - 1, pitch) // 2
        self.at = [first + pitch * index for index in range(len(self.columns))]
        self.text = self.at[-1] + 4
        self.room = self.width - self.text
        # The notes begin where the most steps keep one row.
        places = sorted({event + 2 for event, _, _ in self.lengths}) or [2]
        self.note = max(places, key=self._rows_kept)

    def _rows_kept(self, place: int) -> int:
        return sum(self._fits(event, notes, place) for event, notes, _ in self.lengths)

    def _fits(self, event: int, notes: int, place: int) -> bool:
        """True where an event and notes of these lengths share a row, with the notes at `place`."""
        if not notes:
            return event <= self.room
        return event + 2 <= place and place + notes <= self.room

    def rows(self, title: str, below: Mapping[int, Sequence[str]]) -> list[list[Span]]:
        """The whole picture."""
        states = states_of(self.run.worlds[0], self.columns)
        gutter = f"  {0:>{self.digits}} "
        lines = self._bare(self.glyphs.line, states)[len(gutter) :]
        rows: list[list[Span]] = [[(names, "title")] for names in self._header()]
        rows.append([(gutter, "dim"), (lines, "")])
        rows += self._rows_below(below.get(0, ()), states)
        if title:
            rows = [[(title, "title")], [], *rows]
        number, cycle_from = 0, None
        for caption in self.captions:
            if caption.number > number + 1:
                left_out = f"{self.glyphs.dots} {caption.number - number - 1:,} steps"
                lines = self._bare(self.glyphs.line, caption.before).ljust(self.text)
                rows.append([(lines + left_out, "dim")])
            if cycle_from is None and caption.number > self.last - (self.run.cycle or 0):
                cycle_from = len(rows)
            rows += self._rows_of(caption)
            rows += self._rows_below(below.get(caption.number, ()), caption.states)
            states, number = caption.states, caption.number
        rows.append([(self._bare(self.glyphs.end, states), "")])
        if cycle_from is not None:
            self._draw_cycle(rows[cycle_from:])
        if self.absent:
            rows.append([(f"  Not involved in this run: {', '.join(self.absent)}", "dim")])
        return rows + self._conclusion()

    def _rows_below(self, lines: Sequence[str], states: Sequence[int]) -> list[list[Span]]:
        """Return rows for `lines` beside the columns. They are wrapped, so nothing is cut off."""
        if not lines:
            return []
        margin = self._bare(self.glyphs.line, states).ljust(self.text + 2)
        if self.room - 2 < _EVENT_MIN:
            margin = "  "
        room = max(self.width - len(margin), 1)
        text = "\n".join(lines).expandtabs()
        if self.glyphs is ASCII:
            text = text.encode("ascii", "backslashreplace").decode()
        parts = [
            line[at : at + room]
            for line in text.split("\n")
            for at in range(0, len(line) or 1, room)
        ]
        return [[(margin, ""), (part, "")] for part in parts]

    def _draw_cycle(self, rows: list[list[Span]]) -> None:
        """A bar at the left of some rows, from the last back to the first."""
        first, between, last = self.glyphs.cycle
        for row, bar in zip(rows, [first, *[between] * (len(rows) - 2), last], strict=True):
            text, style = row[0]
            row[:1] = [(bar, "wrong"), (text[len(bar) :], style)]

    def _header(self) -> list[str]:
        """The names above their columns, in as many rows as keep them apart."""
        rows = [""]
        for name, at in zip(self.columns, self.at, strict=True):
            start = max(at - (len(name) - 1) // 2, self.digits + 3)
            row = next((row for row, text in enumerate(rows) if len(text) < start), len(rows))
            rows += [""] * (row == len(rows))
            rows[row] = rows[row].ljust(start) + name
        return rows

    def _bare(self, glyphs: str, states: Sequence[int]) -> str:
        """A row in which nothing happens."""
        cells = [" "] * (self.at[-1] + 1)
        for at, state in zip(self.at, states, strict=True):
            cells[at] = glyphs[state]
        return "".join(cells)

    def _rows_of(self, caption: Caption) -> list[list[Span]]:
        kind = caption.choice.kind
        style, flag = "fault" if caption.choice.is_fault or kind.is_timed else "", " "
        ends_here = caption.number == self.last and not self.run.cycle
        if ends_here and (self.run.wrong is not None or self.error):
            style, flag = self._end_style, self.glyphs.flags[self._is_bad]
        gutter = f"{flag} {caption.number:>{self.digits}} "
        first, *more = self._event_parts(caption)
        row: list[Span] = [
            (gutter, style or "dim"),
            (self._drawn(caption)[len(gutter) :].ljust(self.text - len(gutter)), style),
            (first, style),
            (caption.suffix, "late" if caption.late and not style else style),
        ]
        event, notes, _ = caption.lengths
        lines = self._bare(self.glyphs.line, caption.states).ljust(self.text)
        rows = [row, *([(lines, ""), (part, style)] for part in more)]
        if not notes:
            return rows
        if self._fits(event, notes, self.note):
            return [[*row, (" " * (self.note - event), ""), (", ".join(caption.notes), "note")]]
        place = self.note if self.note + notes <= self.room else 2
        text = self._fit_notes(caption, self.room - place)
        return [*rows, [(lines + " " * place, ""), (text, "note")]]

    def _event_parts(self, caption: Caption) -> list[str]:
        if caption.wraps and self.room >= _TEXT_MIN:
            indent = " " * 4
            return textwrap.wrap(
                caption.event, self.room, subsequent_indent=indent, break_on_hyphens=False
            )
        return [clip(caption.event, self._event_room(caption), self.glyphs.dots)]

    def _event_room(self, caption: Caption) -> int:
        """What a narrow page leaves to the event: first its end goes, then all that follows it."""
        return max(self.room - len(caption.suffix), min(self.room, _EVENT_MIN))

    def _fit_notes(self, caption: Caption, room: int) -> str:
        """The notes whole, or brief, or as many of them as fit and how many more there are."""
        whole, more = ", ".join(caption.notes), ""
        if len(whole) <= room:
            return whole
        for kept in range(len(caption.brief), 0, -1):
            rest = len(caption.brief) - kept
            more = f" (+{rest} more)" if rest else ""
            text = ", ".join(caption.brief[:kept]) + more
            if len(text) <= room:
                return text
        return clip(caption.brief[0], room - len(more), self.glyphs.dots) + more

    def _drawn(self, caption: Caption) -> str:
        """The row of a step without its texts."""
        choice, glyphs = caption.choice, self.glyphs
        cells = list(self._bare(glyphs.line, caption.states))
        if choice.kind.is_timed:
            for name in names_in(choice):
                if name in self.columns:
                    cells[self.at[self.columns.index(name)]] = glyphs.marks[Kind.ACT]
            return "".join(cells)
        if choice.kind in _SPLIT:
            self._draw_split(cells, caption)
            return "".join(cells)
        target = self.columns.index(choice.node)
        source = self.columns.index(choice.source) if choice.source else target
        stroke = glyphs.late if caption.late else glyphs.message
        if choice.kind is Kind.DUPLICATE:
            stroke = glyphs.twin
        left = target < source
        head = glyphs.lost if choice.kind is Kind.DROP else stroke.heads[left]
        if source != target:
            self._draw_line(cells, (source, target), stroke.flat, stroke.cross, caption.states)
            tails = stroke.tail_left if left else stroke.tail_right
            cells[self.at[source]] = tails[caption.states[source]]
            cells[self.at[target] + (1 if left else -1)] = head
        if choice.kind not in STRAY:
            fails = self.error is not None and caption.number == self.last
            cells[self.at[target]] = glyphs.marks[
                Kind.CRASH if fails or choice.crashing else choice.kind
            ]
        elif source == target:
            cells[self.at[target]] = head
        return "".join(cells)

    def _draw_split(self, cells: list[str], caption: Caption) -> None:
        """A partition or a heal: a line across all nodes. It does not touch client scripts."""
        among = [index for index, name in enumerate(self.columns) if name in self.nodes]
        if not among:
            return
        parts = caption.choice.kind is Kind.PARTITION
        knots = self.glyphs.split if parts else self.glyphs.heal
        states = caption.states if parts else caption.before
        scripts = [(at, cells[at]) for at in self.at if at not in [self.at[i] for i in among]]
        self._draw_line(cells, (among[0], among[-1]), self.glyphs.gap, knots, states)
        for index in among:
            cells[self.at[index]] = knots[states[index]]
        for at, script in scripts:
            cells[at] = script

    def _draw_line(
        self,
        cells: list[str],
        ends: tuple[int, int],
        flat: str,
        cross: str,
        states: Sequence[int],
    ) -> None:
        """A horizontal line between two columns, across those in between."""
        low, high = min(ends), max(ends)
        for at in range(self.at[low] + 1, self.at[high]):
            cells[at] = flat
        for index in range(low + 1, high):
            cells[self.at[index]] = cross[states[index]]

    @property
    def _is_bad(self) -> bool:
        return self.run.wrong is None or self.ending == "broken"

    @property
    def _end_style(self) -> str:
        return "wrong" if self._is_bad else "title"

    def _conclusion(self) -> list[list[Span]]:
        """What was wrong in the end, wrapped."""
        if (outcome := outcome_of(self.run, self.ending)) is None:
            return []
        word, reason = outcome
        flag = self.glyphs.flags[self._is_bad]
        first, *others = reason.splitlines() or [""]
        lines = [f"{flag} {word}: {first}" if first else f"{flag} {word}"]
        rows: list[list[Span]] = []
        for line in [*lines, *(f"  {other}" for other in others)]:
            parts = textwrap.wrap(line, max(self.width, 8), subsequent_indent="    ")
            rows += [[(text, self._end_style)] for text in parts]
        for line in cause_lines(self.run, self.error or self.run.wrong or ""):
            indent = " " * (len(line) - len(line.lstrip()) + 6)
            parts = textwrap.wrap(f"  {line}", max(self.width, 8), subsequent_indent=indent)
            rows += [[(text, "")] for text in parts]
        return rows
