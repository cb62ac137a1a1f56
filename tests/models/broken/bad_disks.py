"""Buggy variants of `tests/models/bad_disks.py`, each of which exactly one fault exposes.

The variants that need a quorum of votes or a single record are in `tests/models/broken/faults.py`.
"""

from __future__ import annotations

from contextlib import suppress
from typing import Any

from happysim import DiskFull, Host, must_break, on
from properties.support.sizes import slow
from tests.models import bad_disks
from tests.models.bad_disks import Rejoiner, Voter2, electing, rejoining
from tests.models.faults import AskVote, Vote, Voter


class VotesInMemory(Voter):
    vote: str | None = None


class VotesThoughTheDiskIsFull(Voter):
    @on(AskVote)
    def asked(self, host: Host, sender: str, request: AskVote) -> None:
        if self.vote is None:
            self.vote = sender
        with suppress(DiskFull):  # the bug: it votes although the sync failed
            host.sync()
        if self.vote == sender:
            host.reply(Vote())


class ForgetsWhatWasRenamed(Voter2):
    @classmethod
    def migrate(cls, fields: dict[str, Any]) -> dict[str, Any]:
        return {}


class TakesAnEmptyDiskForANewOne(Rejoiner):
    """Treats a wiped disk as its first start."""

    def may_trust(self, host: Host) -> bool:
        return not self.has_joined


class TrustsADiskThatReadsWell(Rejoiner):
    """Trusts any disk without errors, although a rolled-back disk has none."""

    def may_trust(self, host: Host) -> bool:
        return self.has_joined and not host.torn and not host.damaged


two_are_elected_by_votes_in_memory = must_break(
    bad_disks.one_is_elected_at_the_most.over(electing, fault="crash", voter=VotesInMemory)
)
# The quick tests replay the saved traces of these two.
two_are_elected_by_votes_that_did_not_fit = slow(
    must_break(
        bad_disks.one_is_elected_at_the_most.over(
            electing, fault="full disk", voter=VotesThoughTheDiskIsFull
        )
    )
)
two_are_elected_by_votes_of_two_versions = slow(
    must_break(
        bad_disks.one_is_elected_at_the_most.over(
            electing, fault="upgrade", later=ForgetsWhatWasRenamed
        )
    )
)
an_entry_is_lost_with_its_disk = must_break(
    bad_disks.a_copy_that_rejoined_holds_what_it_acknowledged.over(
        rejoining, fault="wiped disk", copy=TakesAnEmptyDiskForANewOne
    )
)
an_entry_is_lost_that_a_stale_disk_lacks = must_break(
    bad_disks.a_copy_that_rejoined_holds_what_it_acknowledged.over(
        rejoining, fault="stale disk", copy=TrustsADiskThatReadsWell
    )
)
