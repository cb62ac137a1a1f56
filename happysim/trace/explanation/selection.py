"""Decides which races an explanation lists, and in which order.

It has at most three orders of messages and timers:

- An overtaken message comes first, and then one race of two delivered messages.
- Beside an overtaken message, that race has to be about the same one, which then falls between two
  others. A message that was sent at the start does not count, because it is overtaken in any run in
  which its sender is not the first to act.
- There is one missing message for each link.
- Any other race is listed only to reach two lines, and a minor one only alone. The race of
  delivered messages does not displace one that is a likelier cause, such as that of a timer.

Timeouts, long waits, lagging tasks and silent links have lines of their own, so that no order
displaces them. A silence stands for missing messages, so it leaves room for one order fewer.
"""

from __future__ import annotations

from collections.abc import Collection

from happysim.model.choice import Kind
from happysim.trace.explanation.candidates import Race, Rank

# The most orders of messages and timers that are listed.
_ORDERS_MAX = 3
# The less likely causes are only listed to reach this many needs.
_NEEDS_MIN = 2
# The most lines for each rank that has lines of its own.
_OWN_LINES = {Rank.TIMEOUT: 2, Rank.LONG_WAIT: 1, Rank.LAGGING: 1, Rank.SILENCE: 2}


def has_room(race: Race, faults: int, listed: Collection[Race]) -> bool:
    """Return whether `race` may follow so many `faults` and the races `listed`."""
    rank = race.rank
    if rank in _OWN_LINES:
        alike = [known for known in listed if known.rank is rank]
        is_new = all(known.second is not race.second for known in listed)
        return is_new and len(alike) < _OWN_LINES[rank]
    orders = [known for known in listed if known.rank not in _OWN_LINES]
    silences = sum(known.rank is Rank.SILENCE for known in listed)
    if len(orders) + silences >= _ORDERS_MAX or any(_repeats(race, known) for known in listed):
        return False
    if rank in (Rank.LATE, Rank.MISSING):
        return True
    late = [known.second for known in orders if known.rank is Rank.LATE and known.second.sent != 0]
    if late and not (rank is Rank.DELIVERED and race.first in late):
        return False
    delivered = sum(known.rank is Rank.DELIVERED for known in orders)
    if rank is Rank.DELIVERED:
        return not delivered
    if rank is Rank.MINOR:
        return not faults and not listed
    return faults + len(orders) - delivered < _NEEDS_MIN


def _repeats(race: Race, known: Race) -> bool:
    """Return whether `race` would add little to `known`. Two messages may be late for one step."""
    if race.rank is Rank.MISSING and known.rank is Rank.MISSING:
        return race.second.link == known.second.link or race.first is known.first
    if known.rank is Rank.SILENCE:
        return race.second.is_missing and race.second.link == known.second.link
    if known.rank is Rank.TIMEOUT:
        # The message that a timeout has overtaken says more, and then takes its line.
        return race.first is known.first and race.rank > Rank.MISSING
    if known.rank is Rank.DELIVERED:
        return False
    return race.second is known.second or (race.first is known.first and race.rank is not Rank.LATE)


def in_listed_order(races: Collection[Race]) -> list[Race]:
    """Return `races` in the order of their lines, without a timeout that another line names."""
    named = [race.first for race in races if race.rank is not Rank.TIMEOUT]
    kept = [race for race in races if race.rank is not Rank.TIMEOUT or race.first not in named]
    return sorted(kept, key=_place_in_list)


def _place_in_list(race: Race) -> tuple[int, int]:
    """Sort a race by the message with which its line begins: the last delivered one is first."""
    rank, first, second, _ = race
    if rank is Rank.SILENCE:
        return -1, first.sent or 0
    if rank in _OWN_LINES:
        return -1, first.number
    if second.is_missing and (second.sent or 0) < first.number:
        return 1, second.number
    if rank is Rank.LATE:
        return 0, -second.number
    return (0 if first.choice.kind is Kind.DELIVER else 2), -first.number
