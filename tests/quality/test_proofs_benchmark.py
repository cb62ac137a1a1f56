"""The benchmark compares like with like, and reports a search that did not end as such."""

import os
from argparse import ArgumentTypeError
from pathlib import Path

import pytest

from benchmarks.harness import tlc_raft
from benchmarks.harness.tlc_process import Ended
from benchmarks.harness.tlc_raft import Size
from benchmarks.proofs import raft_safety as proofs

JAR = os.environ.get("TLA2TOOLS")
PROGRESS = (
    "Progress({}) at 2026-01-01 00:00:00: 9,000 states generated (9,000 s/min), "
    "{} distinct states found (1,200 ds/min), {} states left on queue.\n"
)


def test_one_server_has_the_states_that_tlc_prints() -> None:
    row = r"<<<<TRUE, {0}, {0}, {1}, <<{2}>>, \"{3}\", {0}, {4}, <<FALSE>>, <<0>>, <<0>>>>>>"
    printed = [
        row.format(0, "<< >>", "FALSE", "follower", 0),
        row.format(1, "<< >>", "TRUE", "leader", 0),
        row.format(1, "<<<<1, 1>>>>", "TRUE", "leader", 1),
    ]
    assert proofs.server_states(Size(1, 1, 1, 0)) == set(map(tlc_raft.parsed, printed))


def test_a_run_that_reaches_its_limit_has_its_last_counts(monkeypatch: pytest.MonkeyPatch) -> None:
    output = PROGRESS.format(7, "100", "50") + PROGRESS.format(12, "1,200", "1,100")
    monkeypatch.setattr(tlc_raft, "tlc", lambda *_, limit: Ended(output, limit, -9, True))
    assert tlc_raft.search(Path(), Size(3, 2, 3, 1), 5) == (1_200, 12, 1_100, 5, False)


@pytest.mark.parametrize("text", ["3,2", "3,2,4,0", "0,1,0,0", "3,2,1,-1"])
def test_a_wrong_size_is_rejected(text: str) -> None:
    with pytest.raises(ArgumentTypeError, match="SERVERS,TERMS,WRITES,CRASHES"):
        proofs.size_of(text)


@pytest.mark.slow
def test_only_a_proof_has_a_number_of_states() -> None:
    assert proofs.prove_in_child(Size(2, 1, 1, 0), 60)[0]
    assert proofs.prove_in_child(Size(7, 9, 7, 3), 1)[0] is None


@pytest.mark.slow
@pytest.mark.skipif(not JAR, reason="the variable TLA2TOOLS does not name tla2tools.jar")
def test_the_model_for_tlc_is_the_shipped_raft() -> None:
    assert JAR
    proofs.compare_states([Size(2, 2, 2, 1)], Path(JAR))
