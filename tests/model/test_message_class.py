"""The class of a message is read from its text."""

from __future__ import annotations

import pytest

from happysim import World, always, check, eventual_synchrony, eventually, replay
from happysim.model.message_class import declared_class, message_class
from happysim.sans_io import connect
from happysim.search.checked_search import CheckedSearch
from happysim.search.guided.checker import GuidedChecker
from happysim.search.guided.model import EVENT, Model
from happysim.spec.scenario import Bounds


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("Vote(kind='real')", "Vote"),
        ("answer 1 to call 2", "answer"),
        ("Foreign(Vote(term=1))", "Vote"),
        ("Foreign({'term': 1, 'type': 'vote'})", "vote"),
        ("""Foreign('{"kind": "vote", "term": 1}')""", "vote"),
        ("Foreign({'t': 'vote', 'value': 'x'})", "vote"),
        ("Foreign({'src': 'a', 'term': 1, 'op': 'vote', 'key': 'x'})", "vote"),
        ("Foreign({'key': 'x', 'msg_type': 'put'})", "put"),
        ("Foreign({'entry': {'command': 'x'}, 'from': 'a'})", "{'entry':"),
        ("Foreign(Message(type=Kind.VOTE, term=1))", "Kind.VOTE"),
        ("Foreign(Append(entries=(Entry(kind='no-op'),)))", "Append"),
        ("Foreign(('vote', 1))", "vote"),
        ("Foreign((1, 2))", "tuple"),
        ("Foreign([1, 2])", "tuple"),
        ("Foreign(b'PING 3')", "PING"),
        ("Foreign(Kind.PING)", "Kind.PING"),
        ("Foreign(b'\\x08\\x03')", "Foreign"),
        ("Foreign(17)", "Foreign"),
    ],
)
def test_a_tag_stands_for_the_class_of_plain_data(text: str, expected: str) -> None:
    assert message_class(text) == expected


def test_the_declared_class_of_a_foreign_message_is_its_wrapper() -> None:
    assert declared_class("Foreign({'type': 'vote'})") == "Foreign"


class Prober:
    def __init__(self, name, peers, send):
        self.name, self.send = name, send

    def probe(self):
        if self.name == "a":
            for message in (("ping", 1), ("ping", 2), ("sync", 1)):
                self.send("b", message)

    def receive(self, sender, message):
        pass


Probing = connect(Prober, receive="receive", timeouts=["probe"])


def probers() -> World:
    return World.of(Probing("a"), Probing("b"))


def test_a_guided_search_groups_foreign_messages_by_their_tags() -> None:
    prop = always(probers)(lambda world: True)
    search = CheckedSearch(prop.scenario, [prop], Bounds())
    model = Model(list(search.starts.values()), GuidedChecker(search.checker, None, {}), False)
    state = model.initial_states()[0][0][0]
    (outcome,) = model.outcomes(0, state, EVENT, model.events(0, state)[0])
    ping, again, sync = (model.message(each)[2] for each in outcome.sent)
    assert ping == again != sync


@pytest.mark.slow
def test_a_stall_lists_each_tag_that_repeats() -> None:
    prop = eventually(probers, fair=eventual_synchrony())(lambda world: False)
    steps = [each.step for each in check(prop, by=replay([])).stall.repeats]
    assert [sum(tag in step for step in steps) for tag in ("ping", "sync")] == [1, 1]
