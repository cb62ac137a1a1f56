"""Session guarantees: the promises to one client of a store whose replicas lag.

**Source**: Terry et al., "Session guarantees for weakly consistent replicated data", 1994. There is
one order of all writes. A read sees some of the writes that were invoked before it returned, and
returns the result of applying them in that order. The guarantees constrain which writes it must
see, and the order.

If each result identifies the writes that produced it, `write_order` decides. Otherwise the possible
sources of each read are tried in turn. A conflict names the reads involved, and only these are
changed (conflict-directed backjumping).
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import islice

from happysim.spec.consistency.models import GUARANTEES, Finding, Reason
from happysim.spec.consistency.read_sources import ReadSources, Source, spend
from happysim.spec.consistency.write_order import WriteOrder

_OTHERS = Reason("Other writes have the same values, but they lead to a conflict too.")


def check_sessions(sources: ReadSources, guarantees: Sequence[str]) -> Finding:
    """Check whether the history in `sources` satisfies all the session `guarantees` at once.

    Raises `LimitReached` if the budget, the time or the memory runs out.
    """
    found, seen, unsure = _check_unambiguous_reads(sources, guarantees, sees_future=False)
    if not found.holds or not unsure:
        return found
    seen |= unsure
    # For each read past its first source: its untried sources, and the reads that ruled others out.
    changed: dict[int, tuple[Iterator[Source], set[int]]] = {}
    while not (found := WriteOrder(sources, seen, guarantees).finding()).holds:
        conflict, source = unsure.keys() & found.calls, None
        while source is None:
            if not conflict:
                return found._replace(reasons=[*found.reasons, _OTHERS])
            read = max(conflict)
            others = islice(sources.of(read, sources.begun(read)), 1, None)
            left, blamed = changed.setdefault(read, (others, set()))
            blamed |= conflict - {read}
            conflict, source = blamed, next(left, None)
        # Sources that were ruled out because of a changed read become possible again.
        seen[read], moved = source, {read}
        for later in sorted(changed):
            if changed[later][1] & moved:
                seen[later] = unsure[later]
                moved.add(later)
                del changed[later]
    return found


def refute_by_sessions(sources: ReadSources) -> Finding:
    """Check the session guarantees, as a fast test that can refute sequential consistency."""
    return _check_unambiguous_reads(sources, GUARANTEES, sees_future=True)[0]


def _check_unambiguous_reads(
    sources: ReadSources, guarantees: Sequence[str], *, sees_future: bool
) -> tuple[Finding, dict[int, Source], dict[int, Source]]:
    """Check `guarantees` on only the reads whose result identifies the writes that they saw.

    Returns the result, the writes that each of those reads saw, and a first guess for each other
    read. With `sees_future`, a write that began after a read returned is a candidate too.
    """
    seen, unsure, events = dict[int, Source](), dict[int, Source](), sources.events
    for write in sources.writes:
        if events.results[write] is not None:
            return _alone(write, "{0} is a write, and a write has no result."), seen, unsure
    for read in sources.reads:
        spend(sources.limits, 1)
        begun = sources.begun(read)
        ways = [*islice(sources.of(read, len(events.clients) if sees_future else begun), 2)]
        if not ways:
            return _alone(read, "{0} returns a value that had not been written."), seen, unsure
        (seen if len(ways) == 1 and max(ways[0]) < begun else unsure)[read] = ways[0]
    return WriteOrder(sources, seen, guarantees).finding(), seen, unsure


def _alone(row: int, text: str) -> Finding:
    return Finding(False, (), (row,), (row,), [Reason(text, (row,))])
