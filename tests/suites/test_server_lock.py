"""The arguments of `suites.server_lock`, and its verdicts on PostgreSQL and on redis-py's lock."""

from __future__ import annotations

import random
import string
import time

import pytest

from happysim import check, explore, redis_server, suites
from happysim.errors import HappysimError, ScenarioError
from happysim.front.policy_options import PolicyOptions
from happysim.model.note import NoteKind
from happysim.search.strategies.uniform import Uniform
from tests.support.postgres import needs_postgres
from tests.support.redis import needs_redis

pytest.importorskip("fcntl")  # Real servers need Unix.
on_redis = pytest.importorskip("benchmarks.bugs.locks_on_servers.on_redis")
pytestmark = [needs_redis, pytest.mark.filterwarnings("ignore::ResourceWarning")]
slow = pytest.mark.slow
POSTGRES_BUGS = {
    "read_then_take": "mutual_exclusion[contention]",
    "frees_any_lease": "mutual_exclusion[late_release]",
    "flag_in_row": "never_stuck[dead_holder]",
    "renewal_hangs": "mutual_exclusion[cut_off_holder]",
}


@slow
def test_a_lock_that_is_never_granted_is_inconclusive() -> None:
    made = suites.server_lock(redis_server("db"), expiry=2, acquire=lambda: False, release=print)
    verdict = check(made.mutual_exclusion, max_worlds=60)
    assert verdict.doubts[0].endswith("no contender ever held the lock, in any scenario")


def members(suite):
    return {each.name for each in suite}


@slow
def test_the_lock_of_redis_py_passes() -> None:
    # `lost_replies` needs a second run, because its first begins by losing a reply.
    verdict = check(on_redis.CORRECT["redis_py"](), max_worlds=800)
    assert verdict.unknown
    assert not [note for note in verdict.notes if note.kind is NoteKind.VACUOUS]


@slow
@needs_postgres
@pytest.mark.parametrize("name", POSTGRES_BUGS)
def test_a_bug_on_postgres_is_caught(name) -> None:
    on_postgres = pytest.importorskip("benchmarks.bugs.locks_on_servers.on_postgres")
    assert check(on_postgres.BUGS[name](effort="thorough")[POSTGRES_BUGS[name]]).broken


@slow
def test_a_leader_is_crashed_even_if_it_is_not_the_first_worker() -> None:
    suite = on_redis.CORRECT["renewing_leader"](worker=Usurper, effort="thorough")
    assert check(suite["never_stuck[dead_holder]"]).broken


class Usurper(on_redis.Leader):
    """c3 comes first, and its lease never expires."""

    def run(self, name):
        time.sleep(name != "c3")
        while not on_redis.store.set("leader", name, nx=True):
            time.sleep(2)
        self.leads = True
        time.sleep(1000)


@slow
@pytest.mark.parametrize("seed", [1, 2, 3])
def test_a_pause_breaks_a_correct_lease(seed: int) -> None:
    suite = on_redis.CORRECT["set_nx"](pauses=True, seed=seed)
    assert check(suite["mutual_exclusion[paused_holder]"]).broken


def test_pauses_are_tried_only_with_tokens_or_on_request() -> None:
    def paused(name, **options):
        return {each for each in members(on_redis.CORRECT[name](**options)) if "pause" in each}

    assert paused("set_nx") == paused("token_from_incr", pauses=False) == set()
    assert paused("set_nx", pauses=True) == {
        "mutual_exclusion[pauses]",
        "mutual_exclusion[paused_holder]",
    }
    assert paused("token_from_incr") == {"fencing_unique[pauses]", "fencing_unique[paused_holder]"}


def test_after_a_cut_only_a_worker_must_be_exclusive() -> None:
    def checked(suite):
        return {name.partition("[")[0] for name in members(suite) if "cut_off_holder" in name}

    leader = on_redis.CORRECT["renewing_leader"]
    assert checked(leader()) == {"mutual_exclusion", "never_stuck"}
    assert checked(on_redis.CORRECT["token_from_incr"]()) == {"fencing_monotonic", "never_stuck"}
    assert checked(leader(partitions=False)) == checked(leader(expiry=None)) == set()


def test_without_expiry_only_the_scenarios_of_dead_holders_need_a_successor() -> None:
    names = members(on_redis.CORRECT["renewing_leader"](expiry=None))
    assert "never_stuck[dead_holder]" in names
    assert "never_stuck[killed_holder]" not in names


def test_planned_runs_come_before_the_search_and_the_random_runs() -> None:
    suite = on_redis.CORRECT["token_from_incr"]()
    assert [*dict.fromkeys(member.scenario.function.__name__ for member in suite)][:8] == [
        "simultaneous_start",
        "cut_off_holder",
        "killed_holder",
        "paused_holder",
        "late_release",
        "release_at_expiry",
        "idle_lock",
        "two_clients",
    ]


@slow
def test_the_random_backoff_of_a_driver_adds_no_runs_to_the_planned_one() -> None:
    member = on_redis.CORRECT["set_nx"]()["never_stuck[cut_off_holder]"]
    assert explore(member.scenario, member).steps < 100


@slow
@needs_postgres
@pytest.mark.parametrize("name", ["lease_leader", "advisory_leader"])
def test_a_correct_leader_on_postgres_may_be_cut_off(name) -> None:
    on_postgres = pytest.importorskip("benchmarks.bugs.locks_on_servers.on_postgres")
    suite = on_postgres.CORRECT[name](expiry=5)
    assert "never_stuck[cut_off_holder]" in suite.left_out
    assert check(suite["mutual_exclusion[cut_off_holder]"]).unknown


def test_workers_may_overlap_after_a_lost_reply_only_if_their_lock_has_no_expiry() -> None:
    leader = on_redis.CORRECT["renewing_leader"]
    assert "mutual_exclusion[lost_replies]" in members(leader())
    assert "mutual_exclusion[lost_replies]" not in members(leader(expiry=None))


def test_a_worker_without_expiry_is_told_that_lost_replies_are_left_out() -> None:
    suite = suites.server_lock(redis_server("db"), worker=lambda: None, holds="app.x", expiry=None)
    assert "mutual_exclusion[lost_replies]" in suite.left_out


def test_each_scenario_that_does_not_apply_is_left_out_with_its_reason() -> None:
    assert on_redis.CORRECT["token_from_incr"](expiry=None, pauses=False).left_out == {
        "cut_off_holder": "expiry=",
        "paused_holder": "pauses=True",
        "pauses": "pauses=True",
        "late_release": "expiry=",
        "release_at_expiry": "expiry=",
        "restarts": "worker= and holds=",
    }
    left_out = on_redis.CORRECT["renewing_leader"]().left_out
    assert left_out["two_clients"] == left_out["late_release"] == "acquire= and release="
    assert left_out["fencing_unique"] == "token="


def test_each_scenario_has_its_own_seed_and_the_users_changes_them_all(monkeypatch) -> None:
    def seeds(suite, **given):
        policies = {each.scenario.function.__name__: each.scenario.bounds.by for each in suite}
        del policies["two_clients"]
        return {PolicyOptions(None, given).applied(by).explore() for by in policies.values()}

    monkeypatch.setattr(Uniform, "explore", lambda policy: policy.seed)
    lock = on_redis.CORRECT["set_nx"]
    assert len(seeds(lock()) | seeds(lock(seed=2))) == 2 * 11
    assert seeds(lock(), seed=2) == seeds(lock(seed=2))


@pytest.mark.slow
def test_allows_reaches_every_scenario() -> None:
    options = {"worker": lambda: None, "holds": "app.x", "expiry": 1, "allows": ["processes"]}
    suite = suites.server_lock(redis_server("db"), **options)
    assert all("processes" in each.scenario.tables.allows for each in suite)


def test_an_accessor_that_reads_a_clock_is_rejected() -> None:
    suite = on_redis.CORRECT["renewing_leader"](holds="app.has_time_left", worker=Timed)
    with pytest.raises(HappysimError, match="holds= reads a clock"):
        check(suite["mutual_exclusion[contention]"])


class Timed(on_redis.Leader):
    def has_time_left(self):
        return self.leads and time.monotonic() < 10**9


@slow
def test_a_misspelled_accessor_is_an_error_and_not_a_violation() -> None:
    suite = on_redis.CORRECT["renewing_leader"](holds="app.laeds")
    with pytest.raises(HappysimError, match="laeds"):
        check(suite["never_stuck[dead_holder]"])


@pytest.mark.parametrize(
    ("changes", "message"),
    [
        ({"server": "db"}, "'db' is not a server; pass redis_server"),
        ({"server": redis_server("c1")}, "rename the server"),
        ({"release": None}, "acquire= and release=, or worker= and holds="),
        ({"worker": on_redis.Leader}, "acquire= and release=, or worker= and holds="),
        ({"expiry": 0}, "expiry=0; give seconds above 0"),
        ({"token": 3}, "token=3"),
        ({"network": None}, "takes no network=: .* give a server latency="),
        ({"faults": None}, "takes no faults=: .* pauses= and partitions="),
        ({"lease": 5}, "takes no lease="),
    ],
)
def test_a_bad_argument_is_named(changes, message) -> None:
    given = {"acquire": on_redis.set_nx, "release": on_redis.delete_own, "expiry": 5}
    with pytest.raises(ScenarioError, match=message):
        suites.server_lock(**{"server": redis_server("db")} | given | changes)


@pytest.mark.slow
def test_an_id_of_random_letters_does_not_stall_the_exhaustive_scenario() -> None:
    def acquire(name):
        return "".join(random.choice(string.ascii_letters) for _ in range(22))

    suite = suites.server_lock(redis_server("db"), acquire=acquire, release=len, expiry=10)
    member = suite["mutual_exclusion[two_clients]"]
    assert explore(member.scenario, member, max_worlds=30)[member].broken
