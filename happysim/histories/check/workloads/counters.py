"""Counters: Jepsen's bounds on every read, and Maelstrom's check of the final reads.

**Deviates** from Jepsen's `counter` by allowing negative adds, which widen the bounds downwards.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Callable, Sequence
from dataclasses import replace
from itertools import accumulate
from math import inf

from happysim.content.plain_text import count_of
from happysim.histories.check.workloads.finding import (
    NOTHING_CHECKED,
    Finding,
    Settings,
    completed,
)
from happysim.histories.recording import FAIL, FileError, Recording, shown

_SHOWN = 3  # adds
_SUMS_MAX = 1_000_000


def _adds(found: Recording) -> list[int]:
    """Return the rows of the counter's add calls in `found` that may have had an effect."""
    rows = [row for row, kind in enumerate(found.kinds) if kind == "add"]
    for row in rows:
        if type(found.values[row]) is not int:
            raise FileError.at(
                found.lines[row], f"a counter adds whole numbers, not {shown(found.values[row])}"
            )
    return [row for row in rows if found.outcomes[row] != FAIL]


def _value(found: Recording, read: int) -> int:
    """Return the number that the call in row `read` returned, counting nil as 0."""
    result = found.results[read]
    if result is not None and type(result) is not int:
        raise FileError.at(
            found.lines[read],
            f"a read returned {shown(result)}, but a counter's read is a whole number, and a set's "
            "is a collection such as [1, 2]; --values loose accepts numbers in quotes, and 1.0",
        )
    return result or 0


def _sums(found: Recording, rows: Sequence[int], is_certain: bool) -> Callable[[int], int]:
    """Return a function that maps a read's row to the sum of the adds in `rows` visible to it.

    If `is_certain`, it counts the adds that returned before the read began. Otherwise it counts all
    adds that began before the read returned.
    """
    times = found.returned if is_certain else found.invoked
    ordered = sorted((row for row in rows if times[row] is not None), key=times.__getitem__)
    moments = [times[row] for row in ordered]
    sums = [*accumulate((found.values[row] for row in ordered), initial=0)]
    if is_certain:
        return lambda read: sums[bisect_left(moments, found.invoked[read])]
    return lambda read: sums[bisect_right(moments, found.returned[read])]


def check_bounds(found: Recording, settings: Settings) -> Finding:
    """Check that each counter read is within the bounds set by completed and concurrent adds."""
    adds, reads, initial = _adds(found), completed(found, "read"), settings.total or 0
    ups = [row for row in adds if found.values[row] > 0]
    downs = [row for row in adds if found.values[row] < 0]
    must_up, may_up = _sums(found, ups, True), _sums(found, ups, False)
    must_down, may_down = _sums(found, downs, True), _sums(found, downs, False)
    wrong = []
    for read in settings.limits.each(reads):
        low = initial + must_up(read) + may_down(read)
        high = initial + may_up(read) + must_down(read)
        value = _value(found, read)
        if not low <= value <= high:
            wrong.append((read, low, high))
    if not wrong:
        if "read" not in found.kinds:  # a test of adds alone, which Jepsen calls valid
            return Finding(True, notes=("the history has no reads, so nothing was checked",))
        return Finding(True) if reads else NOTHING_CHECKED
    read, low, high = wrong[0]
    before = [row for row in adds if found.invoked[row] <= found.returned[read]]
    allowed = f"{low}" if low == high else f"between {low} and {high}"
    why = (
        f"The read on line {found.lines[read]} returned {shown(found.results[read])}, but after "
        f"{count_of(len(before), 'add')} the counter must be {allowed}."
    )
    made = _violation(f"{count_of(len(wrong), 'read')} out of bounds", before, read, why)
    if check_final_reads(found, settings).holds:
        note = "the final reads are right; --model pn-counter allows the others to be stale"
        return replace(made, notes=(note,))
    return made


def check_final_reads(found: Recording, settings: Settings) -> Finding:
    """Check that each final read is the sum of all acknowledged adds and some indeterminate ones.

    If the file marks no read as final, each client's last read counts if it began after all adds.
    """
    adds, reads = _adds(found), completed(found, "read")
    values = {read: _value(found, read) for read in reads}
    final = [read for read in reads if read in found.final]
    if not found.final:
        ends = (found.returned[row] or found.invoked[row] for row in adds)
        quiet = max(ends, default=-inf)
        final = [*{found.clients[row]: row for row in reads if found.invoked[row] > quiet}.values()]
    if not final:
        return Finding(None, "no final read succeeded; end the run with a read on every node")
    certain = [row for row in adds if found.returned[row] is not None]
    total = (settings.total or 0) + sum(found.values[row] for row in certain)
    sums = {total}
    for row in adds:
        if found.returned[row] is None:
            settings.limits.check()
            sums |= {each + found.values[row] for each in sums}
            if len(sums) > _SUMS_MAX:
                return Finding(
                    None, f"the indeterminate adds have over {_SUMS_MAX:,} possible sums"
                )
    wrong = [read for read in final if values[read] not in sums]
    if not wrong:
        return Finding(True)
    why = (
        f"The final read on line {found.lines[wrong[0]]} returned {values[wrong[0]]}"
        f", but the sum of {count_of(len(certain), 'acknowledged add')} is {total}"
    )
    if len(certain) < len(adds):
        why += f", and no choice of {count_of(len(adds) - len(certain), 'indeterminate add')} fits"
    return _violation(count_of(len(wrong), "wrong final read"), adds, wrong[0], f"{why}.")


def _violation(summary: str, adds: Sequence[int], read: int, why: str) -> Finding:
    if len(adds) > _SHOWN:
        why += f" The last {_SHOWN} adds are shown."
    return Finding(False, summary, (*adds[-_SHOWN:], read), why)
