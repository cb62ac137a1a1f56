"""Buggy variants of Raft that act on late messages or stale state."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

from happysim import Host, RaftNode
from happysim.protocols.raft import membership
from properties.raft import regressions as raft_regressions
from properties.raft.bugs.reads import KnowsNothingYet
from properties.raft.leases import it_leads_just_while_it_hears, no_read_is_old
from properties.support.sizes import slow
from properties.support.variants import breaks


class TakesAnyConfirmation(RaftNode):
    """Counts a confirmation from an earlier term for a read in this one."""

    def take_confirmation(self, host: Host, sender: str, reply: Any) -> None:
        super().take_confirmation(host, sender, replace(reply, term=self.current_term))


class HearsForEver(RaftNode):
    """Counts one response from a follower in every later quorum check of the term."""

    def count_heard(self, host: Host) -> None:
        heard = self.heard
        super().count_heard(host)
        self.heard = heard


class ConfirmsOneTooMany(raft_regressions.GoesFarBack):
    """Also acknowledges the entry after those that it was sent."""

    def matched_index(self, request: Any) -> int:
        return min(super().matched_index(request) + 1, self.log.last_index)


class UsesWhatIsCommitted(RaftNode):
    """Uses a configuration only once it is committed."""

    def configure(self, host: Host) -> None:
        membership.adopt(self, *membership.configuration_at(self, host, self.commit_index))


an_old_confirmation_counts = slow(
    breaks(raft_regressions.steps_are_safe_for_a_re_elected_leader, kind=TakesAnyConfirmation)
)
a_stale_suffix_is_confirmed = breaks(raft_regressions.replies_are_true, kind=ConfirmsOneTooMany)
an_old_configuration_is_used = breaks(
    raft_regressions.the_newest_configuration_is_used_and_follows_a_committed_one,
    kind=UsesWhatIsCommitted,
)
a_deaf_leader_stays = breaks(it_leads_just_while_it_hears, kind=HearsForEver)
a_lease_stands_for_a_commit = breaks(no_read_is_old, kind=KnowsNothingYet)
