"""The rule that answers a wrong name."""

import pytest

from happysim.content.wrong_names import advice, likely_names, with_advice

FAULTS = ["drops", "crashes", "partitions", "restarts", "down_max", "_hidden"]


@pytest.mark.parametrize(
    ("wrong", "right"),
    [
        ("partition", ["partitions"]),
        ("crash", ["crashes"]),
        ("DownMax", ["down_max"]),
        ("message_loss", ["drops"]),
        ("mesage_loss", ["drops"]),
        ("crahses", ["crashes"]),
        ("max_crashes", ["crashes"]),
        ("allow_message_drop", ["drops"]),
        ("hidden", []),
        ("invariant", []),
        ("banana", []),
        ("", []),
    ],
)
def test_the_likely_names_are_among_the_known_ones(wrong, right):
    assert likely_names(wrong, FAULTS) == right


def test_an_option_has_the_foreign_words_of_its_keyword():
    assert likely_names("--max-states", ["--max-steps", "--max-worlds"]) == ["--max-worlds"]


def test_a_mapping_offers_names_of_other_places():
    known = {"count": "self.count", "send": "host.send", "set_timer": "host.set_timer"}
    assert advice("send", known) == "did you mean host.send?"
    assert advice("schedule", known) == "did you mean host.set_timer?"


def test_a_few_names_are_listed_if_none_is_likely():
    assert advice("banana", ["low", "high", "_own"], "{}=") == "choose from low=, high="
    assert with_advice("no banana", "banana", [f"n{number}" for number in range(40)]) == "no banana"
