"""Finds an option of `Faults` that has no effect, because the fault that it shapes has no budget.

A scenario that takes its budgets as arguments may well get a 0. So this is a doubt only if the call
of `Faults` has not passed the budget at all.
"""

from __future__ import annotations

from collections.abc import Iterator

from happysim.model.faults import Faults, arguments_given
from happysim.model.note import Note, vacuous
from happysim.spec.evidence_rule import doubt_in
from happysim.spec.report import Report
from happysim.worlds.world import World

_DOWNTIME = ("crashes", "fills")
# For each option: the budgets of which it needs one. The first is the usual one.
_NEEDS = {
    "crashable": (*_DOWNTIME, "pauses"),
    "droppable": ("drops", "resets"),
    "splits": ("partitions",),
    "heals": ("partitions",),
    "mends": ("cuts",),
    "frees": ("fills",),
    "restarts": _DOWNTIME,
    "down_max": _DOWNTIME,
    "unsynced_loss": _DOWNTIME,
    "upgrades": _DOWNTIME,
}
# The fault plans of a simulation obey these without a budget.
_OF_PLANS = ("restarts", "down_max", "unsynced_loss", "upgrades")
_NO_FAULTS = Faults()


def idle_option_doubts(report: Report, start: World) -> Iterator[Note]:
    """Yield a doubt for each option without effect in the faults of the initial state `start`."""
    scenario, faults = report.scenario, start.tables.faults
    if scenario.fault_limits or start.tables.has_prefix:
        return
    given = arguments_given(start.tables.declared.faults)
    for option, budgets in _NEEDS.items():
        value = getattr(faults, option)
        if not value or value == getattr(_NO_FAULTS, option):
            continue
        if any(getattr(faults, budget) for budget in budgets):
            continue
        if report.is_simulated and option in _OF_PLANS:
            continue
        if option in given and given.isdisjoint(budgets):
            text = f"Faults({option}=...) has no effect, because there are no {budgets[0]}"
            answer = f"add {budgets[0]}=1, or leave {option}= out"
            yield doubt_in(scenario, vacuous(text, f"no {budgets[0]}"), answer, f"unused:{option}")
