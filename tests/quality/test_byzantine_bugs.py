"""Each Byzantine fault exposes a bug that no other does, and the correct protocols survive all."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

import pytest

from happysim import Property, World, check
from happysim.model.byzantine import byzantine
from properties.support.sizes import sized
from tests.models import byzantine as right
from tests.models.broken import byzantine as broken
from tests.models.byzantine import Account, Deposit, Member, Payer
from tests.quality.bugs import variants
from tests.support.tables import slow_case

# Forging is only useful to a node that also equivocates.
LIES: dict[str, dict[str, int]] = {
    "equivocate": {"equivocates": 2},
    "replay": {"replays": 2},
    "forge": {"forges": 1, "equivocates": 2},
    "silence": {"silent": 1},
}
# Forged names multiply the states. The bugs are found within this many.
WORLDS_MAX = 5_000_000
QUICK = ("", "equivocate", "replay", "silence")


def broadcasting(lie: str = "", member: type[Member] = Member) -> World:
    return right.group(member, **LIES.get(lie, {}))


def another_amount(deposit: Deposit, to: str) -> Deposit:
    return Deposit(deposit.number, deposit.amount - 1)


def paying(lie: str = "", account: type[Account] = Account) -> World:
    payer = byzantine(Payer, mutate=another_amount, **LIES[lie]) if lie else Payer
    return World.of(payer("payer"), account("account"))


AGREED = right.no_two_members_deliver_different_values
# This is checked only if the source does not equivocate.
TOLD = right.all_deliver_if_all_echoed
ONE_THING = ("", "replay", "silence")
COUNTED = right.no_deposit_counts_twice

BUGS: dict[str, tuple[Any, dict[str, Any], Property, set[str]]] = {
    "BelievesTheSource": (
        broadcasting,
        {"member": broken.BelievesTheSource},
        AGREED,
        {"equivocate", "forge"},  # it also accepts a forged `Init`
    ),
    "TrustsNames": (broadcasting, {"member": broken.TrustsNames}, AGREED, {"forge"}),
    "WaitsForAll": (broadcasting, {"member": broken.WaitsForAll}, TOLD, {"silence"}),
    "CountsEveryDeposit": (paying, {"account": broken.CountsEveryDeposit}, COUNTED, {"replay"}),
}


def shown(scenario: Any, prop: Property, lies: Iterable[str], **wrong: Any) -> set[str]:
    """Return those of `lies` under which `prop` is violated."""
    lies = [lie for lie in lies if prop is not TOLD or lie in ONE_THING]
    judged = {lie: prop.over(scenario, prop.name, lie=lie, **wrong) for lie in lies}
    return {lie for lie, each in judged.items() if check(each, max_worlds=WORLDS_MAX).broken}


def test_every_bug_and_every_lie_is_in_the_table() -> None:
    assert set(variants(broken)) == set(BUGS)
    assert set.union(*(lies for *_, lies in BUGS.values())) == set(LIES)


WITH_FORGED_NAMES = [QUICK, slow_case(("forge",))]


@pytest.mark.parametrize("told", WITH_FORGED_NAMES)
@pytest.mark.parametrize(
    ("scenario", "prop"),
    [
        slow_case(broadcasting, AGREED),
        slow_case(broadcasting, TOLD),
        (paying, COUNTED),
    ],
    ids=lambda each: getattr(each, "__name__", ""),
)
def test_correct_protocols_survive_every_lie(
    scenario: Any, prop: Property, told: tuple[str, ...]
) -> None:
    assert shown(scenario, prop, told) == set()


@pytest.mark.parametrize("told", [*WITH_FORGED_NAMES][:: sized(2, 1)])
@pytest.mark.parametrize("bug", [*BUGS][:: sized(3, 1)])
def test_a_bug_is_exposed_only_by_its_lies(bug: str, told: tuple[str, ...]) -> None:
    scenario, wrong, prop, lies = BUGS[bug]
    assert shown(scenario, prop, told, **wrong) == lies & {*told}
