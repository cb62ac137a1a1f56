"""Buggy variants of leader election that act on late messages or stale state."""

from __future__ import annotations

from happysim import LeaderElection
from properties.election.regressions import no_step_misleads_an_election
from properties.support.variants import breaks


class FollowsAnyLeader(LeaderElection):
    """Follows a leader of an older term too."""

    def is_stale(self, term: int) -> bool:
        return False


an_old_leader_is_followed = breaks(no_step_misleads_an_election, kind=FollowsAnyLeader)
