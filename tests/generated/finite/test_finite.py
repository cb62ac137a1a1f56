"""Small designs obey the laws of `laws.py`, and the oracle decides known designs rightly."""

from dataclasses import replace
from pathlib import Path

import pytest

from happysim import Broken, Holds, Unknown
from properties.support.sizes import sized
from tests.generated.finite.design import DELETE, ENDLESS, Design, Writer, reduce
from tests.generated.finite.draw import draw
from tests.generated.finite.laws import Checks, File

KEPT = sorted(Path(__file__).with_name("kept").glob("*.json"))
CLAIMS = {"converges": "", "recovers": "all_written", "eventually": "all_written"}
# Replica a writes once, and sends that to b once. One message can be lost.
PUSHES_ONCE = Design(
    writers=[Writer("add", "action", at=["a"])], faults={"drops": 1}, claims=CLAIMS
)
# One lost message leaves room for a second exchange.
SYNCS = replace(PUSHES_ONCE, sync="timer", window=2, pushes=False)
# Each replica can write the item that it has missed.
WRITES_AGAIN = replace(PUSHES_ONCE, writers=[Writer("add", "action", ["a", "b"], times=ENDLESS)])
# A node calls a and then b, with the same write.
CALLS_AGAIN = replace(
    PUSHES_ONCE, writers=[Writer("user", "calls", ["user"], ["a", "b"], times=ENDLESS)]
)
SLEEPS = replace(PUSHES_ONCE, writers=[Writer("add", "sleep", ["a", "b"], is_delayed=True)])
CRASHES = replace(SYNCS, faults={"crashes": 1})
ALL = set(CLAIMS)

KNOWN = {
    "no fault": (replace(PUSHES_ONCE, faults={}), set()),
    "lost push": (PUSHES_ONCE, ALL),
    "sync repairs": (SYNCS, set()),
    "sync waits forever": (replace(SYNCS, window=1), ALL),
    "sync is ruled out": (replace(SYNCS, assumption="never", assumed_step="sync"), ALL),
    "sync is unfair": (replace(SYNCS, fair=["sync"]), {"eventually"}),
    "a write is no repair": (WRITES_AGAIN, {"converges"}),
    "nor is a delayed one": (SLEEPS, {"converges"}),
    "a call may be lost": (CALLS_AGAIN, ALL),
    "a client need not call again": (replace(CALLS_AGAIN, faults={}, pushes=False), {"converges"}),
    "restart is not owed": (replace(CRASHES, loses=False), {"eventually"}),
    "restart is owed": (replace(CRASHES, fair=["repairs"], loses=False), set()),
    "a crash loses the push": (replace(CRASHES, fair=["repairs"]), ALL),
}


@pytest.mark.parametrize(("design", "refuted"), KNOWN.values(), ids=KNOWN)
def test_the_oracle_decides_a_known_design(tmp_path, design, refuted):
    file = File(design, tmp_path / "model.py")
    graph = file.graph()
    assert {name for name in CLAIMS if file.refuting(name, graph)} == refuted


def laws_broken_by(verdicts, design, folder, monkeypatch):
    """Return the laws that are broken if `verdicts` has the result for each property and design."""
    monkeypatch.setattr(File, "check", lambda file, name, *_: verdicts(name, file.design))
    checks = Checks(design, folder)
    checks.run()
    return {breach.law for breach in checks.breaches}


PASSES = Holds(None)
FAILS = Broken(None, reason="", schedule=())
ADVISES = Unknown(None, reason="", notes=("name them, as in updates=[]",))
WRONG = {
    "proofs-are-right": (PUSHES_ONCE, lambda name, design: PASSES),
    "failures-are-right": (SYNCS, lambda name, design: FAILS),
    "unnamed-writes": (
        replace(WRITES_AGAIN, stages={"unnamed": []}),
        lambda name, design: PASSES if name == "unnamed" else FAILS,
    ),
    "advice-is-accepted": (
        replace(WRITES_AGAIN, stages={"unnamed": []}),
        lambda name, design: {"unnamed": ADVISES, "advised": PASSES}.get(name, FAILS),
    ),
    "excluded-states": (
        replace(SYNCS, assumption="never", assumed_step="sync", stages={"excluded": []}),
        lambda name, design: FAILS if design.removed_step else PASSES,
    ),
    "harmless-clock": (
        replace(SYNCS, claims={}, stages={"clock": ["(0, 2)"]}),
        lambda name, design: PASSES if design.clock_reader else FAILS,
    ),
}


@pytest.mark.parametrize("law", WRONG)
def test_a_wrong_verdict_breaks_its_law(tmp_path, monkeypatch, law):
    design, verdicts = WRONG[law]
    assert law in laws_broken_by(verdicts, design, tmp_path, monkeypatch)


@pytest.mark.parametrize("seed", range(sized(3, 200)))
def test_a_seed_breaks_no_law(tmp_path, seed):
    checks = Checks(draw(seed), tmp_path)
    checks.run()
    assert not checks.breaches


@pytest.mark.parametrize("path", KEPT, ids=lambda path: path.stem)
def test_a_kept_design_breaks_no_law(tmp_path, path):
    checks = Checks(Design.from_json(path.read_text(encoding="utf-8")), tmp_path)
    checks.run()
    assert not checks.breaches


def test_each_shape_of_write_and_of_sync_is_drawn():
    designs = [draw(seed) for seed in range(200)]
    writers = [writer for design in designs for writer in design.writers]
    shapes = {(it.step, it.at == ["client"], bool(it.to), it.times == ENDLESS) for it in writers}
    for step in ("action", "timer"):
        assert (step, False, False, True) in shapes
        assert (step, False, True, True) in shapes
        assert (step, True, True, True) in shapes
    assert ("script", True, True, False) in shapes
    assert any(writer.item == DELETE and len(writer.at) > 1 for writer in writers)
    assert ("calls", False, True, True) in shapes
    assert ("replies", False, True, True) in shapes
    assert any(writer.is_declared for writer in writers)
    assert any(writer.is_delayed for writer in writers)
    assert 3 * sum(bool(design.client_nodes) for design in designs) >= len(designs)
    syncs = {(design.sync, design.gossips_freely) for design in designs}
    assert syncs >= {("action", False), ("action", True), ("timer", False), ("timer", True)}


def test_a_saved_design_is_loaded_unchanged():
    for design in map(draw, range(10)):
        assert Design.from_json(design.to_json()) == design


def test_the_reducer_keeps_only_what_the_failure_needs():
    def fails(design):
        return "drops" in design.faults and design.sync == "timer"

    reduced = reduce(next(filter(fails, map(draw, range(100)))), fails)
    assert list(reduced.faults) == ["drops"]
    assert len(reduced.writers) == 1
    assert not reduced.claims
