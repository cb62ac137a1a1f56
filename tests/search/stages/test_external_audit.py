"""A verdict that rests on all states stands only after the audit of the external nodes."""

from __future__ import annotations

import pytest

from happysim import always
from happysim.search.stages.external_nodes import audited
from happysim.spec.report import Report
from happysim.spec.verdict import Broken, Holds, Unknown
from tests.support.kernels import one_kernel
from tests.support.nodes import chain

pytestmark = one_kernel
SAFE = always(chain)(lambda world: True)


class Control:
    def __init__(self, has_merged=False, is_interrupted=False):
        self.has_merged, self.is_interrupted, self.audits = has_merged, is_interrupted, 0

    def audit(self):
        self.audits += 1
        if self.is_interrupted:
            raise KeyboardInterrupt


def report(verdict, **options):
    return Report(SAFE.scenario, {SAFE: verdict}, 1, 1, 1, 1.0, True, **options)


@pytest.mark.parametrize(
    ("verdict", "audits"),
    [(Holds(SAFE), 1), (Broken(SAFE), 1), (Broken(SAFE, schedule=()), 0), (Unknown(SAFE), 0)],
    ids=["proof", "unreachable", "counterexample", "unknown"],
)
def test_only_a_decided_verdict_without_a_run_needs_the_audit(verdict, audits):
    control = Control()
    assert audited(report(verdict), [control]) == report(verdict)
    assert control.audits == audits


def test_merged_states_are_an_assumption_and_ctrl_c_leaves_no_proof():
    found = audited(report(Holds(SAFE)), [Control(), Control(has_merged=True)])
    assert found.held_fixed == ("the audited state keys are complete",)
    found = audited(report(Holds(SAFE)), [Control(is_interrupted=True)])
    assert (found[SAFE].unknown, found.complete, found.stopped) == (True, False, "interrupt")
    assert "during the audit of external nodes" in found[SAFE].reason
