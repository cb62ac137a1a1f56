"""Converts the evidence of scenarios to JSON, and adds it up."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any, NamedTuple

from happysim.model.uncaught import Fate, Uncaught
from happysim.search.vacuity.required import missing_in
from happysim.spec.evidence import Evidence
from happysim.spec.property import Property
from happysim.spec.report import Report
from happysim.spec.suite import invariant_of


class Sample(NamedTuple):
    """The `evidence_fields` of one `search` of a `scenario`, in the suite or scenario `group`."""

    group: str
    scenario: str
    search: str
    fields: dict[str, Any]


def evidence_fields(prop: Property, report: Report) -> dict[str, Any] | None:
    """Return the JSON form of the evidence in `report`, with that which `prop` lacks."""
    if (found := report.evidence) is None:
        return None
    return {
        "runs": found.runs,
        "counts": dict(found.counts),
        "missing": [each.detail.name for each in missing_in(report, prop)],
        "exceptions": [
            {
                "name": each.name,
                "place": each.place,
                "ended": each.fate.name.lower(),
                "traceback": each.traceback,
                "runs": found.raised[each],
            }
            for each in found.uncaught
        ],
    }


def sample_of(home: str, prop: Property, report: Report) -> Sample | None:
    """Return the evidence of the search for `prop` in the file `home`, if it has any."""
    fields, scenario = evidence_fields(prop, report), str(report.scenario)
    group = invariant_of(prop.name).rpartition(".")[0] if prop.is_in_suite else scenario
    scenario = prop.scenario.function.__name__ if prop.is_in_suite else scenario
    search = " ".join(sorted(each.name for each in report.verdicts))
    return Sample(f"{home}::{group}", scenario, search, fields) if fields else None


def merged(samples: Iterable[Sample | None], by_scenario: bool) -> dict[tuple[str, str], Evidence]:
    """Add up the searches of `samples` by their group, and `by_scenario` if that is true."""
    found: dict[tuple[str, str], Evidence] = {}
    for (group, scenario, _), fields in {e[:3]: e.fields for e in samples if e}.items():
        raised = {
            Uncaught(e["name"], e["place"], Fate[e["ended"].upper()], e["traceback"]): e["runs"]
            for e in fields["exceptions"]
        }
        key, more = (group, scenario if by_scenario else ""), fields["counts"]
        found[key] = found.get(key, Evidence()) + Evidence(fields["runs"], more, raised)
    return found
