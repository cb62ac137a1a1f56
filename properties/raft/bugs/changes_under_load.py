"""Bugs in Raft's membership changes and snapshots, which a simulation under load finds quickly."""

from __future__ import annotations

from happysim import must_break
from properties.raft.bugs.membership import ChangesManyVotes
from properties.raft.bugs.snapshots import ForgetsWhatItAnswered
from properties.raft.changes_under_load import (
    changes_under_load,
    configurations_in_force_intersect_under_load,
    state_machine_safety,
)
from properties.support.sizes import slow
from properties.support.variants import until_caught

buggy_changes = until_caught(changes_under_load)

two_clusters_decide_under_load = slow(
    must_break(
        configurations_in_force_intersect_under_load.over(buggy_changes, kind=ChangesManyVotes)
    )
)
a_snapshot_loses_the_sessions = slow(
    must_break(state_machine_safety.over(buggy_changes, kind=ForgetsWhatItAnswered))
)
