"""Buggy variants of Multi-Paxos that act on late messages or stale state."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

from happysim import Host, MultiPaxosNode, must_break
from happysim.protocols.multi_paxos import Promise
from properties.multi_paxos import regressions as right
from properties.multi_paxos.regressions import no_step_misleads_multi_paxos
from properties.support.variants import breaks


class KnowsBallotsByName(MultiPaxosNode):
    """Compares ballots by proposer only, so it commits the leader's entry from an older round."""

    def is_of(self, slot: int, ballot: Any) -> bool:
        entry = self.at(slot)
        return entry is not None and entry.ballot.name == ballot.name


an_overtaken_entry_is_applied = breaks(no_step_misleads_multi_paxos, kind=KnowsBallotsByName)


class ComparesRounds(MultiPaxosNode):
    """Compares ballots by round only, so it keeps the first reported proposal of a round."""

    def take_promise(self, host: Host, sender: str, promise: Promise) -> None:
        rounds = {slot: entry.ballot.round for slot, entry in self.reported.items()}
        newer = [each for each in promise.entries if each[1].ballot.round > rounds.get(each[0], 0)]
        super().take_promise(host, sender, replace(promise, entries=tuple(newer)))


class KeepsPromises(MultiPaxosNode):
    """Counts promises for its previous ballot towards the next one."""

    def stand(self, host: Host) -> None:
        before = self.promised_by
        super().stand(host)
        self.promised_by |= before


the_lower_ballot_of_a_round_wins = must_break(
    right.the_higher_ballot_of_a_round_counts.over(right.two_led_one_round, kind=ComparesRounds)
)
two_ballots_elect_together = must_break(
    right.promises_count_for_one_ballot.over(right.campaigns_twice, kind=KeepsPromises)
)
