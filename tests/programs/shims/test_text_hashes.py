"""A program that computes with the hash of a string has no proof."""

import builtins
import pickle
import types
from functools import partial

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


@pytest.mark.parametrize("key", ["shard", b"shard", (1, ("shard",)), frozenset("a"), Key()])
def test_the_hash_of_text_makes_a_sample(key):
    verdict = verdict_of(shard_of, key)
    assert verdict.unknown
    assert verdict.is_sampled
    assert "in shard_of" in verdict.reason
    assert type(builtins.hash) is types.BuiltinFunctionType


HASH = hash
EARLY = {
    "global": lambda: HASH("key") % 3,
    "default": lambda of=hash: of("key") % 3,
    "keyword": lambda least=partial(min, key=hash): least("a", "b"),  # noqa: B008
}


@pytest.mark.parametrize("how", EARLY)
def test_a_name_that_was_bound_at_import_is_observed(how):
    assert verdict_of(EARLY[how]).is_sampled
    assert hash.__self__ is builtins


def test_the_observed_function_behaves_as_the_real_one():
    def main():
        assert repr(hash) == "<built-in function hash>"
        assert pickle.loads(pickle.dumps(hash)) is HASH
        with pytest.raises(TypeError, match="unhashable"):
            hash([])

    assert verdict_of(main).holds


def test_numbers_and_the_keys_of_a_dict_keep_the_proof():
    assert verdict_of(lambda: (shard_of((1, 2)), len({Key(): 1}))).holds
