"""A proof gets the warnings of vacuity that `bfs()` gives, and no others."""

from __future__ import annotations

from typing import Any

import pytest

from happysim import (
    Faults,
    Host,
    Node,
    Property,
    Timing,
    World,
    action,
    always,
    bfs,
    explore,
    induction,
    message,
    on,
    smt,
)
from happysim.invariants import single_leader_per_term
from happysim.model.note import NoteKind
from happysim.smt import vacuity
from happysim.spec.report import Report
from happysim.spec.verdict import without_doubts
from tests.support.tables import combinations


@message
class Ask: ...


@message
class Vote: ...


class Voter(Node):
    has_voted: bool = False

    @on(Ask)
    def vote(self, host: Host, sender: str, ask: Ask) -> None:
        if not self.has_voted:
            self.has_voted = True
            host.reply(Vote())


class Candidate(Node):
    needs: int = 1
    has_asked: bool = False
    votes: int = 0
    term: int = 1
    leads: bool = False

    @action(when=lambda self: not self.has_asked and self.needs > 0)
    def campaign(self, host: Host) -> None:
        self.has_asked = True
        host.send("v", Ask())

    @on(Vote)
    def count(self, host: Host, sender: str, vote: Vote) -> None:
        self.votes = min(2, self.votes + 1)
        self.leads = self.votes >= self.needs


def election(needs: int = 1, timing: Timing | None = None, **faults: Any) -> World:
    """With `needs=2`, the local state graphs have a leader, but no run has. With 0, none asks."""
    return World.of(Candidate("c", needs=needs), Voter("v"), faults=Faults(**faults), timing=timing)


@always(election)
def leaders_have_votes(world: World) -> bool:
    return all(each.votes > 0 for each in world.nodes(Candidate) if each.leads)


one_leader = single_leader_per_term(election, term="term", leads="leads", of=Candidate)
PROVERS = {"smt": smt(search=False), "induction": induction()}
# The property, the options of its search, and a part of each warning.
CASES: dict[str, tuple[Property, dict[str, Any], list[str]]] = {
    "exercised": (leaders_have_votes.over(election, drops=1, crashes=1, partitions=1), {}, []),
    "declared witness, exercised": (one_leader, {}, []),
    "declared witness": (one_leader.over(election, needs=2), {}, ["no leader was ever elected"]),
    "inferred witness": (leaders_have_votes.over(election, needs=2), {}, ["`each.leads`"]),
    "only beyond within": (
        one_leader,
        {"within": lambda world: world["c"].votes == 0},
        ["no leader was ever elected"],
    ),
    "fault": (one_leader.over(election, crashes=1, tears=1), {}, ["tears=1"]),
    "nothing happens": (
        one_leader.over(election, needs=0, drops=1),
        {},
        ["no leader", "drops=1", "there is no step"],
    ),
}


def warnings_of(report: Report) -> list[str]:
    return sorted(each for each in report.notes if each.kind is NoteKind.VACUOUS)


def stop_the_searches_early(monkeypatch: pytest.MonkeyPatch) -> None:
    """Leave the work to z3 and the local state graphs, as in a scenario with many states."""
    monkeypatch.setattr(vacuity, "_FIRST_WORLDS", 1)
    monkeypatch.setattr(vacuity, "FEW_WORLDS", 1)


@pytest.mark.parametrize(("prover", "is_large"), combinations(PROVERS, [True, False]))
@pytest.mark.parametrize("case", CASES)
def test_a_proof_has_the_warnings_of_a_search(
    case: str, prover: str, is_large: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    prop, options, parts = CASES[case]
    if is_large:
        stop_the_searches_early(monkeypatch)
    proof = explore(prop.scenario, prop, by=PROVERS[prover], beyond_bound=False, **options)
    search = explore(prop.scenario, prop, by=bfs(), beyond_bound=False, **options)
    assert without_doubts(proof[prop]).proved
    assert warnings_of(proof) == warnings_of(search)
    assert len(warnings_of(proof)) == len(parts)
    assert all(part in " ".join(warnings_of(proof)) for part in parts)
    assert proof[prop].holds == search[prop].holds == (not parts)


@pytest.mark.slow
@pytest.mark.parametrize("is_large", [False, True])
@pytest.mark.parametrize("prop", [one_leader, leaders_have_votes])
def test_a_proof_up_to_a_depth_warns_of_what_lies_deeper(
    prop: Property, is_large: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    if is_large:
        stop_the_searches_early(monkeypatch)
    for by in (bfs(), smt(search=False)):
        warnings = warnings_of(explore(election, prop, by=by, max_depth=2))
        assert any(f"{prop.name} is vacuous" in warning for warning in warnings)
        assert any("no message is handled" in warning for warning in warnings)


def test_a_witness_that_z3_does_not_decide_is_a_doubt(monkeypatch: pytest.MonkeyPatch) -> None:
    stop_the_searches_early(monkeypatch)
    monkeypatch.setattr(vacuity, "_EFFORT", 1)
    report = explore(election, one_leader, by=smt(search=False))
    (doubt,) = report[one_leader].doubts
    assert doubt.waiver == "vacuous:one_leader"


@pytest.mark.parametrize(("needs", "count"), [(1, 0), (2, 1)])
def test_a_proof_under_a_timing_is_checked_too(needs: int, count: int) -> None:
    prop = one_leader.over(election, needs=needs, timing=Timing(latency=(0, 1)))
    report = explore(prop.scenario, prop, by=smt(search=False))
    assert report[prop].holds == (count == 0)
    assert len(warnings_of(report)) == count
