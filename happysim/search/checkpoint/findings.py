"""Converts the violations that a search has found to and from the JSON of a checkpoint."""

from __future__ import annotations

from typing import Any

from happysim.kernel.contract import Numbers
from happysim.search.evaluation_journal import tuples
from happysim.search.property_checker import Finding, PropertyChecker
from happysim.spec.identity.failed_check import FailedCheck, check_in, with_check
from happysim.spec.property import Property
from happysim.worlds.tables.tables import Tables


def findings_as_data(checker: PropertyChecker, worlds: int) -> list[Any]:
    """Return the findings of `checker` among the first `worlds` states, as JSON data."""
    return [
        {
            "property": checker.properties.index(prop),
            "at": finding.at,
            "reason": finding.reason,
            "check": check_in(finding.reason),
            "after": finding.after and _world_as_data(checker.tables, finding.after),
            "raising": finding.raising and (finding.raising[0], str(finding.raising[1].choice)),
            **({"cut_off": True} if found is checker.cut_off else {}),
        }
        for found in (checker.findings, checker.cut_off)
        for prop, finding in found.items()
        # An interrupt may come after a state is checked but before it is stored.
        if finding.at < worlds or found is checker.cut_off
    ]


def restore_findings(checker: PropertyChecker, data: list[Any]) -> None:
    """Restore the findings of `checker`. Raises `KeyError` or similar if `data` is inconsistent."""
    tables, findings = checker.tables, dict[Property, Finding]()
    for found in data:
        after, raising = found["after"], found["raising"]
        kept = checker.cut_off if found.get("cut_off") else findings
        kept[checker.properties[found["property"]]] = Finding(
            int(found["at"]),
            with_check(str(found["reason"]), _check_from_data(found.get("check"))),
            after and _world_from_data(tables, after),
            raising and (raising[0], _raising(tables, raising[0], raising[1], found["reason"])),
        )
    checker.reopen(findings)


def _check_from_data(data: list[Any] | None) -> FailedCheck | None:
    if data is None:
        return None
    sites, phrases, wording, nearby = data
    return FailedCheck(tuple(sites), tuple(phrases), str(wording), tuple(nearby))


def _world_as_data(tables: Tables, numbers: Numbers) -> list[Any]:
    """Return the world `numbers` as JSON data, with each local state and inbox listed separately.

    The number of such a pair may differ in the Python process that resumes the search.
    """
    inside = tables.kernel_view.cell_content
    return [[inside(slot, cell) for slot, cell in enumerate(numbers[:-2])], *numbers[-2:]]


def _world_from_data(tables: Tables, data: list[Any]) -> Numbers:
    cells, fault_state, history = data
    cell = tables.kernel_view.cell_number
    made = [cell(slot, state, tuples(inbox)) for slot, (state, inbox) in enumerate(cells)]
    return (*made, int(fault_state), int(history))


def _raising(tables: Tables, slot: int, choice: str, reason: str) -> Any:
    """Return the step of process `slot` that has the text `choice` and raises with `reason`."""
    for effect in tables.raising_effects(slot):
        if (str(effect.choice), str(effect.raised)) == (choice, reason):
            return effect
    raise KeyError(choice)
