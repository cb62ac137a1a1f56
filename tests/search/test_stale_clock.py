"""A missed goal is an error, and no violation, if a time was read before the search."""

from __future__ import annotations

import pytest

from happysim import always, eventually
from happysim.model.program_control import STALE_CLOCK
from happysim.search.stages.notes import _with_clocks_checked
from happysim.spec.property import PropertyError
from happysim.spec.report import Report
from happysim.spec.verdict import Broken, Holds
from tests.support.kernels import one_kernel
from tests.support.nodes import chain

pytestmark = one_kernel
GOAL, SAFE = eventually(chain)(lambda world: True), always(chain)(lambda world: True)


def report(verdict, *warnings):
    return Report(verdict.of.scenario, {verdict.of: verdict}, 1, 1, 1, 1.0, True, warnings=warnings)


def test_a_missed_goal_raises_if_the_report_or_its_verdict_has_the_note():
    for stale in report(Broken(GOAL), STALE_CLOCK), report(Broken(GOAL, notes=(STALE_CLOCK,))):
        with pytest.raises(PropertyError, match="seems violated, but"):
            _with_clocks_checked(stale, None)


def test_other_verdicts_stand():
    others = report(Holds(GOAL), STALE_CLOCK), report(Broken(SAFE), STALE_CLOCK)
    for other in *others, report(Broken(GOAL)):
        assert _with_clocks_checked(other, None) == other
