"""Explains a dependency cycle as a diagram with a sentence for each edge."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from happysim.content.freeze import Frozen
from happysim.spec.transactions.anomaly import Anomaly, shown
from happysim.spec.transactions.cycles import Step
from happysim.spec.transactions.dependencies import CLIENT, REAL, RW, WR, WW, key_of, kind_of
from happysim.spec.transactions.observed import Observed, Versions
from happysim.spec.transactions.transaction import APPEND, COMMITTED, READ, content, contents

_OPERATIONS = 6  # operations shown for one transaction
_OF_TIME = (CLIENT, REAL)


def explained(seen: Observed, cycle: Sequence[Step]) -> Anomaly:
    """Return the anomaly for `cycle`, with its name and its diagram."""
    numbers = tuple(step.transaction for step in cycle)
    about = [seen.versions[key_of(s.edge)] for s in cycle if kind_of(s.edge) not in _OF_TIME]
    keys = {versions.key: versions.is_list for versions in about}
    lines = []
    for at, step in enumerate(cycle):
        is_last = at + 1 == len(cycle)
        lines += [
            f"  {'|  ' if at else '+->'} {_transaction(seen, step.transaction, keys)}",
            f"  |     | {_reason(seen, step, numbers[0 if is_last else at + 1])}",
            "  +-----+" if is_last else "  |     v",
        ]
    return Anomaly(_name(cycle), numbers, "\n".join(lines))


def _name(cycle: Sequence[Step]) -> str:
    """Return the name of `cycle` in Adya (1999) or, with time edges, in Elle (2020)."""
    kinds = [kind_of(step.edge) for step in cycle]
    time = "-realtime" if REAL in kinds else "-process" if CLIENT in kinds else ""
    skips = kinds.count(RW)
    if not skips:
        if WR in kinds:
            return f"circular information flow (G1c{time})"
        return f"write cycle (G0{time})"
    if skips == 1:
        if sorted(kinds) == [WW, RW] and key_of(cycle[0].edge) == key_of(cycle[1].edge):
            return "lost update (G-single)"
        return f"{'stale read' if time else 'read skew'} (G-single{time})"
    if all(kind != RW or kinds[at - 1] != RW for at, kind in enumerate(kinds)):
        return f"long fork (G-nonadjacent{time})"
    return f"{'write skew' if len(kinds) == 2 else 'anti-dependency cycle'} (G2{time})"


def _transaction(seen: Observed, number: int, keys: dict[Frozen, bool]) -> str:
    """Describe the operations of transaction `number` on `keys`.

    `keys` maps each key to whether it holds a list.
    """
    given = seen.transactions[number]
    relevant = [each for each in given.operations if content(each[1]) in keys][:_OPERATIONS]
    is_known = given.status == COMMITTED
    texts = [_operation(each, keys[content(each[1])], is_known) for each in relevant]
    if len(relevant) < len(given.operations):
        texts.append("...")
    return f"{seen.names[number]}: {', '.join(texts)}"


def _operation(operation: tuple[str, Any, Any], is_list: bool, is_known: bool) -> str:
    kind, key, value = operation
    name = shown(content(key))
    if kind == APPEND:
        return f"append {shown(content(value))} to {name}"
    if kind == READ and not is_known:
        return f"read {name}"
    found = contents(value or ()) if is_list else content(value)
    return f"{'read' if kind == READ else 'write'} {name} = {shown(found)}"


def _reason(seen: Observed, step: Step, following: int) -> str:
    """Explain why the transaction of `step` precedes the transaction `following`."""
    kind, before, after = kind_of(step.edge), seen.names[step.transaction], seen.names[following]
    if kind == REAL:
        return f"{before} had returned before {after} was invoked"
    if kind == CLIENT:
        return f"{before} came before {after} at the same client"
    versions = seen.versions[key_of(step.edge)]
    name, wrote = shown(versions.key), "appended" if versions.is_list else "wrote"
    if kind == RW:
        new = shown(_written(seen, following, versions)[0])
        if versions.is_list:
            return f"{before} read {name} without the {new} that {after} appended"
        found = shown(_read(seen, step.transaction, versions))
        return f"{before} read {name} = {found}, and {after} wrote {new} over that"
    old = shown(_written(seen, step.transaction, versions)[-1])
    if kind == WR:
        if versions.is_list:
            return f"{after} read {name} with the {old} of {before}"
        return f"{after} read {name} = {old}, which {before} wrote"
    new = shown(_written(seen, following, versions)[0])
    known = _known(seen, versions, step.transaction, following)
    return f"{after} {wrote} {new} to {name} after the {old} of {before}{known}"


def _known(seen: Observed, versions: Versions, writer: int, following: int) -> str:
    """Return a clause that says how we know that `following` overwrote the write of `writer`.

    Both are transactions, and `versions` are those of the key that they wrote.
    """
    if following in versions.order:
        return f", as {seen.names[versions.witness]} read"
    if following in versions.readers.get(writer, ()):
        return ", which it had read"
    if writer in versions.order:
        return ", because no read shows the later write"
    return "; the opposite order has a cycle too"


def _read(seen: Observed, number: int, versions: Versions) -> Frozen:
    """Return the first value that transaction `number` read from the key of `versions`."""
    return next(
        content(value)
        for kind, name, value in seen.transactions[number].operations
        if kind == READ and content(name) == versions.key
    )


def _written(seen: Observed, number: int, versions: Versions) -> list[Frozen]:
    return [
        content(value)
        for kind, name, value in seen.transactions[number].operations
        if kind != READ and content(name) == versions.key
    ]
