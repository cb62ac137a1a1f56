"""The suites for any implementation catch stalls that need logs which have diverged."""

from __future__ import annotations

from typing import Any

import pytest

from happysim import ClientRequest, Faults, RaftNode, check, ordered, replay, suites
from happysim.protocols.raft import elections
from properties.support.samples import divide_runs

MEMBER = "never_stuck[leader_changes]"


def raft_log(**options: Any) -> suites.Suite:
    def committed(node: Any) -> list[Any]:
        return [getattr(each, "command", None) for each in node.log.entries[: node.commit_index]]

    return suites.replicated_log(
        lambda name: RaftNode(name, roll_call=None, snapshot_entries=None, pre_vote=False),
        request=ClientRequest,
        committed=committed,
        **options,
    )


def is_newer_and_longer(node: RaftNode, request: Any) -> bool:
    """The rule of hashicorp/raft#94. A longer log and a newer log then reject each other."""
    return request.last_term >= node.log.last_term and request.last_index >= node.log.last_index


@pytest.mark.slow
@pytest.mark.parametrize("seed", [1, 2, 3])
def test_two_survivors_must_be_able_to_elect_one(seed: int, monkeypatch: Any) -> None:
    with monkeypatch.context() as patch:
        patch.setattr(elections, "is_up_to_date", is_newer_and_longer)
        verdict = check(raft_log(seed=seed, effort="thorough")[MEMBER])
    assert verdict.broken
    assert verdict.stall.unmet == "no new command is committed"
    assert check(raft_log()[MEMBER], by=replay(verdict.schedule)).unknown


@pytest.mark.slow
@pytest.mark.parametrize(
    "options",
    [
        {},
        {"network": ordered()},
        {"faults": Faults()},
        {"nodes": 5},
    ],
)
def test_leader_changes_pass_a_correct_raft(options: dict[str, Any]) -> None:
    verdict = check(divide_runs(raft_log(**options), 20)[MEMBER])
    assert verdict.reason == "no violation in 2 random runs"


def test_they_need_a_server_that_may_stay_down_and_tolerated_faults() -> None:
    for options in ({"nodes": 2}, {"faults": Faults(crashes=2, restarts=0)}):
        assert MEMBER not in [each.name for each in raft_log(**options)]
