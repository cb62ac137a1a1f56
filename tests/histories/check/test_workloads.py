"""The workload checkers agree with brute force, and their evidence proves each violation."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from itertools import combinations
from random import Random
from typing import Any

import pytest

from benchmarks.models import written
from benchmarks.models.written import Op
from happysim.histories.check.workloads import check_workload, workload_of
from happysim.histories.check.workloads.finding import Finding, Settings
from happysim.histories.fields.edn_types import Keyword, MapValue
from happysim.histories.files import contents_of
from happysim.histories.formats.detect import table_of
from happysim.histories.recording import Reading, Recording
from happysim.spec.linearizability.limits import Limits
from properties.support.sizes import sized

SEEDS = range(sized(150, 400))


def recorded(calls: Sequence[Op]) -> Recording:
    return contents_of(table_of(written.edn(calls), (), Limits()), Reading(), Limits()).recording


def checked(name: str, calls: Sequence[Op], **settings: Any) -> Finding:
    return check_workload(name, recorded(calls), Settings(**settings))


def drawn(
    random: Random, f: str, value: Callable[[int], Any], result: Callable[[], Any]
) -> list[Op]:
    """Return up to four updates and three reads at random times, in order of invocation."""
    count, reads = random.randint(1, 4), random.randint(1, 3)
    times, calls = random.sample(range(100), 2 * (count + reads)), []
    for at in range(count + reads):
        start, end = sorted(times[2 * at : 2 * at + 2])
        outcome = random.choice(["ok", "ok", "ok", "fail", "info"])
        if at < count:
            calls.append(Op(at, f, value(at), start, end, None, outcome))
        else:
            delay = random.choice([0, 100])
            calls.append(Op(at, "read", None, start + delay, end + delay, result(), outcome))
    return sorted(calls, key=lambda each: each.start)


def ok(calls: Sequence[Op], f: str) -> list[Op]:
    return [each for each in calls if each.f == f and each.outcome == "ok"]


def subsets(calls: Sequence[Op]) -> Iterator[tuple[Op, ...]]:
    for size in range(len(calls) + 1):
        yield from combinations(calls, size)


def drawn_set(seed: int, f: str = "add") -> list[Op]:
    random = Random(seed)

    def elements() -> tuple[int, ...]:
        return tuple(at for at, odds in enumerate([0.8, 0.5, 0.3, 0.1]) if random.random() < odds)

    return drawn(random, f, lambda at: at, elements)


def misses(calls: Sequence[Op], read: Op, f: str, *, by_reads: bool) -> bool:
    """Return whether a call that ended before `read` began proves an element that it lacks."""
    known = {each.value for each in ok(calls, f) if each.end < read.start}
    if by_reads:
        known |= {x for each in ok(calls, "read") if each.end < read.start for x in each.result}
    return not known <= set(read.result)


def test_set_agrees_with_its_definition() -> None:
    verdicts = set()
    for seed in SEEDS:
        calls, want = drawn_set(seed), None
        for last in sorted(ok(calls, "read"), key=lambda each: each.end)[-1:]:
            attempted = {each.value for each in calls if each.f == "add"}
            if misses(calls, last, "add", by_reads=False) or set(last.result) - attempted:
                want = False
            elif all(each.value in last.result for each in ok(calls, "add")):
                want = True if last.result else None
        assert checked("set", calls).holds is want, seed
        verdicts.add(want)
    assert len(verdicts) == 3


@pytest.mark.slow
@pytest.mark.parametrize(("name", "f"), [("set-full", "add"), ("broadcast", "broadcast")])
@pytest.mark.parametrize("is_strict", [False, True])
def test_set_full_agrees_with_its_definition(name: str, f: str, is_strict: bool) -> None:
    verdicts = set()
    for seed in SEEDS:
        calls = drawn_set(seed, f)
        reads, attempted = ok(calls, "read"), {each.value for each in calls if each.f == f}
        seen = {x for each in reads for x in each.result}
        stale = [misses(calls, each, f, by_reads=True) for each in reads]
        is_wrong = any(stale if is_strict else stale[-1:]) or bool(seen - attempted)
        found = checked(name, calls, no_stale_reads=is_strict)
        assert found.holds is (False if is_wrong else True if seen else None), seed
        if len(found.rows) == 2:
            assert misses([calls[found.rows[0]]], calls[found.rows[1]], f, by_reads=True), seed
        elif found.rows:
            assert set(calls[found.rows[0]].result) - attempted, seed
        verdicts.add(found.holds)
    assert len(verdicts) == 3


def drawn_counter(seed: int) -> list[Op]:
    random = Random(seed)
    return drawn(random, "add", lambda _: random.randint(-2, 3), lambda: random.randint(-1, 3))


def test_counter_agrees_with_all_choices_of_concurrent_adds() -> None:
    verdicts = set()
    for seed in SEEDS:
        calls, wrong = drawn_counter(seed), []
        for read in ok(calls, "read"):
            must = [each for each in ok(calls, "add") if each.end < read.start]
            may = [x for x in calls if x.f == "add" and x.outcome != "fail" and x.start < read.end]
            sums = [sum(x.value for x in some) for some in subsets(may) if set(must) <= set(some)]
            wrong += [read] * (not min(sums) <= read.result <= max(sums))
        found = checked("counter", calls)
        is_unread = not ok(calls, "read") and any(each.f == "read" for each in calls)
        assert found.holds is (None if is_unread else not wrong), seed
        assert not wrong or calls[found.rows[-1]] in wrong
        verdicts.add(found.holds)
    assert verdicts == {True, False, None}


@pytest.mark.slow
def test_final_reads_agree_with_all_choices_of_indeterminate_adds() -> None:
    verdicts = set()
    for seed in SEEDS:
        calls = [each._replace(final=each.start >= 100) for each in drawn_counter(seed)]
        final = [each for each in ok(calls, "read") if each.final]
        open_ = [each for each in calls if each.f == "add" and each.outcome == "info"]
        sums = {sum(x.value for x in (*some, *ok(calls, "add"))) for some in subsets(open_)}
        if final:
            assert workload_of(recorded(calls)) == "pn-counter"
            want = all(each.result in sums for each in final)
            assert checked("pn-counter", calls).holds is want, seed
            verdicts.add(want)
    assert verdicts == {True, False}


BANK_FAULTS: dict[str, Callable[[dict[int, Any]], dict[int, Any]]] = {
    "wrong total": lambda held: held | {0: held[0] + 1},
    "negative balance": lambda held: held | {0: held[0] + held[1] + 1, 1: -1},
    "missing balance": lambda held: held | {2: None},
    "unexpected account": lambda held: held | {9: 0},
}


@pytest.mark.parametrize("fault", sized(["negative balance"], BANK_FAULTS))
def test_a_fault_planted_in_a_bank_is_found_in_its_read(fault: str) -> None:
    for seed in range(sized(4, 50)):
        random, held, calls, states = Random(seed), {0: 10, 1: 0, 2: 0}, list[Op](), {}
        for at in range(0, 12, 2):
            (source, target), amount = random.sample(range(3), 2), random.randint(1, 5)
            outcome = random.choice(["ok", "info"]) if held[source] >= amount else "fail"
            if outcome == "ok" or (outcome == "info" and random.random() < 0.5):
                held = held | {source: held[source] - amount, target: held[target] + amount}
            value = MapValue.of([*map(Keyword, ("from", "to", "amount"))], [source, target, amount])
            calls.append(Op(at, "transfer", value, 4 * at, 4 * at + 1, None, outcome))
            read = MapValue.of([*held], [*held.values()])
            calls.append(Op(at + 1, "read", None, 4 * at + 2, 4 * at + 3, read))
            states[at + 1] = held
        assert workload_of(recorded(calls)) == "bank"
        assert checked("bank", calls).holds
        assert checked("bank", calls, total=11).holds is False
        row = random.choice([*states][1:])
        wrong = BANK_FAULTS[fault](states[row])
        calls[row] = calls[row]._replace(result=MapValue.of([*wrong], [*wrong.values()]))
        found = checked("bank", calls)
        assert (found.holds, found.rows[-1], fault in found.summary) == (False, row, True)
        assert checked("bank", calls, negative_balances=True).holds == (fault == "negative balance")


@pytest.mark.slow
def test_unique_ids_agree_with_comparing_all_pairs() -> None:
    verdicts = set()
    for seed in SEEDS:
        random, ids = Random(seed), [1, "1", 1.0, True, (1, 2), Keyword("a"), "a"]
        outcomes = random.choices(["ok", "ok", "info", "fail"], k=5)
        calls = [
            Op(at, "generate", None, at, at + 9, random.choice(ids), each)
            for at, each in enumerate(outcomes)
        ]
        pairs = combinations(ok(calls, "generate"), 2)
        same = [(a.client, b.client) for a, b in pairs if a.result is b.result]
        found = checked("unique-ids", calls)
        assert found.holds is (not same if ok(calls, "generate") else None), seed
        assert not same or found.rows in same, seed
        verdicts.add(found.holds)
    assert verdicts == {True, False, None}
