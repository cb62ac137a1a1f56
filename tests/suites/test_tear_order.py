"""The suites whose shipped servers write out of their declared order can accept that doubt."""

import pytest

from happysim import Faults, explore, guided, suites

TEARS = Faults(crashes=1, tears=1)
WORDS = {
    suites.chain: "tear-order:ChainServer",
    suites.primary_backup: "tear-order:PrimaryBackupServer",
    suites.multi_leader: "tear-order:MultiLeaderNode",
}


def open_waivers(suite):
    member = next(member for member in suite if member.scenario.tables.faults.tears)
    report = explore(member.scenario, by=guided(1, 10, workers=1))
    return {note.waiver for note in report.notes if note.waiver.startswith("tear-order:")}


@pytest.mark.parametrize("make", WORDS)
def test_the_word_of_the_doubt_accepts_it(make):
    words = open_waivers(make(nodes=2, faults=TEARS))
    assert WORDS[make] in words
    accepting = make(nodes=2, faults=TEARS, allows=sorted(words))
    assert not open_waivers(accepting)
    worlds = (member.scenario.tables for member in accepting)
    assert all(words <= set(tables.allows) for tables in worlds if tables.faults.tears)
