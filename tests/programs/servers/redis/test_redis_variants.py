"""Redis's unordered replies have a second order, scans a second page, and clients are listed."""

from __future__ import annotations

import time

import pytest

from happysim import program, redis_server, run_programs
from properties.support.sizes import sized
from tests.support.approximations import searched
from tests.support.redis import connect, needs_redis

pytestmark = needs_redis
WORDS = [b"w%02d" % each for each in range(12)]


def outcomes(function, *others, setup=None):
    return searched(redis_server("db", setup=setup), program("ann", function), *others)


def fill():
    store = connect()
    store.mset(dict.fromkeys(WORDS, 1))
    store.sadd("set", *WORDS)
    store.hset("hash", mapping={each: each * 30 for each in WORDS})
    store.zadd("zset", {each * 30: 1 for each in WORDS})


def test_a_listing_comes_in_two_orders_and_a_run_keeps_its_order():
    def lists():
        store = connect()
        return store.keys("w*"), [each[:3] for each in store.hvals("hash")]

    found, approximations = outcomes(lists, setup=fill)
    assert found == [(WORDS, WORDS), (WORDS[::-1], WORDS[::-1])]
    assert approximations == {"two orders of KEYS", "two orders of HVALS"}


@pytest.mark.slow
def test_a_property_sees_sorted_replies_whatever_the_run_has_seen():
    def keys():
        return connect().keys("w*")

    def check(world):
        assert world["db"].run(keys) == WORDS
        assert world["db"].query("KEYS", "w*") == [each.decode() for each in WORDS]
        return world["ann"].result

    found, _ = searched(redis_server("db", setup=fill), program("ann", keys), read=check)
    assert len(found) == 2


SCANS = {"SCAN": (), "SSCAN": ("set",), "HSCAN": ("hash",), "ZSCAN": ("zset",)}


@pytest.mark.slow
@pytest.mark.parametrize("name", [*SCANS][:: sized(2, 1)])
def test_a_scan_may_need_a_second_page_and_returns_each_member(name):
    def pages():
        scan, cursor, found = getattr(connect(), name.lower()), None, []
        while cursor != 0:
            cursor, page = scan(*SCANS[name], cursor or 0, match="w*")
            found.append({(each[0] if name == "ZSCAN" else each)[:3] for each in page})
        assert set().union(*found) == set(WORDS)
        return [*map(len, found)]

    found, approximations = outcomes(pages, setup=fill)
    assert found == [[12], [7, 5] if name == "SCAN" else [10, 2]]
    assert f"{name} in two pages" in approximations


@pytest.mark.slow
def test_the_first_page_may_have_no_match_unless_count_covers_all_keys():
    assert outcomes(lambda: connect().scan(0, "w01")[1], setup=fill)[0] == [[b"w01"], []]
    assert outcomes(lambda: connect().scan(0, "w01", 99), setup=fill) == ([(0, [b"w01"])], set())


@pytest.mark.slow
def test_deleting_the_first_page_hides_no_other_key():
    def deletes():
        store, cursor = connect(), None
        while cursor != 0:
            cursor, page = store.scan(cursor or 0, "w*")
            store.delete(*page)
        return store.exists(*WORDS)

    assert outcomes(deletes, setup=fill)[0] == [0]


@pytest.mark.slow
def test_each_connection_has_an_id_of_its_own_even_after_another_has_closed():
    def ids():
        one, two = connect(), connect()
        found = [one.client_id(), two.client_id(), one.client_id(), two.client_info()["id"]]
        one.close()
        time.sleep(1)
        return found[:2] == found[2:], len({*found, connect().client_id()})

    assert outcomes(ids) == ([(True, 3)], {"made-up client IDs"})


@pytest.mark.slow
@pytest.mark.parametrize("protocol", [2, 3])
def test_the_clients_of_all_programs_are_listed_and_counted(protocol):
    def idles():
        store = connect()
        store.select(2)
        store.client_setname("bob")
        time.sleep(2)
        store.ping()

    def lists():
        store, found = connect(client_name="ann", protocol=protocol), []
        for _ in "ab":
            time.sleep(1.5)
            clients = sorted((each["name"], each["db"]) for each in store.client_list())
            found.append((clients, store.info()["connected_clients"]))
        return found, store.info()["used_memory"]

    expected = [([("ann", "0"), ("bob", "2")], 2), ([("ann", "0")], 1)], 0
    assert outcomes(lists, program("bob", idles))[0] == [expected]
    programs = program("ann", lists), program("bob", idles)
    assert run_programs(redis_server("db"), *programs)["ann"] == expected
