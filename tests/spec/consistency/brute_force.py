"""Brute-force checkers for the weaker consistency models and for nondeterministic models.

`python -m tests.spec.consistency.brute_force 100000` compares that many histories of up to 8 calls.
"""

from __future__ import annotations

import sys
from collections import Counter
from collections.abc import Iterator, Sequence
from itertools import combinations, permutations, product
from typing import Any

from benchmarks.models.histories import Timed
from happysim import (
    Append,
    Delete,
    Get,
    History,
    KeyValue,
    NondeterministicObject,
    Put,
    Read,
    Register,
    Write,
    consistency,
    linearize,
)
from happysim.content.prng import Random
from happysim.spec.consistency.interleaving import Entries
from happysim.spec.consistency.models import GUARANTEES
from happysim.spec.consistency.read_sources import ReadSources, why_no_sessions
from happysim.spec.consistency.sequential import SubsetChecker
from happysim.spec.consistency.sessions import refute_by_sessions
from happysim.spec.linearizability.limits import Limits
from tests.support.histories import KINDS, Kind, same, some_calls


class Pool(NondeterministicObject):
    """Hands out any item, and blocks if it is empty. `lose` may or may not drop an item."""

    initial = ()

    def outcomes(self, state: Any, operation: Any) -> Iterator[tuple[Any, Any]]:
        if isinstance(operation, int):
            yield (*state, operation), None
            return
        for at, item in enumerate(state):
            yield state[:at] + state[at + 1 :], item if operation == "take" else None
        if operation == "lose":
            yield state, None


def precedes(first: Timed, second: Timed, real_time: bool = False) -> bool:
    return first[3] is not None and first[3] < second[2] and (real_time or first[0] == second[0])


def has_order(calls: list[Timed], outcomes: Any, state: Any, real_time: bool) -> bool:
    return all(call[3] is None for call in calls) or any(
        has_order(calls[:at] + calls[at + 1 :], outcomes, after, real_time)
        for at, call in enumerate(calls)
        if not any(precedes(other, call, real_time) for other in calls)
        for after, result in outcomes(state, call[1])
        if call[3] is None or same(result, call[4])
    )


def shown(writes: Sequence[Timed], read: Any) -> tuple[str, frozenset[Timed]]:
    """Return the result of `read` after `writes`, and the writes that are relevant to it."""
    value, relevant = "", list[Timed]()
    for each in writes:
        if getattr(each[1], "key", None) == getattr(read, "key", None):
            if not isinstance(each[1], Append):
                value, relevant = "", []
            value, relevant = value + getattr(each[1], "value", ""), [*relevant, each]
    return value, frozenset(relevant)


def keeps(calls: list[Timed], guarantees: Sequence[str]) -> bool:
    """Check `guarantees` by trying each order of the writes, and each subset for each read."""
    writes = [call for call in calls if not isinstance(call[1], Read | Get)]
    reads = [call for call in calls if call not in writes and call[3] is not None]
    for order in permutations(writes):
        servers: list[dict[frozenset[Timed], list[set[Timed]]]] = [{} for _ in reads]
        for read, found in zip(reads, servers, strict=True):
            begun = [each for each in order if not precedes(read, each, real_time=True)]
            for size in range(len(begun) + 1):
                for some in combinations(begun, size):
                    value, relevant = shown(some, read[1])
                    if value == read[4]:
                        found.setdefault(relevant, []).append({*some})
        for chosen in product(*servers):
            saw = dict(zip(reads, chosen, strict=True))
            needs = {call: _needs(call, writes, saw, guarantees) for call in writes + reads}
            if all(needs[each] <= {*order[:at]} for at, each in enumerate(order)) and all(
                any(all(needs[each] <= has for each in (read, *has)) for has in found[saw[read]])
                for read, found in zip(reads, servers, strict=True)
            ):
                return True
    return False


def _needs(call: Timed, writes: list[Timed], saw: Any, guarantees: Sequence[str]) -> set[Timed]:
    needs = set[Timed]()
    if ("read your writes" if call in saw else "monotonic writes") in guarantees:
        needs.update(each for each in writes if precedes(each, call))
    if ("monotonic reads" if call in saw else "writes follow reads") in guarantees:
        needs.update(*(saw[read] for read in saw if precedes(read, call)))
    return needs


def lagging(random: Random, keys: str) -> list[Timed]:
    """Return up to four writes, and reads that see some. Without `keys`, they use a register."""
    calls, writes = list[Timed](), list[Timed]()
    values = random.choice(("ab", "abcdefgh"))
    for at in range(5 + random.below(4)):
        client, key, value = (
            random.choice("aabbc"),
            random.choice(keys or " "),
            values[at % len(values)],
        )
        end = None if random.below(12) == 0 else 2 * at + random.choice((1, 1, 1, 1, 2, 5))
        if len(writes) < 4 and random.below(8) > at:
            kinds = (Put(key, value), Append(key, value)) * 3 + (Delete(key),)
            writes.append(
                (client, random.choice(kinds) if keys else Write(value), 2 * at, end, None)
            )
        else:
            calls.append((client, Get(key) if keys else Read(), 2 * at, end, None))
    for at, call in enumerate(calls):
        early = [each for each in writes if each[2] < call[2] or random.below(20) == 0]
        some = [each for each in early if random.below(4)][:: random.choice((1, 1, -1))]
        calls[at] = (*call[:4], shown(some, call[1])[0])
    return calls + writes


def skewed(random: Random, kind: Kind) -> list[Timed]:
    """Return calls of clients with skewed clocks. Some share a name, as in a connection pool."""
    shifts = {f"c{at}": (f"c{at % 3}", random.below(40)) for at in range(5)}
    return [
        (name, operation, begin + shift, end and end + shift, result)
        for client, operation, begin, end, result in some_calls(random, kind, 8)
        for name, shift in [shifts[client]]
    ]


def shuffled(random: Random) -> list[Timed]:
    """Return writes of distinct values to two keys, and reads of any of those values."""
    calls = list[Timed]()
    puts = [Put(key, value) for key, value in zip("xyxy", "abcd", strict=True)]
    for at in range(8):
        put, begin = puts[at] if at < 4 else random.choice(puts), 2 * random.below(50) + 8 * at
        asked, result = (put, None) if at < 4 else (Get(put.key), put.value * (random.below(6) > 0))
        calls.append((random.choice("abc"), asked, begin, begin + 1, result))
    return calls


def relayed(random: Random) -> list[Timed]:
    """Return the calls of two clients that take turns to append to one key and read it."""
    calls, tails = list[Timed](), list[str]()
    for at in range(7):
        asked, result = Get("x"), "".join(each for each in tails if random.below(4))
        if at in (0, 2, 4):
            tails.append(random.choice("abcdef"))
            asked, result = Append("x", tails[-1]), None
        calls.append((random.choice("ab"), asked, 2 * at, 2 * at + 1, result))
    return calls


def _sessions(random: Random) -> tuple[str, bool]:
    keys = random.choice(("", "x", "xy", "xy"))
    calls, size = lagging(random, keys), random.choice((1, 1, 1, 2, 3, 4))
    if random.below(2):
        keys, calls = "x", relayed(random)
    guarantees = random.choice([*combinations(GUARANTEES, size)])
    object, history = KeyValue("") if keys else Register(""), History.timed(calls)
    found = consistency(history, object, ",".join(guarantees))
    assert found.holds is keeps(calls, guarantees), (guarantees, calls, found.explanation)
    return guarantees[0] if size == 1 else "several guarantees", found.holds


def _sequential(random: Random) -> tuple[str, bool]:
    name = random.choice([*KINDS, "lagging", "shuffled", "shuffled"])
    kind = KINDS.get(name, KINDS["map"])
    if name in KINDS:
        calls = skewed(random, kind)
    else:
        calls = lagging(random, "xy") if name == "lagging" else shuffled(random)
    found = consistency(History.timed(calls), kind.object)
    expected = has_order(calls, lambda *asked: [kind.step(*asked)], kind.initial, False)
    assert found.holds is expected, (name, calls, found.explanation)
    state = kind.initial
    for call in found.order if found.holds else ():
        state, result = kind.step(state, call.operation)
        assert not call.done or same(result, call.result), (calls, found.order)
    assert found.broken or {*found.history.completed} <= {*found.order}
    if expected:
        _check_shortcuts(random, found.history.events, kind.object)
    return f"sequential, {name}", found.holds


def _check_shortcuts(random: Random, events: Any, object: Any) -> None:
    """Check that the shortcuts of a long search do not refute a correct history."""
    limits = Limits(None, None, None)
    few, rows = SubsetChecker(Entries(events, object), limits), range(len(events.clients))
    for some in (rows, {row for row in rows if random.below(2)}):
        assert not few.are_refuted(some), (events, some)
    assert (
        why_no_sessions(events, object)
        or refute_by_sessions(ReadSources(events, object, limits)).holds
    )


def _choice(random: Random) -> tuple[str, bool]:
    def step(state: Any, operation: Any) -> Any:
        return random.choice([*pool.outcomes(state, operation)] or [(state, 1)])

    pool, real_time = Pool(), bool(random.below(2))
    kind = Kind(pool, step, (), lambda random: random.choice((1, 2, 3, "take", "take", "lose")))
    calls = some_calls(random, kind, 8) if real_time else skewed(random, kind)
    found = (linearize if real_time else consistency)(History.timed(calls), pool)
    assert found.holds is has_order(calls, pool.outcomes, (), real_time), calls
    return f"{'linearizable' if real_time else 'sequential'}, pool", found.holds


def compare(seed: int, count: int) -> Counter[tuple[str, bool]]:
    """Compare both checkers on `count` random histories. Count the verdicts by kind."""
    random, kinds = Random(seed, "contracts"), (_sessions, _sequential) * 3 + (_choice,)
    return Counter(kinds[at % len(kinds)](random) for at in range(count))


if __name__ == "__main__":
    for (kind, holds), count in sorted(compare(2, int(sys.argv[1])).items()):
        print(f"{kind}: {count} {'hold' if holds else 'are broken'}")  # noqa: T201
