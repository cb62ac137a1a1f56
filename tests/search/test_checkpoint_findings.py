"""The findings in a checkpoint are restored as they were, with their steps and exceptions."""

from __future__ import annotations

import json

import pytest

from happysim import always, step_always
from happysim.search.checked_search import CheckedSearch
from happysim.search.checkpoint.findings import findings_as_data, restore_findings
from happysim.search.property_checker import Finding
from happysim.spec.scenario import Bounds
from tests.support.nodes import Ping, one_node


def sends_or_raises(node, host):
    host.send("n", Ping(1 // host.choose([0, 1])))


def test_a_finding_survives_json_unless_its_state_was_not_stored():
    invariant = always(one_node(sends_or_raises))(lambda world: True)
    of_steps = step_always(invariant.scenario)(lambda before, after: True)
    search = CheckedSearch(invariant.scenario, [invariant, of_steps], Bounds())
    no_raise, after = search.properties[-1], search.starts[""].step("act n act choosing 1")
    effects, _ = search.tables.own_effects(0, search.starts[""].state_number(0))
    (raising,) = [effect for effect in effects if effect.raised]
    checker = search.checker
    kept = {
        of_steps: Finding(1, "jumps", after=after.numbers),
        no_raise: Finding(0, str(raising.raised), raising=(0, raising)),
    }
    checker.findings = {invariant: Finding(2, "not stored"), **kept}
    checker.cut_off = {invariant: Finding(5, "beyond the bound")}
    data = json.loads(json.dumps(findings_as_data(checker, worlds=2)))

    restored = search.checker_of(search.properties)
    restore_findings(restored, data)
    assert (restored.findings, restored.cut_off) == (kept, checker.cut_off)
    data[1]["reason"] = "another exception"
    with pytest.raises(KeyError):
        restore_findings(restored, data)
