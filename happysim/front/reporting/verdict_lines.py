"""Lays out verdicts: a line of at most 80 columns for each, and their notes below."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from itertools import groupby

from happysim.content.plain_text import plain, unescaped
from happysim.front.reporting.rows import Row, is_omission
from happysim.front.reporting.screen import Screen
from happysim.front.reporting.totals import Outcome
from happysim.model.note import REPAIRS, Note, NoteKind

COLUMNS = 80
# The most lines that the assumptions of a verdict take without -v.
_ASSUMPTION_LINES = 2
_INDENT = 4


def verdict_lines(
    rows: Sequence[Row], screen: Screen, is_verbose: bool = False, prefix: str = "--"
) -> Iterator[str]:
    """Yield the printed lines of `rows`. Notes that adjacent rows share follow the last one.

    Unless `is_verbose`, a pass has no notes. `prefix` is the start of the front end's options.
    """
    if is_verbose:
        rows = [_with_missing_proof(row, prefix) for row in rows]
    else:
        rows = [_shortened(row) for row in rows]
    for home, in_home in groupby(rows, lambda row: row.home):
        listed = [*in_home]
        yield screen.styled(home, "bold")
        name_width = name_width_of([(row.name, row.headline) for row in listed], screen)
        for shared, group in groupby(listed, lambda row: row.shared):
            sharing = [*group]
            for row in _without_repeated_details(sharing):
                own = row.own if sharing[1:] else (*row.own, *shared)
                yield from _row_lines(row, name_width, screen, is_verbose)
                yield from note_lines(own, screen, is_verbose)
            if sharing[1:]:
                whose = "both" if len(sharing) == 2 else f"all {len(sharing)}"
                yield from note_lines(shared, screen, is_verbose, whose=f" ({whose} above)")


def _shortened(row: Row) -> Row:
    """Return `row` without its notes if it is a pass, and with one line if that is a sample."""
    if not row.outcome.is_pass:
        return row
    details = row.details if row.outcome is Outcome.PASSED else _sample_details(row)
    return replace(row, details=details, own=(), shared=())


def _sample_details(row: Row) -> tuple[str, ...]:
    """Say in one line what is proved of the sample `row`, and what stops a proof."""
    if row.missing_proof is None and not row.proved_while:
        return row.details
    parts = [f"proved while {row.proved_while}"] if row.proved_while else []
    if row.missing_proof is None:
        parts += row.details[:1]
    else:
        parts.append(f"no proof, because {row.missing_proof.cause}")
    if row.offer:
        parts.append("-v has a bound for within=")
    return ("; ".join(parts),)


def _with_missing_proof(row: Row, prefix: str) -> Row:
    if row.missing_proof is None:
        return row
    line = row.missing_proof.line(prefix, "the hint has a bound" if row.offer else "")
    return replace(row, details=(*row.details, line))


def _without_repeated_details(rows: Sequence[Row]) -> Iterator[Row]:
    """Yield `rows`. A sample with the same details as the row before only refers to those."""
    before: tuple[str, ...] = ()
    for row in rows:
        is_repeated = row.outcome is Outcome.SAMPLED and before and row.details == before
        yield replace(row, details=("as above",)) if is_repeated else row
        before = row.details


def omission_lines(rows: Sequence[Row], screen: Screen, is_verbose: bool) -> Iterator[str]:
    """Yield one note for each option, exception or group of handlers that `rows` have left out.

    Unless `is_verbose`, a pass gets one only for an option that the user has given in vain.
    """
    names: dict[Note, list[str]] = {}
    for row in rows:
        is_quiet = row.outcome.is_pass and not is_verbose
        for note in filter(is_omission, dict.fromkeys((*row.own, *row.shared))):
            if not is_quiet or note.kind is NoteKind.IGNORED:
                names.setdefault(note, []).append(row.name)
    for note, (first, *more) in names.items():
        others = f" and {len(more)} more" if more else ""
        yield from screen.wrapped(f"note: {note} (for {first}{others})")


def _width(screen: Screen) -> int:
    return min(screen.width or COLUMNS, COLUMNS)


def name_width_of(pairs: Iterable[tuple[str, str]], screen: Screen) -> int:
    """Return the width of the name column for `pairs` of a name and a text, on `screen`.

    Pairs that do not fit into one line are ignored.
    """
    room = _width(screen) - _INDENT
    sizes = [(len(plain(name)), len(plain(unescaped(text)))) for name, text in pairs]
    fitting = [(name, text) for name, text in sizes if name + text <= room]
    widest = max((name for name, _ in fitting), default=0)
    return min(widest, room - max((text for _, text in fitting), default=0))


def named_lines(
    name: str, text: str, name_width: int, screen: Screen, style: str, counts: Sequence[str] = ()
) -> list[str]:
    """Return lines with `text` beside `name`, or below it if the screen is too narrow.

    `counts` are alternative texts for the size of the search. The first that fits is appended.
    """
    width, lines = _width(screen), []
    text = unescaped(text)
    start = f"  {plain(name):{name_width}}  "
    if len(start) + len(text) > width:
        lines, start = [start.rstrip()], " " * _INDENT
    if len(start) + len(text) > width:
        return [*lines, *screen.wrapped(text, _INDENT, style)]
    fitting = [each for each in counts if len(start) + len(text) + len(each) + 2 <= width]
    end = f"  {screen.styled(fitting[0], 'dim')}" if fitting else ""
    return [*lines, start + screen.styled(text, style) + end]


def _row_lines(row: Row, name_width: int, screen: Screen, is_verbose: bool) -> Iterator[str]:
    counts = () if is_verbose else row.counts[1:] or row.counts
    yield from named_lines(row.name, row.headline, name_width, screen, row.outcome.color, counts)
    for detail in (*row.counts[:is_verbose], *row.details):
        yield from screen.wrapped(detail, _INDENT)


def note_lines(
    notes: Iterable[Note], screen: Screen, is_verbose: bool, whose: str = "", indent: int = _INDENT
) -> Iterator[str]:
    """Yield the lines for a verdict's `notes`.

    Assumptions share a line, and each caveat or hint has its own. With
    `is_verbose`, every note is given in full. `whose` is appended to each label, such as "assumes".
    """
    notes = [*dict.fromkeys(notes)]
    if is_verbose:
        for note in notes:
            style = "yellow" if note.is_caveat else ""
            text = note.brief if note.detail == "assuming" else note
            yield from screen.wrapped(f"{_label(note)}{whose}: {text}", indent, style)
        return
    notes = [note for note in notes if note.detail != REPAIRS]
    if assumed := _briefs(notes, NoteKind.ASSUMPTION):
        yield from _assumptions(f"assumes{whose}: ", assumed, screen, indent)
    for note in notes:
        if note.is_caveat:
            yield from screen.wrapped(f"{_label(note)}{whose}: {note}", indent, "yellow")
        elif note.kind is NoteKind.HINT and not is_omission(note):
            yield from screen.wrapped(f"hint{whose}: {note}", indent)


def _label(note: Note) -> str:
    if note.is_doubt:
        return "doubt"
    labels = {NoteKind.ASSUMPTION: "assumes", NoteKind.ACCEPTED: "accepts", NoteKind.HINT: "hint"}
    return labels.get(note.kind, "note")


def _briefs(notes: Sequence[Note], kind: NoteKind) -> list[str]:
    return [*dict.fromkeys(note.brief for note in notes if note.kind is kind)]


def _assumptions(label: str, briefs: list[str], screen: Screen, indent: int) -> list[str]:
    """Return `label` and as many of the short assumptions `briefs` as fit into two lines.

    At least one is given, and the rest are counted.
    """
    lines = screen.wrapped(label + "; ".join(briefs), indent)
    for count in range(len(briefs) - 1, 0, -1):
        if len(lines) > _ASSUMPTION_LINES:
            more = f"{len(briefs) - count} more, which -v lists"
            lines = screen.wrapped(label + "; ".join([*briefs[:count], more]), indent)
    return lines
