"""Jepsen's and Maelstrom's workloads that are checked by an invariant, without a search.

**Source**: the checkers `set`, `set-full`, `counter` and `unique-ids` of `jepsen.checker`,
`jepsen.tests.bank`, and Maelstrom's `broadcast`, `g-set` and `pn-counter` workloads. Each module
says where it deviates. A failed call had no effect; an indeterminate one may have had its effect at
any later time, or never.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from functools import partial

from happysim.content.freeze import Frozen, freeze
from happysim.histories.calls.operations import check_operations
from happysim.histories.check.workloads.bank import check_bank
from happysim.histories.check.workloads.counters import check_bounds, check_final_reads
from happysim.histories.check.workloads.finding import NOTHING_CHECKED, Finding, Settings, completed
from happysim.histories.check.workloads.sets import check_final_set, check_full_set
from happysim.histories.check.workloads.unique_ids import check_unique_ids
from happysim.histories.fields.edn_types import MapValue, SetValue
from happysim.histories.recording import FileError, Recording, shown

Check = Callable[[Recording, Settings], Finding]
# The checker and the allowed operations of each workload.
_WORKLOADS: dict[str, tuple[Check, tuple[str, ...]]] = {
    "set": (check_final_set, ("add", "read")),
    "set-full": (check_full_set, ("add", "read")),
    "broadcast": (partial(check_full_set, allows_duplicates=True), ("broadcast", "read")),
    "counter": (check_bounds, ("add", "read")),
    "pn-counter": (check_final_reads, ("add", "read")),
    "bank": (check_bank, ("transfer", "read")),
    "unique-ids": (check_unique_ids, ("generate",)),
}
WORKLOADS = tuple(_WORKLOADS)
_BY_OPERATION = {"broadcast": "broadcast", "transfer": "bank", "generate": "unique-ids"}


def workload_of(found: Recording) -> str | None:
    """Infer the Jepsen workload of `found`, such as `set` or `bank`, from its operations.

    Returns None if it is none of `WORKLOADS`. Raises `FileError` if it could be a set or a counter.
    """
    kinds = set(found.kinds)
    for kind, name in _BY_OPERATION.items():
        if kind in kinds:
            return name
    if not kinds <= {"add", "read"}:
        return None
    reads = [found.results[row] for row in completed(found, "read")]
    if "add" not in kinds:
        return "bank" if reads and all(isinstance(each, MapValue) for each in reads) else None
    if any(isinstance(each, tuple | SetValue) for each in reads):
        is_full = len(reads) > len(set(found.keys or [None]))
        return "set-full" if is_full else "set"
    if any(each is not None for each in reads):
        return "pn-counter" if found.final else "counter"
    # Jepsen adds each element to a set once, and the same few numbers to a counter.
    added = [value for kind, value in zip(found.kinds, found.values, strict=True) if kind == "add"]
    if any(type(value) is not int for value in added):
        return "set"
    if found.keys is None and len(set(added)) < len(added):
        return "counter"
    raise FileError(
        "no read returned a value, so `add` may belong to a set or to a counter; pass --model set "
        "or --model counter"
    )


def check_workload(name: str, found: Recording, settings: Settings) -> Finding:
    """Run the checker of Jepsen workload `name` on each key's calls; return the worst result.

    Raises `FileError` or `LimitReached`.
    """
    check, takes = _WORKLOADS[name]
    check_operations(found)
    if others := set(found.kinds).difference(takes):
        row = min(map(found.kinds.index, others))
        raise FileError.at(
            found.lines[row],
            f"the {name} workload has no operation {str(found.names[row])!r}; it has "
            f"{' and '.join(takes)}",
        )
    if not found.keys:
        return check(found, settings)
    by_key: dict[Frozen, list[int]] = {}
    for row, key in enumerate(found.keys):
        by_key.setdefault(freeze(key), []).append(row)
    findings = []
    for rows in by_key.values():
        settings.limits.check()
        one = check(found.only(rows), settings)
        if one is NOTHING_CHECKED:
            continue
        summary = one.summary and f"{one.summary} for key {shown(found.keys[rows[0]])}"
        findings.append(replace(one, summary=summary, rows=tuple(rows[at] for at in one.rows)))
    if not findings:
        return NOTHING_CHECKED
    if unread := len(by_key) - len(findings):
        findings.append(Finding(True, notes=(f"no read succeeded for {unread:,} of the keys",)))
    worst = min(findings, key=lambda each: (False, None, True).index(each.holds))
    notes = dict.fromkeys(note for each in findings for note in each.notes)
    return replace(worst, notes=tuple(notes)[:5])
