"""A check of a key-value store needs a read of a key that is written."""

import pytest

from happysim import Node, World, check, linearizable, remote, simulated, uniform
from happysim.objects import KeyValue


class Store(Node):
    rows: dict[str, int] = {}

    @remote
    def get(self, host, key):
        return self.rows.get(key)

    @remote
    def put(self, host, key, value):
        self.rows[key] = value


class Writer(Node, client=True):
    async def on_start(self, host):
        await host.call("store", Store.put("x", 1))


class Reader(Node, client=True):
    keys: tuple[str, ...]

    async def on_start(self, host):
        for key in self.keys:
            await host.call("store", Store.get(key))


def verdict_on(keys, allows=(), by=None):
    def store():
        return World.of(Store("store"), Writer("w"), Reader("r", keys=keys), allows=allows)

    return check(linearizable(store, KeyValue()), by=by)


def test_reads_of_only_other_keys_are_a_doubt():
    (doubt,) = verdict_on(("y",)).doubts
    assert "no client reads a key that is written" in doubt
    assert verdict_on(("y",), [doubt.waiver]).holds


def test_one_read_of_a_written_key_is_enough():
    assert verdict_on(("y", "x")).holds


@pytest.mark.parametrize("keys", [("y",), ("y", "x")])
@pytest.mark.parametrize("by", [uniform(runs=5), simulated(runs=2)], ids=["runs", "simulation"])
def test_a_sample_has_the_same_doubt(keys, by):
    verdict = verdict_on(keys, by=by)
    assert len(verdict.doubts) == (0 if "x" in keys else 1)
