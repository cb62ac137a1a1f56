"""A run as a space-time (Lamport) diagram in text: one column per process, time downwards.

Lamport 1978 ("Time, Clocks, and the Ordering of Events in a Distributed System") draws processes as
lines and messages as arrows between them. Here every choice is one row: the arrow of its message,
or a mark where it happens; then what it is; then what it changed. A message that arrives after its
sender or its receiver has moved on says which step sent it. It has a broken line, unless the run's
explanation shows that this delay does not matter.

      ●◄──┤   *<--+   a message arrives
      ●◄╌╌┤   *<..+   ... late
      ●◄─►●   *<->*   a request arrives, and then its answer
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
from collections.abc import Container, Mapping, Sequence
from dataclasses import replace

from happysim.content.plain_text import count_of, unescaped
from happysim.content.styled_text import Span, cells, clip, in_ascii, padded, painted, wrapped
from happysim.model.choice import Kind
from happysim.search.schedule import Run
from happysim.trace.changes import raised
from happysim.trace.needs import Explanation
from happysim.trace.render.captions import STRAY, Caption, Detail, Look, captions, states_of
from happysim.trace.render.cluster_steps import cluster_of
from happysim.trace.render.exception_steps import exceptions_in
from happysim.trace.render.explanation_text import explanation_lines
from happysim.trace.render.folding import summary_of
from happysim.trace.render.glyphs import ASCII, UNICODE, Glyphs
from happysim.trace.render.participants import names_in, participants_of
from happysim.trace.render.polls import are_polls
from happysim.trace.render.shortening import abridged
from happysim.trace.render.timed_facts import facts_of
from happysim.trace.render.tracebacks import cause_lines, outcome_of
from happysim.trace.render.waiting_handlers import still_waiting_lines

_WIDTH = 100
# Distances between columns: the minimum for an arrow, a readable one, and the preferred range.
_PITCH_MIN, _PITCH_TIGHT, _PITCH_ROOMY, _PITCH_MAX = 3, 6, 9, 14
# Texts get half of the width, within these limits. If the columns leave less, texts go below the
# row of their step.
_TEXT_MIN = 28
_TEXT_ROOMY = 40
# The rows that one message, and the changes of one step, may take.
_EVENT_ROWS_MAX, _NOTE_ROWS_MAX = 4, 12
_BRIEF_ROWS_MAX = 2
# Up to this many folded steps are summarized in one row.
_FEW = 20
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
    fold: bool = True,
    brief: Container[str] | None = None,
    detailed: Container[int] = (),
    read: Container[str] = (),
    dead: int | None = None,
    explanation: Explanation | None = None,
) -> str:
    """Draw `run` as a space-time diagram: a column for each process, and a row for each step.

    Args:
        run: The run to draw. Processes that take no part in it are only listed below.
        title: A line above the diagram.
        width: The longest line; by default the terminal's width, or 100. Longer texts are wrapped.
        color: Use ANSI colors.
        ascii: Use only ASCII characters.
        ending: What the last step did to the property: "broken", "error", or "reached".
        shown: The numbers of the steps to draw, from 1; by default all.
        below: Lines to print in full under a step, by its number. 0 is the initial state.
        fold: Draw related steps, such as a request and its reply, in one row.
        brief: Names of fields. If given, a step gets at most two lines for its event and two for
            its changes. Changes of these fields come first, and are not cut.
        detailed: The steps that `brief` cuts less, or in programs not at all.
        read: The fields that the explanation of a stall lists first.
        dead: The number of the step that violates the property, if it is not the last.
        explanation: What the run needs, which is printed below its message.
    """
    if width is None:
        width = shutil.get_terminal_size((_WIDTH, 24)).columns
    width, glyphs = max(width, 1), ASCII if ascii else UNICODE
    below = {number: lines for number, lines in (below or {}).items() if lines}
    for number, error in exceptions_in(run).items():
        below[number] = [f"{error}: it crashes, with no other effect", *below.get(number, ())]
    if shown is not None:
        shown = {each for each in range(1, len(run.schedule) + 1) if each in shown or each in below}
    detail = Detail.FOLDED if fold else Detail.ACTIVITY
    look = Look(glyphs.becomes, glyphs.dots, detail, shown, below, brief, detailed, explanation)
    rows = _Diagram(run, width, glyphs, ending, look).rows(title, below, read, dead)
    return painted(rows, width, color=color, ascii=ascii)


class _Diagram:
    """The layout of a run: the positions of its columns and texts, and its rows."""

    def __init__(self, run: Run, width: int, glyphs: Glyphs, ending: str, look: Look) -> None:
        self.run, self.width, self.glyphs, self.ending = run, width, glyphs, ending
        self.columns, self.absent, self.nodes = participants_of(run, look.shown)
        self.explanation = look.explanation or Explanation()
        self.is_brief, self.detailed = look.brief is not None, look.detailed
        self.shown, found = look.shown, captions(run, self.columns, look)
        self.captions = tuple(map(_ascii_caption, found) if glyphs is ASCII else found)
        self.lengths = sorted(each.lengths for each in self.captions)
        self.last = len(run.schedule)
        self.digits = max([len(str(self.last)), *(len(each.label) for each in self.captions)])
        self.error = raised(run)
        self.text_min = max(_TEXT_MIN, min(width // 2, _TEXT_ROOMY))
        self._place_columns()
        if self.is_brief:
            self.captions = tuple(
                abridged(self.captions, max(self.room, self.text_min), glyphs.dots)
            )
            self.lengths = sorted(each.lengths for each in self.captions)
            self._place_columns()

    def _place_columns(self) -> None:
        """Choose the distance between columns: the widest that leaves room for the texts."""
        count, longest = len(self.columns), max(map(cells, self.columns))
        roomy = min(max(longest + 2, _PITCH_ROOMY), _PITCH_MAX)
        # On a narrow page, the columns shrink first.
        most = max((self.width - self.digits - 6 - _TEXT_MIN) // count, _PITCH_MIN)
        if self.is_brief:
            most = min(
                most, max(longest + 1, _PITCH_MIN + 1), max(_PITCH_TIGHT, _TEXT_MIN // count)
            )
        self._place(most)
        while most > _PITCH_MIN and self.room < self.text_min:
            most -= 1
            self._place(most)
        pitches = range(min(_PITCH_TIGHT, most), min(roomy, most) + 1)
        self._place(max(pitches, key=self._quality))

    def _quality(self, pitch: int) -> tuple[bool, int, int]:
        """Score the layout with columns `pitch` characters apart; higher is better.

        It prefers one row per step, then unwrapped texts, then long arrows.
        """
        self._place(pitch)
        one_row = all(self._fits(event, notes, self.note) for event, notes in self.lengths)
        whole = sum(max(event, notes + 2) <= self.room for event, notes in self.lengths)
        return one_row, whole, pitch

    def _place(self, pitch: int) -> None:
        """Set the positions of columns and texts for columns that are `pitch` apart."""
        first = self.digits + 3 + min(max(cells(self.columns[0]) - 1, 0), pitch) // 2
        self.at = [first + pitch * index for index in range(len(self.columns))]
        self.text = self.at[-1] + 4
        self.room = self.width - self.text
        # Start the notes at the position that lets the most steps fit in one row.
        places = sorted({event + 2 for event, _ in self.lengths}) or [2]
        self.note = max(places, key=self._rows_kept)

    def _rows_kept(self, place: int) -> int:
        return sum(self._fits(event, notes, place) for event, notes in self.lengths)

    def _fits(self, event: int, notes: int, place: int) -> bool:
        """Return whether a step's description and its notes fit in one row.

        `event` and `notes` are their widths, and `place` is the offset at which the notes start.
        """
        if not notes:
            return event <= self.room
        return event + 2 <= place and place + notes <= self.room

    def rows(
        self, title: str, below: Mapping[int, Sequence[str]], read: Container[str], dead: int | None
    ) -> list[list[Span]]:
        """Return all rows of the diagram. The arguments are those of `diagram`."""
        states = states_of(self.run.worlds[0], self.columns)
        is_last = not (self.last if dead is None else dead) and self.run.wrong is not None
        gutter = f"{self.glyphs.flags[self._is_bad] if is_last else ' '} {0:>{self.digits}} "
        marks = list(self._bare(self.glyphs.line, states))
        for crash in self.run.start_crashes:
            if crash.node in self.columns:
                marks[self.at[self.columns.index(crash.node)]] = self.glyphs.marks[Kind.CRASH]
        lines = "".join(marks)[len(gutter) :]
        rows: list[list[Span]] = [[(names, "title")] for names in self._header()]
        rows.append([(gutter, self._end_style if is_last else "dim"), (lines, "")])
        rows += self._rows_below([*map(str, self.run.start_crashes), *below.get(0, ())], states)
        if title:
            rows = [*self._paragraph(title, "title"), [], *rows]
        number, cycle_from, cluster = 0, None, cluster_of(self.run)
        for caption in self.captions:
            between = range(number + 1, caption.number - caption.folded)
            skipped = [e for e in between if self.shown is not None and e not in self.shown]
            # In a cluster, most steps only carry a message.
            if any(cluster is None or each in cluster.texts for each in skipped):
                room = self.width - len(self._margin(caption.before))
                most = 1 + (len(skipped) > _FEW)
                texts = self._cut(self._wrapped(self._left_out(skipped), room), most, room)
                rows += self._beside([(each, "dim") for each in texts], caption.before, indent=0)
            if cycle_from is None and caption.number > self.last - (self.run.cycle or 0):
                cycle_from = len(rows)
            rows += self._rows_of(caption, self.last if dead is None else dead)
            rows += self._rows_below(below.get(caption.number, ()), caption.states)
            states, number = caption.states, caption.number
        rows.append([(self._bare(self.glyphs.end, states), "")])
        if cycle_from is not None:
            self._draw_cycle(rows[cycle_from:])
        has_prefix = self.run.worlds[0].tables.has_prefix
        if has_prefix:
            rows += self._paragraph("  The run begins after the scenario's own steps.", "dim")
        if self.absent:
            label = "No step since then" if has_prefix else "Not involved in this run"
            rows += self._paragraph(f"  {label}: {', '.join(self.absent)}", "dim")
        if cluster and self.shown is not None and len(cluster.texts) < self.last:
            rows += self._paragraph("  Packets in transit and routine timers have no row.", "dim")
        rows += self._conclusion(read)
        facts = facts_of(self.run)
        if facts and self.run.wrong is not None and facts.assumptions:
            rows += self._paragraph(f"note: {facts.assumptions}", "", indent=2)
        return rows

    def _left_out(self, numbers: Sequence[int]) -> str:
        """Count the steps with these `numbers`. If nodes took them, say what they were."""
        steps = [self.run.schedule[number - 1] for number in numbers]
        text = f"{self.glyphs.dots} {count_of(len(steps), 'step')}"
        if are_polls(self.run, numbers):
            return f"{text} that repeat earlier ones"
        return text if self.run.world.tables.has_programs else f"{text}: {summary_of(steps)}"

    def _rows_below(self, lines: Sequence[str], states: Sequence[int]) -> list[list[Span]]:
        """Return the rows that print `lines` under a step, wrapped so that nothing is cut off.

        `states` says for each column whether its node is up, partitioned or down.
        """
        texts = "\n".join(lines).expandtabs().split("\n") if lines else ()
        return self._beside([(each, "") for each in texts], states)

    def _beside(
        self, texts: Sequence[Span], states: Sequence[int], indent: int = 2
    ) -> list[list[Span]]:
        """Return rows with only the vertical lines, and the wrapped `texts` beside them.

        `states` says for each column whether its node is up, partitioned or down.
        """
        margin = self._margin(states) + " " * indent
        return [
            [(margin, ""), (line, style)]
            for text, style in texts
            for line in self._wrapped(text, self.width - len(margin))
        ]

    def _margin(self, states: Sequence[int]) -> str:
        if self.room < self.text_min:
            return " " * (self.digits + 3)
        return self._bare(self.glyphs.line, states).ljust(self.text)

    def _paragraph(self, text: str, style: str, indent: int = 4) -> list[list[Span]]:
        return [[(line, style)] for line in self._wrapped(text, self.width, indent)]

    def _wrapped(self, text: str, room: int, indent: int = 4) -> list[str]:
        indent += len(text) - len(text.lstrip(" "))
        return wrapped(in_ascii(text) if self.glyphs is ASCII else unescaped(text), room, indent)

    def _draw_cycle(self, rows: list[list[Span]]) -> None:
        """Mark `rows` as a cycle, with an arrow at the left from the last to the first."""
        first, between, last = self.glyphs.cycle
        for row, bar in zip(rows, [first, *[between] * (len(rows) - 2), last], strict=True):
            text, style = row[0]
            row[:1] = [(bar, "wrong"), (text[len(bar) :], style)]

    def _header(self) -> list[str]:
        """Return the names of the columns, in as many rows as they need to avoid overlaps."""
        rows = [""]
        for name, at in zip(self.columns, self.at, strict=True):
            start = max(at - (cells(name) - 1) // 2, self.digits + 3)
            row = next((row for row, text in enumerate(rows) if cells(text) < start), len(rows))
            if row == len(rows):
                rows.append("")
            rows[row] = padded(rows[row], start) + name
        return rows

    def _bare(self, glyphs: str, states: Sequence[int]) -> str:
        """Return a row with only the vertical line of each column, which is `glyphs[state]`."""
        marks = [" "] * (self.at[-1] + 1)
        for at, state in zip(self.at, states, strict=True):
            marks[at] = glyphs[state]
        return "".join(marks)

    def _rows_of(self, caption: Caption, last: int) -> list[list[Span]]:
        kind = caption.choice.kind
        style, flag = "fault" if caption.choice.is_fault or kind.is_timed else "", " "
        ends_here = caption.number == last and not self.run.cycle
        if ends_here and (self.run.wrong is not None or self.error):
            style, flag = self._end_style, self.glyphs.flags[self._is_bad]
        gutter = f"{flag} {caption.label:>{self.digits}} "
        drawn = self._drawn(caption)[len(gutter) :]
        gutter_style = style or "dim"
        if caption.is_needed and flag == " ":
            gutter_style = "late"
        row: list[Span] = [(gutter, gutter_style), (drawn.ljust(self.text - len(gutter)), style)]
        margin = self._margin(caption.states)
        lines = self._event_lines(caption, style, self.width - len(margin))
        event, notes = caption.lengths
        if notes and self._fits(event, notes, self.note) and self.room >= self.text_min:
            lines[0] += [(" " * (self.note - event), ""), (", ".join(caption.notes), "note")]
        elif notes:
            is_aligned = self.note + notes <= self.room and not caption.is_whole
            place = self.note if is_aligned else 2
            texts = self._note_lines(caption, self.width - len(margin) - place)
            lines += [[(" " * place, ""), (each, "note")] for each in texts]
        first = [*row, *lines.pop(0)] if self.room >= self.text_min else [row[0], (drawn, style)]
        rows = [first, *([(margin, ""), *each] for each in lines)]
        return rows + self._beside(caption.details, caption.states)

    def _event_lines(self, caption: Caption, style: str, room: int) -> list[list[Span]]:
        event, choice = caption.event, caption.choice
        if self.at[-1] >= self.width and choice.node:  # Its columns may be cut off.
            route = f" {self.glyphs.becomes} ".join(filter(None, (choice.source, choice.node)))
            event = f"{route}: {event}"
        texts = self._wrapped(event, room)
        if not caption.is_whole:
            is_brief = self.is_brief and choice.kind is not Kind.ACT
            rows_max = _BRIEF_ROWS_MAX if is_brief else _EVENT_ROWS_MAX
            texts = self._cut(texts, _NOTE_ROWS_MAX if caption.is_needed else rows_max, room)
        lines: list[list[Span]] = [[(each, style)] for each in texts]
        style = "late" if caption.late and not style else style
        if cells(texts[-1] + caption.suffix) <= room:
            lines[-1].append((caption.suffix, style))
        elif caption.suffix:
            texts = self._wrapped(f"    {caption.suffix.removeprefix(', ')}", room, indent=2)
            lines += [[(each, style)] for each in texts]
        return lines

    def _cut(self, texts: list[str], most: int, room: int) -> list[str]:
        """Return the wrapped lines `texts`, cut off after `most` lines of width `room`."""
        if len(texts) <= most:
            return texts
        rest = " ".join(each.strip() for each in texts[most - 1 :])
        rest = f"    {rest}" if most > 1 else rest
        return [*texts[: most - 1], clip(rest, room, self.glyphs.dots)]

    def _note_lines(self, caption: Caption, room: int) -> list[str]:
        """Pack the notes of `caption` into lines of width `room`, splitting only a longer note."""
        lines: list[str] = []
        notes, is_open = caption.notes, False
        for at, note in enumerate(notes):
            if is_open and cells(f"{lines[-1]}, {note}") <= room:
                lines[-1] += f", {note}"
            elif self.is_brief and at >= caption.kept and not caption.is_whole:
                rows = _BRIEF_ROWS_MAX - (caption.kept > 0 and cells(note) > room // 2)
                if len(lines) >= (_EVENT_ROWS_MAX if caption.number in self.detailed else rows):
                    end = f", {self.glyphs.dots}"
                    ended = lines[-1] + end
                    return [*lines[:-1], ended] if cells(ended) <= room else [*lines]
                lines, is_open = [*lines, clip(note, room, self.glyphs.dots)], True
            elif len(lines) >= _NOTE_ROWS_MAX and at >= caption.kept and not caption.is_whole:
                return [*lines, f"(+{len(notes) - at} more)"]
            else:
                lines += self._wrapped(note, room)
                is_open = cells(note) <= room
        return lines

    def _drawn(self, caption: Caption) -> str:
        """Return the arrows and marks in the row of `caption`, without its texts."""
        choice, glyphs = caption.choice, self.glyphs
        marks = list(self._bare(glyphs.line, caption.states))
        if choice.kind.is_timed:
            for name in names_in(choice):
                if name in self.columns:
                    marks[self.at[self.columns.index(name)]] = glyphs.marks[Kind.ACT]
            return "".join(marks)
        if choice.kind is Kind.RESET:
            self._draw_reset(marks, caption)
            return "".join(marks)
        if choice.kind in _SPLIT:
            self._draw_split(marks, caption)
            return "".join(marks)
        target = self.columns.index(choice.node)
        source = self.columns.index(choice.source) if choice.source else target
        stroke = glyphs.late if caption.late else glyphs.message
        if choice.kind is Kind.DUPLICATE:
            stroke = glyphs.twin
        left = target < source
        head = glyphs.lost if choice.kind is Kind.DROP else stroke.heads[left]
        if source != target:
            self._draw_line(marks, (source, target), stroke.flat, stroke.cross, caption.states)
            tails = stroke.tail_left if left else stroke.tail_right
            marks[self.at[source]] = tails[caption.states[source]]
            marks[self.at[target] + (1 if left else -1)] = head
        if caption.is_answered:
            marks[self.at[source]] = glyphs.marks[Kind.DELIVER]
            marks[self.at[source] + (-1 if left else 1)] = stroke.heads[not left]
        if choice.kind not in STRAY:
            fails = self.error is not None and caption.number == self.last
            marks[self.at[target]] = glyphs.marks[
                Kind.CRASH if fails or choice.crashing else choice.kind
            ]
        elif source == target:
            marks[self.at[target]] = head
        return "".join(marks)

    def _draw_reset(self, marks: list[str], caption: Caption) -> None:
        """Draw a reset as a dotted line between the two ends of its connection."""
        one, other = map(self.columns.index, names_in(caption.choice))
        glyphs = self.glyphs
        self._draw_line(marks, (one, other), glyphs.gap, glyphs.line, caption.states)
        for end in (one, other):
            marks[self.at[end]] = glyphs.lost

    def _draw_split(self, marks: list[str], caption: Caption) -> None:
        """Draw a partition or a heal as a line across all nodes, but not across client scripts."""
        among = [index for index, name in enumerate(self.columns) if name in self.nodes]
        if not among:
            return
        parts = caption.choice.kind is Kind.PARTITION
        knots = self.glyphs.split if parts else self.glyphs.heal
        states = caption.states if parts else caption.before
        scripts = [(at, marks[at]) for at in self.at if at not in [self.at[i] for i in among]]
        self._draw_line(marks, (among[0], among[-1]), self.glyphs.gap, knots, states)
        for index in among:
            marks[self.at[index]] = knots[states[index]]
        for at, script in scripts:
            marks[at] = script

    def _draw_line(
        self,
        marks: list[str],
        ends: tuple[int, int],
        flat: str,
        cross: str,
        states: Sequence[int],
    ) -> None:
        """Draw into the row `marks` a horizontal line of `flat` between the two columns `ends`.

        Where it crosses a column, the character is that of `cross` for the column's status in
        `states`.
        """
        low, high = min(ends), max(ends)
        for at in range(self.at[low] + 1, self.at[high]):
            marks[at] = flat
        for index in range(low + 1, high):
            marks[self.at[index]] = cross[states[index]]

    @property
    def _is_bad(self) -> bool:
        return self.run.wrong is None or self.ending != "reached"

    @property
    def _end_style(self) -> str:
        return "wrong" if self._is_bad else "title"

    def _conclusion(self, read: Container[str]) -> list[list[Span]]:
        """Return the wrapped rows that say how the run ends."""
        if (outcome := outcome_of(self.run, self.ending)) is None:
            return []
        word, reason = outcome
        flag = self.glyphs.flags[self._is_bad]
        first, *others = reason.splitlines() or [""]
        lines = [f"{flag} {word}: {first}" if first else f"{flag} {word}"]
        lines += [f"  {other}" for other in others]
        rows = [row for line in lines for row in self._paragraph(line, self._end_style)]
        causes = cause_lines(self.run, self.error or self.run.wrong or "")
        below = [*causes, *(self.run.stall.lines(read) if self.run.stall else ())]
        lines = [f"  {line}" for line in below] + explanation_lines(self.explanation, self.run)
        lines += still_waiting_lines(self.run, self.ending)
        return rows + [row for line in lines for row in self._paragraph(line, "")]


def _ascii_caption(caption: Caption) -> Caption:
    """Escape the texts of `caption` before they are measured."""
    event, suffix, *notes = map(in_ascii, (caption.event, caption.suffix, *caption.notes))
    return replace(caption, event=event, suffix=suffix, notes=(*notes,))
