"""Grow-only sets: Jepsen's `set` and `set-full`, and Maelstrom's `broadcast`.

An element is *known* once its add is acknowledged or, in `set-full`, a read returns it. A read
that begins later and lacks it is *stale*. The element is *lost* if that is the last read.

**Deviates** from Jepsen in two ways. `set` does not count an add as lost if it overlaps the last
read; the verdict is unknown. `set-full` also rejects an element that no call tried to add.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import replace

from happysim.content.freeze import Frozen, thaw
from happysim.content.plain_text import count_of
from happysim.histories.check.workloads.finding import (
    Finding,
    Settings,
    completed,
    listed,
)
from happysim.histories.fields.edn_types import MapValue, SetValue
from happysim.histories.recording import FAIL, FileError, Recording, shown
from happysim.spec.transactions.transaction import content, contents

_NEVER_READ = Finding(None, "the set was never read")


class _Set:
    """An index of the adds and reads of one set.

    `known` maps each element to the row of the earliest completed call that shows it is in the set.
    """

    def __init__(self, found: Recording, settings: Settings) -> None:
        self.found, self.limits = found, settings.limits
        self.reads = completed(found, "read")
        self.attempted = {
            content(found.values[row]): row
            for row, kind in enumerate(found.kinds)
            if kind != "read"
        }
        self._check_types()
        self.known: dict[Frozen, int] = {}
        for row in completed(found, "add") + completed(found, "broadcast"):
            self.known.setdefault(content(found.values[row]), row)

    def elements(self, read: int) -> list[Frozen]:
        """Return the elements that the call in row `read` returned, in hashable form."""
        self.limits.check()
        return contents(self.found.results[read] or ())

    def _check_types(self) -> None:
        """Raise `FileError` for a read that is not a collection of elements."""
        found, nested = self.found, {tuple, SetValue, MapValue}
        is_flat = nested.isdisjoint(type(found.values[row]) for row in self.attempted.values())
        for read in self.reads:
            result = found.results[read]
            is_collection = isinstance(result, tuple | SetValue)
            if is_collection and is_flat and self.attempted:
                is_collection = type(next(iter(result), None)) not in nested
            if result is not None and not is_collection:
                raise FileError.at(
                    found.lines[read],
                    f"a read of a set returned {shown(result)}, not a collection of its elements, "
                    "such as [1, 2]",
                )

    def is_before(self, first: int, second: int) -> bool:
        """Return whether the call in row `first` returned before that in `second` was invoked."""
        return bool(self.found.returned[first] < self.found.invoked[second])

    def missing(self, read: int, present: set[Frozen]) -> list[Frozen]:
        """Return the elements missing from the read in row `read`, though in the set before it.

        `present` has the elements that it returned.
        """
        rows = self.known.items()
        return [each for each, row in rows if each not in present and self.is_before(row, read)]

    def absence(self, kind: str, read: int, missing: Sequence[Frozen]) -> Finding:
        """Return the violation that the read in row `read` lacks the `missing` elements.

        `kind` is "lost" or "stale".
        """
        lines, proof = self.found.lines, self.known[missing[0]]
        verb = "read" if self.found.kinds[proof] == "read" else "added"
        why = (
            f"Line {lines[proof]} {verb} {shown(thaw(missing[0]))}, but the later read on line "
            f"{lines[read]} does not contain it."
        )
        if len(missing) > 1:
            why += f" That read lacks {listed([*map(thaw, missing)])}."
        return Finding(False, count_of(len(missing), f"{kind} element"), (proof, read), why)

    def unexpected(self, read: int, elements: Sequence[Frozen]) -> Finding | None:
        """Return a violation if `read` has `elements` that no call tried to add."""
        extra = [thaw(each) for each in dict.fromkeys(elements) if each not in self.attempted]
        if not extra:
            return None
        why = f"The read on line {self.found.lines[read]} has {listed(extra)}, which nobody added."
        return Finding(False, count_of(len(extra), "unexpected element"), (read,), why)

    def failed_notes(self, present: set[Frozen]) -> tuple[str, ...]:
        """Return a note on the elements `present` in a read although all adds of them failed.

        The result is a tuple, which is empty if there are none.
        """
        found = self.found
        rows = (row for row, kind in enumerate(found.kinds) if kind != "read")
        possible = {content(found.values[row]) for row in rows if found.outcomes[row] != FAIL}
        failed = [thaw(each) for each in self.attempted if each in present and each not in possible]
        if not failed:
            return ()
        return (f"reads contain {listed(failed)}, whose add failed; Jepsen allows this",)


def check_final_set(found: Recording, settings: Settings) -> Finding:
    """Check that the last read has every acknowledged element, and only attempted ones."""
    calls = _Set(found, settings)
    if not calls.reads:
        return _NEVER_READ
    last = calls.reads[-1]
    elements = calls.elements(last)
    present = set(elements)
    if lost := calls.missing(last, present):
        return calls.absence("lost", last, lost)
    if wrong := calls.unexpected(last, elements):
        return wrong
    if late := len(calls.known.keys() - present):
        why = f"no read began after the add of {count_of(late, 'element')} was acknowledged"
        return Finding(None, f"{why}; end the run with a read")
    if not present:
        return Finding(None, "no add succeeded, so nothing was checked")
    return Finding(True, notes=calls.failed_notes(present))


def check_full_set(
    found: Recording, settings: Settings, *, allows_duplicates: bool = False
) -> Finding:
    """Run Jepsen's `set-full` check: no element is lost, duplicated or never added.

    Stale reads are violations only with `settings.no_stale_reads`.
    """
    calls = _Set(found, settings)
    if not calls.reads:
        return _NEVER_READ
    seen, odd, notes = set[Frozen](), list[Finding](), dict[str, None]()
    for read in calls.reads:
        elements = calls.elements(read)
        present = set(elements)
        if len(present) < len(elements) and allows_duplicates:
            notes["some reads contain an element more than once"] = None
        elif len(present) < len(elements) and not odd:
            odd.append(_duplicates(found, read, elements))
        if new := present - seen:
            seen |= new
            odd += filter(None, [None if odd else calls.unexpected(read, elements)])
            _note_known(calls, read, [*filter(new.__contains__, elements)])
    for wrong in (*_lost(calls), *odd):
        return wrong
    if stale := _stale(calls):
        if settings.no_stale_reads:
            return stale
        line = found.lines[stale.rows[-1]]
        note = f"some reads are stale, first on line {line}; --contract linearizable rejects that"
        notes[note] = None
        for read in filter(found.final.__contains__, calls.reads):
            if lacks := calls.missing(read, set(calls.elements(read))):
                text = listed([*map(thaw, lacks)])
                note = f"the final read on line {found.lines[read]} lacks {text}"
                notes[f"{note}; Jepsen allows this, because the last read is complete"] = None
                break
    made = Finding(True, notes=(*notes, *calls.failed_notes(seen)))
    return made if seen else replace(made, holds=None, summary="no read returned an element")


def _duplicates(found: Recording, read: int, elements: Sequence[Frozen]) -> Finding:
    twice = [thaw(each) for each, count in Counter(elements).items() if count > 1]
    why = f"The read on line {found.lines[read]} has {listed(twice)} more than once."
    return Finding(False, count_of(len(twice), "duplicate element"), (read,), why)


def _note_known(calls: _Set, read: int, new: Sequence[Frozen]) -> None:
    """Note that the read in row `read` shows the `new` elements to be in the set.

    An element keeps its earlier evidence if that call returned first.
    """
    returned = calls.found.returned
    for each in filter(calls.attempted.__contains__, new):
        if each not in calls.known or returned[read] < returned[calls.known[each]]:
            calls.known[each] = read


def _lost(calls: _Set) -> Iterator[Finding]:
    """Yield a violation if the last read lacks an element that was added or read before it."""
    invoked = calls.found.invoked
    latest = max(invoked[read] for read in calls.reads)
    last = [read for read in calls.reads if invoked[read] == latest]
    if lost := calls.missing(last[0], {each for read in last for each in calls.elements(read)}):
        yield calls.absence("lost", last[0], lost)


def _stale(calls: _Set) -> Finding | None:
    """Return a violation for the first read that lacks an element added or read before it began."""
    returned = calls.found.returned
    waiting = sorted(calls.known, key=lambda each: -returned[calls.known[each]])
    required = set[Frozen]()
    for read in sorted(calls.reads, key=calls.found.invoked.__getitem__):
        while waiting and calls.is_before(calls.known[waiting[-1]], read):
            required.add(waiting.pop())
        if not required <= (present := set(calls.elements(read))):
            return calls.absence("stale", read, calls.missing(read, present))
    return None
