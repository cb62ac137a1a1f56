"""Buggy variants of chain replication that act on late messages or stale state."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

from happysim import ChainMaster, ChainServer, Host, must_break
from happysim.protocols.chain.messages import Alive, CurrentChain
from properties.chain import leader_churn as chain_leader_churn
from properties.chain.leases import it_still_needs_leases
from properties.chain.regressions import (
    a_lease_goes_by_the_clock_of_its_holder,
    a_tail_restarts_twice,
    an_answer_counts_for_one_life,
    no_step_misleads_a_chain,
    the_master_is_ahead,
)
from properties.support.sizes import slow
from properties.support.variants import breaks, until_caught


class TakesAnyJoining(ChainMaster):
    """Accepts a stale `Joined` (state transfer done) from an earlier time that a server joined."""

    def take_joined(self, host: Host, server: str, news: Any) -> None:
        super().take_joined(host, server, replace(news, since=self.chain.since(server)))


class IgnoresEpochs(ChainServer):
    """Accepts a neighbour's messages from any epoch."""

    def is_from(self, sender: str, neighbour: str | None, epoch: int) -> bool:
        return sender == neighbour


class ForgetsLeases(ChainServer):
    """Serves reads without a lease after a restart, until it is pinged."""

    def on_start(self, host: Host) -> None:
        self.has_leases = False
        super().on_start(host)


a_tail_without_the_state_is_trusted = breaks(no_step_misleads_a_chain, master=TakesAnyJoining)
an_ack_of_another_chain_counts = slow(
    must_break(
        chain_leader_churn.sound_beliefs.over(
            until_caught(chain_leader_churn.many_chains), kind=IgnoresEpochs
        )
    )
)
a_restart_ends_the_need_of_leases = breaks(it_still_needs_leases, kind=ForgetsLeases)


class TakesAnyGreeting(ChainServer):
    """Trusts the master's response to a restart announcement (`Hello`) from an earlier restart."""

    def take_chain(self, host: Host, master: str, news: CurrentChain) -> None:
        super().take_chain(host, master, replace(news, life=news.life and self.life))


class GrantsByItsOwnClock(ChainMaster):
    """Dates a server's lease by the master's clock when a ping is answered, not by the server's."""

    def grant(self, host: Host, server: str, answer: Alive) -> None:
        super().grant(host, server, Alive(host.now))


a_greeting_of_an_earlier_life_is_trusted = must_break(
    an_answer_counts_for_one_life.over(a_tail_restarts_twice, kind=TakesAnyGreeting)
)
a_lease_outlasts_its_chain = slow(
    must_break(
        a_lease_goes_by_the_clock_of_its_holder.over(
            the_master_is_ahead, master=GrantsByItsOwnClock
        )
    )
)
