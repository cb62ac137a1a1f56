"""Protocols that trust their peers too much. One kind of Byzantine fault exposes each."""

from __future__ import annotations

from happysim import Host, must_break, on
from properties.support.sizes import slow
from tests.models import byzantine
from tests.models.byzantine import Account, Deposit, Echo, Init, Member, group


class BelievesTheSource(Member):
    """Delivers the source's value without waiting for echoes."""

    @on(Init)
    def told(self, host: Host, sender: str, init: Init) -> None:
        if self.delivered is None:
            self.delivered = init.value


class TrustsNames(Member):
    """Does not check signatures."""

    def is_genuine(self, sender: str, echo: Echo) -> bool:
        return True


class WaitsForAll(Member):
    """Delivers once all four have echoed."""

    quorum: int = 4


class CountsEveryDeposit(Account):
    @on(Deposit)
    def deposit(self, host: Host, sender: str, deposit: Deposit) -> None:
        self.balance += deposit.amount


two_values_are_delivered_as_the_source_said = must_break(
    byzantine.no_two_members_deliver_different_values.over(
        group, member=BelievesTheSource, equivocates=1
    )
)
two_values_are_delivered_by_forged_echoes = must_break(
    byzantine.no_two_members_deliver_different_values.over(
        group, member=TrustsNames, forges=1, equivocates=2
    )
)
one_silence_stops_all = slow(
    must_break(byzantine.all_deliver_if_all_echoed.over(group, member=WaitsForAll, silent=1))
)
a_deposit_counts_twice = must_break(
    byzantine.no_deposit_counts_twice.over(
        byzantine.the_payer_repeats_itself, account=CountsEveryDeposit
    )
)
