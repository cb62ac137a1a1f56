"""What keeps the search over sets of local states from covering a scenario or a property."""

from __future__ import annotations

from collections.abc import Iterator

from happysim.model.note import Note, info
from happysim.search.checked_search import CheckedSearch
from happysim.search.property_checker import STATE_SORTS
from happysim.search.state_sets.idle import is_checked_when_idle
from happysim.search.state_sets.weaker_network import network_obstacle
from happysim.spec.policy import Policy, capabilities
from happysim.spec.property import Property, Sort
from happysim.spec.report import OwnNote, Report
from happysim.worlds.tables.tables import Tables


def obstacle_in(search: CheckedSearch) -> str:
    """Return why the scenario or the bounds of `search` cannot be covered, or "" if they can."""
    tables, bounds = search.tables, search.bounds
    if tables.has_programs or tables.joint or tables.externals:
        return "the scenario has programs or external nodes"
    if search.scenario.loose:
        return "the scenario has a timing"
    if obstacle := network_obstacle(tables, search.starts.values()):
        return obstacle
    if bounds.max_depth is not None:
        return "max_depth= counts steps"
    if bounds.coverage:
        return "coverage must count only the steps that a run can take"
    if any(each.partition or each.cut_links for each in search.starts.values()):
        return "an initial state has a partition or a cut"
    return ""


def obstacle_of(prop: Property, tables: Tables) -> str:
    """Return why `prop` cannot be checked on combinations of local states, or "" if it can."""
    if prop.sort.is_of_runs:
        return "it is a property of whole runs"
    if not prop.liveness.can_simulate:
        return "it follows runs from each state"
    if prop.divergence and prop.divergence.covers(tables):
        if tables.network.has_connections:
            return "whether replicas agree on tcp() depends on their connections"
        return ""
    if is_checked_when_idle(prop):
        return ""
    if prop.sort not in (*STATE_SORTS, Sort.STEP_ALWAYS, Sort.NO_RAISE):
        return "quiescence depends on the messages in flight"
    return ""


def no_replay(prop: Property, tables: Tables) -> str:
    """Return why `prop` is given up after a run for it that `tables` do not have."""
    if prop.divergence:
        return "the replicas may need a message in flight to agree, or never stop changing"
    run = "a run that may violate it"
    if prop.sort is Sort.NO_RAISE:
        run = "a run in which a handler may raise"
    if tables.network.kind == "ordered":
        return f"{run} on unordered links does not replay on {tables.network.name}()"
    return f"{run} does not replay"


def obstacle_note(obstacle: str) -> Note:
    """Return the default strategy's note that `obstacle` has prevented a proof."""
    return info(f"the search over sets of local states cannot check it, because {obstacle}")


def obstacle_notes(report: Report, by: Policy) -> Iterator[OwnNote]:
    """Yield that note for the liveness verdicts of `report`, if `by` is the default."""
    is_built = "worlds" in vars(report.scenario)
    if not (capabilities(by).has_all_searches and is_built) or report.scenario.tables.has_programs:
        return
    for prop in report.undecided:
        if prop.sort.is_of_runs:
            yield prop, obstacle_note(obstacle_of(prop, report.scenario.tables))
