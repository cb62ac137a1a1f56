"""Random small transaction histories, and brute-force checkers for isolation levels.

Each level is tried as its operational definition says: transactions run one by one, or between a
snapshot and a commit. Nothing here knows of dependencies or cycles.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import chain, combinations
from random import Random
from typing import Any

from happysim.spec.transactions.transaction import Transaction

KEYS = ("x", "y")


def drawn(random: Random, largest: int = 5) -> list[Transaction]:
    """Return up to `largest` transactions of up to three clients, with reads at random times."""
    count = random.randint(1, largest)
    kind = random.choice(("append", "w"))
    mistakes = random.choice((0.1, 0.4, 0.8))
    states: list[dict[str, Any]] = [{}]
    busy: dict[str, float] = {}
    history, value = [], 0
    for number in range(count):
        start = max(
            0, len(states) - 1 - (random.randint(0, 3) if random.random() < mistakes else 0)
        )
        state, held, operations = dict(states[-1]), dict(states[start]), []
        for _ in range(random.randint(1, 3)):
            key = random.choice(KEYS)
            if random.random() < 0.5:
                value += 1
                operations.append((kind, key, value))
                for each in (state, held):
                    each[key] = (*each.get(key, ()), value) if kind == "append" else value
            else:
                if random.random() < mistakes / 4:
                    held = dict(random.choice(states))
                found = held.get(key)
                operations.append(("r", key, found or () if kind == "append" else found))
        status = random.choices(("committed", "unknown", "aborted"), (8, 1, 1))[0]
        client = random.choice("abc")
        began = max(busy.get(client, 0), 2 * number - random.randint(0, 6))
        ended = max(began, 2 * number) + random.randint(0, 6) * (random.random() < 0.7)
        busy[client] = ended + 1
        if status != "aborted" or random.random() < 0.3:
            states.append(state)
        history.append(Transaction(client, operations, began, ended, status))
    random.shuffle(history)
    return history


def chosen(history: Sequence[Transaction]) -> Iterator[list[Transaction]]:
    """Yield each possible outcome: all committed transactions, and some of the unknown ones."""
    unknown = [each for each in history if each.status == "unknown"]
    committed = [each for each in history if each.status == "committed"]
    for some in chain.from_iterable(combinations(unknown, n) for n in range(len(unknown) + 1)):
        yield [*committed, *some]


def run(transaction: Transaction, held: dict[str, Any]) -> dict[str, Any] | None:
    """Return the state after `transaction` runs on `held`, or None if a read does not match."""
    held = dict(held)
    for kind, key, value in transaction.operations:
        if kind == "append":
            held[key] = (*held.get(key, ()), value)
        elif kind == "w":
            held[key] = value
        elif transaction.status == "committed" and (value or None) != held.get(key):
            return None
    return held


def can_run_in(history: Sequence[Transaction], order: Sequence[int]) -> bool:
    """Return whether running `history` serially in `order` explains all of its reads."""
    state: dict[str, Any] | None = {}
    for each in order:
        state = run(history[each], state)
        if state is None:
            return False
    return {at for at, each in enumerate(history) if each.status == "committed"} <= {*order}


def comes_before(first: Transaction, second: Transaction, order: str) -> bool:
    """Return whether the temporal `order` puts `first` before `second`."""
    ended = first.status == "committed" and first.returned < second.invoked
    return ended and (order == "real" or (order == "client" and first.client == second.client))


def is_serializable(history: Sequence[Transaction], order: str = "") -> bool:
    return any(_runs(each, {}, order) for each in chosen(history))


def _runs(left: list[Transaction], state: dict[str, Any], order: str) -> bool:
    if not left:
        return True
    for each in left:
        others = [other for other in left if other is not each]
        if any(comes_before(other, each, order) for other in others):
            continue
        after = run(each, state)
        if after is not None and _runs(others, after, order):
            return True
    return False


def is_snapshot_isolated(history: Sequence[Transaction], order: str = "") -> bool:
    return any(_starts(each, [], {}, order, set()) for each in chosen(history))


def _starts(
    left: list[Transaction],
    opened: list[tuple[Transaction, frozenset[str]]],
    state: dict[str, Any],
    order: str,
    tried: set[Any],
) -> bool:
    """Start a transaction on the present state, or commit one; the first committer wins."""
    if not left and not opened:
        return True
    here = (
        (*map(id, left),),
        frozenset((id(each), over) for each, over in opened),
        *sorted(state.items()),
    )
    if here in tried:
        return False
    tried.add(here)
    for at, (each, overwritten) in enumerate(opened):
        written = {key: None for kind, key, _ in each.operations if kind != "r"}
        if overwritten & set(written):
            continue
        after = run(each._replace(status="unknown"), state)
        others = [(o, over | set(written)) for i, (o, over) in enumerate(opened) if i != at]
        if _starts(left, others, after, order, tried):
            return True
    for each in left:
        others = [other for other in left if other is not each]
        unfinished = (*others, *(other for other, _ in opened))
        if any(comes_before(other, each, order) for other in unfinished):
            continue
        if run(each, state) is not None and _starts(
            others, [*opened, (each, frozenset())], state, order, tried
        ):
            return True
    return False


def is_read_committed(history: Sequence[Transaction]) -> bool:
    """Return whether some commit order lets each read see a state before its own commit."""
    return any(_commits(each, [{}]) for each in chosen(history))


def _commits(left: list[Transaction], states: list[dict[str, Any]]) -> bool:
    return not left or any(
        _commits([other for other in left if other is not each], [*states, held])
        for each in left
        if (held := _committed(each, states)) is not None
    )


def _committed(each: Transaction, states: list[dict[str, Any]]) -> dict[str, Any] | None:
    written: set[str] = set()
    held = dict(states[-1])
    for kind, key, value in each.operations:
        if kind == "append":
            held[key] = (*held.get(key, ()), value)
        elif kind == "w":
            held[key] = value
        elif each.status == "committed":
            seen = [held] if key in written else states
            if all((value or None) != state.get(key) for state in seen):
                return None
        if kind != "r":
            written.add(key)
    return held
