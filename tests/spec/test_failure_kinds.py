"""Without an observed check, messages that differ only in their values are of one kind."""

import enum
import json
from collections import namedtuple
from datetime import datetime, timedelta

import pytest

from happysim import Node, World, action, always, bfs, check
from happysim.spec.failure_kinds import kind_of_failure
from happysim.spec.judging.skipped_failures import skipping


class Dial(Node):
    count: int = 0

    @action(when=lambda self: self.count < 5)
    def up(self, host):
        self.count += 1


@always(lambda: World.of(Dial("ann")))
def sane(world):
    return {2: "early", 4: "late"}.get(world["ann"].count, True)


def kind(reason):
    return kind_of_failure(sane, reason, ["ann", "bob"])


@pytest.mark.parametrize(
    ("one", "other"),
    [
        ("n1 and n2 both lead term 3", "n1, n3 and n4 both lead term 12"),
        ("ann holds the lock", "bob holds the lock"),
        ("ann has ['x', (1, 2)], not 'it\\'s'", "bob has Entry(term=-1.5), not None"),
        ("ann is Role.LEADER", "bob is <Role.FOLLOWER: 2>"),
        ("ann is late, bob is late", "bob is late"),
        ("assert len(log) == 2, where log = [1, (2...", "assert len(log) == 2, where log = []"),
        ("1 vote was lost", "2 votes were lost"),
        ("1 entry is missing", "3 entries are missing"),
        ("c1-2 is committed twice\nat index 3", "c2-10 is committed twice\nand more"),
    ],
)
def test_the_details_of_a_message_do_not_count(one, other):
    assert kind(one) == kind(other)


@pytest.mark.parametrize(
    ("one", "other"),
    [
        ("n1 lost entry 3", "n1 changed entry 3"),
        ("the known bug", "the new bug"),
        ("ann's log isn't bob's", "ann's term isn't bob's"),
        ("assert x1 < 1, where x1 = 2", "assert x2 < 1, where x2 = 2"),
        ("3 > 2", "3 == 2"),
    ],
)
def test_its_words_do(one, other):
    assert kind(one) != kind(other)


def test_a_search_goes_past_a_kind_that_is_skipped():
    with skipping(lambda prop, reason: reason == "early"):
        assert check(sane, by=bfs()).reason == "late"
    assert check(sane, by=bfs()).reason == "early"


@always(lambda: World.of(Dial("ann")))
def routed(world, user="kim", cause=""):
    if cause:
        return f"the table is {'stale' if cause == 'age' else 'empty'}"
    return f"no route for sessions/{user} of user {user}"


def test_a_word_that_the_property_inserts_is_a_value():
    kim, lou = (routed.function(None, user) for user in ("kim", "lou van dam"))
    assert kind_of_failure(routed, kim, []) == kind_of_failure(routed, lou, [])


@pytest.mark.parametrize(
    ("one", "other"),
    [
        ("overflow", "underflow"),
        ("the table is stale", "the table is empty"),
    ],
)
def test_other_words_still_count(one, other):
    assert kind_of_failure(routed, one, []) != kind_of_failure(routed, other, [])


def rule1(user):
    return f"nobody serves {user}"


RULES = {"inv1": lambda: False, "inv2": lambda: False}


@always(lambda: World.of(Dial("ann")))
def ruled(world):
    assert world["ann"].count != 7
    assert world["ann"].count != 8
    messages = "law 1 fails" if RULES else "law 2 fails"
    return rule1(messages) or ("bad (high)" if world else "bad (low)")


@pytest.mark.parametrize(
    ("one", "other", "is_same"),
    [
        ("law 1 fails", "law 2 fails", False),
        (
            'assert world["ann"].count != 7, where world["ann"].count = 7',
            'assert world["ann"].count != 8, where world["ann"].count = 8',
            False,
        ),
        ("bad (high)", "bad (low)", False),
        ("inv1 is false", "inv2 is false", False),
        ("key1 is false", "key2 is false", True),
        ("nobody serves kim", "nobody serves lou, max", True),
    ],
)
def test_the_code_of_a_property_and_its_helpers_says_what_is_a_value(one, other, is_same):
    assert (kind_of_failure(ruled, one, []) == kind_of_failure(ruled, other, [])) == is_same


class Parser(Node):
    is_early: bool = False

    @action
    def parse(self, host):
        if self.is_early:
            json.loads("")
        json.loads("")


def test_two_lines_that_make_a_library_raise_are_two_kinds():
    def kind_of_exception(is_early):
        verdict = check(always(lambda: World.of(Parser("p", is_early=is_early)))(lambda _: True))
        return kind_of_failure(verdict.of, verdict.reason, [])

    assert kind_of_exception(True) == kind_of_exception(True) != kind_of_exception(False)


Flaw = enum.Enum("Flaw", "LOST TWICE")
Lost = namedtuple("Lost", "key")
Twice = namedtuple("Twice", "key")
LOST = "rule 1 fails for {}"
TWICE = "rule 2 fails for {}"
TEXTS = {0: "a record was lost", 1: "a record came twice"}
# Each gives the message of `bug`, which is 0 or 1, with the value `n`.
IDIOMS = {
    "list": lambda bug, n: ["a record was lost" if bug else "a record came twice"] * n,
    "list of f-strings": lambda bug, n: [f"{n} was lost" if bug else f"{n} came twice"] * n,
    "list of words": lambda bug, n: ["lost" if bug else "twice"] * n,
    "list in a text": lambda bug, n: f"{n} problems: {[('is lost', 'came twice')[bug]]}",
    "join": lambda bug, n: "; ".join([f"{n} was lost" if bug else f"{n} came twice"] * n),
    "lines": lambda bug, n: "\n".join([f"{n} was lost" if bug else f"{n} came twice"] * n),
    "dict": lambda bug, n: {"lost": n} if bug else {"twice": n},
    "json": lambda bug, n: json.dumps({"error": "lost" if bug else "twice", "key": n}),
    "tuple": lambda bug, n: ("lost" if bug else "twice", n),
    "enum": lambda bug, n: f"{Flaw.LOST if bug else Flaw.TWICE}: {n}",
    "record": lambda bug, n: [Lost(n) if bug else Twice(n)],
    "constant": lambda bug, n: (LOST if bug else TWICE).format(chr(100 + n)),
    "table": lambda bug, n: [TEXTS[bug], n],
    "parentheses": lambda bug, n: f"bad key {n} ({'was lost' if bug else 'came twice'})",
    "timedelta": lambda bug, n: f"{'behind' if bug else 'ahead'} by {timedelta(hours=20 * n)}",
    "datetime": lambda bug, n: f"{'lost' if bug else 'twice'} at {datetime(2020, n, n)}",
}


@pytest.mark.parametrize("idiom", IDIOMS.values(), ids=IDIOMS)
def test_common_ways_to_write_a_message_keep_two_bugs_apart(idiom):
    def kind_of_bug(bug, value):
        def intact(world):
            return str(idiom(bug, value))

        prop = always(lambda: World.of(Dial("ann")))(intact)
        return kind_of_failure(prop, intact(None), [])

    assert kind_of_bug(0, 1) == kind_of_bug(0, 3) != kind_of_bug(1, 3) == kind_of_bug(1, 1)


def test_an_asserted_list_of_problems_needs_no_message():
    def kind_of_bug(bug):
        def intact(world):
            problems = [TEXTS[bug]]
            assert not problems

        verdict = check(always(lambda: World.of(Dial("ann")))(intact))
        return kind_of_failure(verdict.of, verdict.reason, [])

    assert kind_of_bug(0) != kind_of_bug(1)
