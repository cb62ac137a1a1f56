"""What `every_call_is_answered` waits for."""

from __future__ import annotations

import pytest

from happysim import Node, Script, World, call, every_call_is_answered, on
from tests.support.liveness import Note


class Server(Node):
    @on(Note)
    def serve(self, host, sender, note):
        host.respond(note.number)


def client():
    for number in (1, 2):
        yield call("s", Note(number), timeout=1)


def cluster():
    return World.of(Server("s"), Script("a", client), Script("b", client))


def served(name):
    return f"invoke {name}", f"deliver {name} -> s", f"deliver s -> {name}"


@pytest.mark.parametrize(
    ("steps", "may_give_up", "result"),
    [
        ([], False, True),
        (["invoke a"], False, "a waits for an answer to Note(number=1)"),
        (["invoke a"], True, "a waits for an answer to Note(number=1)"),
        (served("a"), False, True),
        ([*served("a"), "invoke a"], False, "a waits for an answer to Note(number=2)"),
        (["invoke a", "fire a"], False, "a gave up waiting for an answer to Note(number=1)"),
        (["invoke a", "fire a"], True, True),
    ],
)
def test_a_call_is_unanswered_until_its_response_arrives(steps, may_give_up, result):
    prop = every_call_is_answered(cluster, may_give_up=may_give_up)
    assert prop.function(cluster().follow(*steps)) == result


@pytest.mark.parametrize(
    ("steps", "oldest"),
    [
        (["invoke b", *served("a"), "invoke a"], "b 1"),
        (["invoke a", *served("b"), "invoke b"], "a 1"),
        ([*served("a"), "invoke a", *served("b"), "invoke b"], "a 2"),
        ([*served("b"), "invoke b", *served("a"), "invoke a"], "b 2"),
    ],
)
def test_the_oldest_wait_is_the_call_with_the_fewest_before_it(steps, oldest):
    liveness = every_call_is_answered(cluster).liveness
    world = cluster().follow(*steps)
    assert (liveness.when(cluster()), liveness.when(world)) == (False, True)
    assert liveness.unanswered.oldest(world) == oldest


def test_the_property_has_its_own_name_unless_one_is_given():
    names = [every_call_is_answered(cluster, name).name for name in ("", "served")]
    assert names == ["every_call_is_answered", "served"]
