"""The steps of an external node are known only after a search, so rules are checked then."""

import pytest

from happysim import World, check, eventually, unfair, weakly_fair
from tests.external.support import node


def heralds():
    return World.of(*(node(name, "herald", "reversed") for name in "abc"))


def b_hears(*rules):
    return check(eventually(heralds, fair=rules)(lambda world: bool(world["b"].view["got"])))


def test_a_misspelt_rule_is_a_doubt():
    assert b_hears(unfair("go")).broken
    verdict = b_hears(unfair("goo"))
    assert verdict.unknown
    assert any("names 'goo'" in note for note in verdict.notes if note.is_doubt)


@pytest.mark.parametrize("name", ["go", "a go", "deliver", "a restart", "Foreign"])
def test_a_rule_that_names_a_step_is_accepted(name):
    assert b_hears(weakly_fair(name)).holds
