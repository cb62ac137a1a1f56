"""Session guarantees: what a client may count on where replicas lag.

**Source**: Terry et al., "Session guarantees for weakly consistent replicated data", 1994. All
writes have one order. A read sees some of those that were invoked by the time that it returns, and
gives what they leave in that order. The guarantees say which it must see, and what the order keeps.

Where a result tells which writes made it, `write_order` decides. Where it does not, the sources of
reads are tried in turn; a conflict names the reads that it needs, and only these are changed
(conflict-directed backjumping).
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import islice

from happysim.spec.contracts.contract import GUARANTEES, Finding, Reason
from happysim.spec.contracts.sources import Source, Sources, spend
from happysim.spec.contracts.write_order import WriteOrder

_OTHERS = Reason("Other writes have the same values, but they lead to a conflict too.")


def judge_sessions(sources: Sources, guarantees: Sequence[str]) -> Finding:
    """Whether the calls keep all those guarantees at once. Raises `LimitReached`."""
    found, seen, unsure = _of_sure_reads(sources, guarantees, sees_future=False)
    if not found.holds or not unsure:
        return found
    seen |= unsure
    # Of the reads that have left their first source: those left, and the reads that ruled some out.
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
        # What was ruled out because of a read that changes is open again.
        seen[read], moved = source, {read}
        for later in sorted(changed):
            if changed[later][1] & moved:
                seen[later] = unsure[later]
                moved.add(later)
                del changed[later]
    return found


def against_sequential(sources: Sources) -> Finding:
    """Broken where the guarantees, which sequential consistency implies, show that it is."""
    return _of_sure_reads(sources, GUARANTEES, sees_future=True)[0]


def _of_sure_reads(
    sources: Sources, guarantees: Sequence[str], *, sees_future: bool
) -> tuple[Finding, dict[int, Source], dict[int, Source]]:
    """The verdict on the reads that have one source; these; and the first source of the others."""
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
