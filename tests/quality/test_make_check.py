"""`make check` needs no lucky seed, and the scenarios of its proofs can contain bugs."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from happysim import Property, World, bfs, check, portfolio, reachable, uniform
from properties.crdt.bugs import safety as crdt_bugs
from properties.lock.bugs import safety as lock_bugs
from properties.main_invariants import (
    SERVERS,
    fencing_tokens_increase,
    one_leader_per_term,
    replicas_converge,
)
from properties.raft.bugs import safety as raft_bugs
from properties.support.sizes import sized

ROOT = Path(__file__).resolve().parents[2]
PROOFS = [one_leader_per_term, fencing_tokens_increase, replicas_converge]
# A proof, a class that violates it, and whether that takes a crash.
BUGS = [
    (one_leader_per_term, raft_bugs.ForgetsItsVote, False),
    (one_leader_per_term, raft_bugs.AnswersBeforeItIsOnDisk, True),
    (fencing_tokens_increase, lock_bugs.ReusesExpiredTokens, False),
    (replicas_converge, crdt_bugs.StoreOfTiedRegisters, False),
    (replicas_converge, crdt_bugs.GossipsOnce, False),
    (replicas_converge, crdt_bugs.ForgetsItsCounts, True),
]


def run_demo(part: str, folder: Path) -> subprocess.CompletedProcess[str]:
    return subprocess.run(
        [sys.executable, ROOT / ".ci" / "demo.py", part],
        cwd=folder,
        env=os.environ | {"COLUMNS": "100"},
        capture_output=True,
        text=True,
        check=False,
    )


@pytest.mark.slow
def test_consecutive_seeds_find_the_planted_bug() -> None:
    for seed in range(1, sized(3, 31)):
        assert check(raft_bugs.same_term_double_vote, by=uniform(seed, workers=1)).broken


@pytest.mark.parametrize("proof", PROOFS, ids=lambda proof: str(proof.scenario))
def test_a_node_crashes_during_a_partition(proof: Property) -> None:
    @reachable(proof.scenario)
    def both_faults(world: World) -> bool:
        return world.partition is not None and not all(world[name].is_up for name in SERVERS)

    assert check(both_faults, by=bfs(), max_depth=3).holds


@pytest.mark.slow
@pytest.mark.parametrize(
    ("proof", "kind", "needs_crash"),
    BUGS,
    ids=[f"{proof.scenario}-{kind.__name__}" for proof, kind, _ in BUGS],
)
def test_a_buggy_variant_breaks_the_proof(proof: Property, kind: type, needs_crash: bool) -> None:
    bug = proof.over(proof.scenario, kind=kind)
    verdict = check(bug)
    # The search over sets of states gives up if replicas may diverge, without a counterexample.
    if verdict.unknown and proof is replicas_converge:
        verdict = check(bug, by=portfolio(workers=1))
    assert verdict.broken, verdict
    assert verdict.of.sort is proof.sort
    if needs_crash:
        assert any(step.is_crash for step in verdict.schedule)


@pytest.mark.slow
def test_the_bug_its_replay_and_three_proofs_fit_on_two_screens(tmp_path: Path) -> None:
    shutil.copytree(ROOT / "properties", tmp_path / "properties")
    shutil.copy(ROOT / "happysim.toml", tmp_path)
    bug = run_demo("bug", tmp_path)
    proofs = run_demo("proofs", tmp_path)
    assert (bug.returncode, bug.stderr) == (0, "")
    assert (proofs.returncode, proofs.stderr) == (0, "")
    assert "shrinking" in bug.stdout
    assert "as recorded" in bug.stdout
    assert proofs.stdout.count("Holds (exhaustive") == 3
    lines = (bug.stdout + proofs.stdout).splitlines()
    assert len(lines) <= 80
    assert max(map(len, lines)) <= 100


@pytest.mark.slow
def test_a_check_that_cannot_run_fails_with_its_error(tmp_path: Path) -> None:
    result = run_demo("bug", tmp_path)
    assert result.returncode == 1
    assert "safety.py" in result.stderr
