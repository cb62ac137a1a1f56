"""A program that computes with the hash of a string has no proof."""

import builtins
import types

import pytest

from happysim import World, bfs, check, no_deadlock, program

pytestmark = pytest.mark.usefixtures("finer_steps")


class Key:
    def __hash__(self):
        return hash("key")


def shard_of(key):
    return hash(key) % 3


def verdict_of(main, *args):
    return check(no_deadlock(lambda: World.of(program("main", main, *args))), by=bfs())


@pytest.mark.parametrize("key", ["shard", b"shard", (1, ("shard",))])
def test_the_hash_of_text_makes_a_sample(key):
    verdict = verdict_of(shard_of, key)
    assert verdict.unknown
    assert verdict.is_sampled
    assert "in shard_of" in verdict.reason
    assert type(builtins.hash) is types.BuiltinFunctionType


def test_numbers_and_the_keys_of_a_dict_keep_the_proof():
    assert verdict_of(lambda: (shard_of((1, 2)), len({Key(): 1}))).holds
