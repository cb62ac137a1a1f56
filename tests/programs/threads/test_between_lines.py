"""An invariant sees two threads between their lines, unless one thread alone can violate it."""

import asyncio
import contextlib
import logging
import queue
import sys
import threading
import time
import warnings
from dataclasses import replace

import pytest

from happysim import World, always, check, explore, program, replay

pytestmark = pytest.mark.usefixtures("finer_steps")

counts = {"running": 0, "a": 1, "b": 0}
LOCK = threading.Lock()


def export(lock):
    with lock:
        counts["running"] += 1
        counts["running"] -= 1


def transfer(lock):
    with lock:
        counts["a"] -= 1
        counts["b"] += 1


def twice(work, is_locked):
    lock = LOCK if is_locked else contextlib.nullcontext()
    thread = threading.Thread(target=work, args=[lock])
    thread.start()
    work(lock)
    thread.join()


def on_request():
    """Its worker has no rival, unless the main thread is preempted."""
    requests = queue.SimpleQueue()
    worker = threading.Thread(target=lambda: transfer(requests.get()))
    worker.start()
    requests.put(contextlib.nullcontext())
    worker.join()


def invariant(test, *target, **options):
    def scenario():
        return World.of(program("p", *target, **options))

    return always(scenario)(lambda world: world["p"].read(test))


def is_exclusive():
    return counts["running"] <= 1


def is_conserved():
    return counts["a"] + counts["b"] == 1


def test_two_threads_inside_a_section_without_a_switch_point_are_found():
    verdict = check(invariant(is_exclusive, twice, export, False))
    assert verdict.broken
    assert any("preemptions=0" in note for note in verdict.notes)
    assert check(verdict.of, by=replay(verdict.schedule)).broken


def exports_unless_busy(lock):
    if not counts.get("busy"):
        counts["busy"] = 1
        export(lock)
        counts["busy"] = 0


def test_a_flag_that_is_checked_and_then_set_is_found():
    assert check(invariant(is_exclusive, twice, exports_unless_busy, False)).broken


def publishes_early(lock):
    """It hands out a client that is only configured in the next line."""
    if "client" not in counts:
        counts["client"] = counts["unready"] = 1
        counts["unready"] = 0
    counts["used"] = 1


def is_ready_if_used():
    return not (counts.get("used") and counts["unready"])


def test_what_another_thread_does_during_a_preemption_is_found():
    assert check(invariant(is_ready_if_used, twice, publishes_early, False)).broken


def test_a_lock_around_it_is_proved():
    verdict = check(invariant(is_exclusive, twice, export, True))
    assert str(verdict) == "Holds (exhaustive, for up to 1 preemption)"


def test_a_written_number_of_preemptions_holds_for_every_run():
    assert check(invariant(is_exclusive, twice, export, False, preemptions=1)).holds


@pytest.mark.parametrize("target", [(twice, transfer, True), (on_request,)], ids=["lock", "alone"])
def test_an_update_that_is_half_made_accuses_nobody(target):
    verdict = check(invariant(is_conserved, *target))
    assert verdict.is_sampled
    assert any("halfway" in note for note in verdict.notes)


def test_it_is_proved_if_the_invariant_says_when_it_must_hold():
    assert check(invariant(lambda: LOCK.locked() or is_conserved(), twice, transfer, True)).holds


def test_a_race_beside_such_an_update_is_not_proved_absent():
    both = invariant(lambda: is_exclusive() and is_conserved(), twice, exports_and_transfers, True)
    assert not check(both).holds


def moves_a_key(lock):
    with lock:
        value = counts.pop("a")
        counts["a"] = value


def test_nor_does_one_that_the_invariant_cannot_read():
    assert check(invariant(is_conserved, twice, moves_a_key, True)).is_sampled


def read_with_the_lock():
    with LOCK:
        return is_conserved()


def exports_and_transfers(lock):
    export(contextlib.nullcontext())
    transfer(lock)


def test_an_invariant_that_takes_a_lock_passes_and_hides_no_other_failure():
    exclusive = invariant(is_exclusive, twice, exports_and_transfers, True)
    getter = always(exclusive.scenario)(lambda world: world["p"].read(read_with_the_lock))
    report = explore(exclusive.scenario, getter, exclusive)
    assert [report[prop].broken for prop in (getter, exclusive)] == [False, True]


def transfers_after_a_race(lock):
    if "token" not in counts:
        counts["token"] = counts.get("token", 0) + 1
        if counts["token"] == 2:
            transfer(lock)


def test_an_update_that_only_a_race_reaches_is_no_proof_and_accuses_nobody():
    verdict = check(invariant(is_conserved, twice, transfers_after_a_race, True))
    assert verdict.is_sampled
    assert "halfway" in verdict.reason


def test_it_is_proved_too_if_the_invariant_says_when_it_must_hold():
    def is_conserved_unless_locked():
        return LOCK.locked() or is_conserved()

    assert check(invariant(is_conserved_unless_locked, twice, transfers_after_a_race, True)).holds


def test_two_locks_for_one_section_are_found():
    assert check(invariant(is_exclusive, twice, lambda _: export(threading.Lock()), True)).broken


def one_forgets_the_lock():
    thread = threading.Thread(target=export, args=[contextlib.nullcontext()])
    thread.start()
    with LOCK:
        counts["running"] += 1
        time.sleep(0.01)
        counts["running"] -= 1
    thread.join()


def test_a_thread_that_enters_while_the_holder_sleeps_is_no_proof():
    assert not check(invariant(is_exclusive, one_forgets_the_lock)).holds


def transfers_beside_a_sleeper(make_lock):
    other_lock = threading.Lock()

    def sleep():
        with other_lock:
            time.sleep(1)

    threading.Thread(target=sleep).start()
    time.sleep(0.5)
    transfer(make_lock())


@pytest.mark.parametrize("make_lock", [threading.Lock, threading.Semaphore, contextlib.nullcontext])
def test_a_thread_that_sleeps_with_another_lock_accuses_nobody(make_lock):
    verdict = check(invariant(is_conserved, transfers_beside_a_sleeper, make_lock))
    assert verdict.is_sampled
    assert "halfway" in verdict.reason


FLUSHING = threading.Lock()


def transfers_if_a_lock_is_taken(lock):
    if FLUSHING.acquire(blocking=False):
        counts["flushed"] = 1
        FLUSHING.release()
    else:
        transfer(lock)


def transfers_if_a_flag_is_set(lock):
    if counts.get("busy"):
        transfer(lock)
        return
    with FLUSHING:
        counts["busy"] = 1
        counts["busy"] = 0


def moves_a_key_after_a_race(lock):
    counts["token"] = 1
    if counts.pop("token", None) is None:
        moves_a_key(lock)


@pytest.mark.parametrize("is_locked", [True, False])
@pytest.mark.parametrize(
    "work", [transfers_if_a_lock_is_taken, transfers_if_a_flag_is_set, moves_a_key_after_a_race]
)
def test_an_update_that_only_contention_reaches_accuses_nobody(work, is_locked):
    verdict = check(invariant(is_conserved, twice, work, is_locked))
    assert verdict.is_sampled
    assert "halfway" in verdict.reason
    assert not any(note.is_doubt for note in verdict.notes)


def exports_after_a_race(lock):
    counts["running"] += 1
    if counts["running"] == 2:
        counts["a"] = 0
    counts["running"] -= 1


def test_a_violation_that_outlasts_the_preemptions_is_found():
    assert check(invariant(is_conserved, twice, exports_after_a_race, False)).broken


class Transferring(logging.Handler):
    def emit(self, record):
        transfer(contextlib.nullcontext())


def logs(make_handler):
    logger = logging.Logger("audit")
    logger.addHandler(make_handler())
    twice(lambda _: logger.error("moved"), False)


def test_the_users_code_inside_logging_is_no_proof():
    verdict = check(invariant(is_conserved, logs, Transferring))
    assert verdict.is_sampled
    assert "logging" in verdict.reason


def test_logging_alone_is_proved():
    assert check(invariant(is_conserved, logs, logging.NullHandler)).holds


def test_a_replay_accuses_no_update_that_is_half_made():
    """A trace of a race may lead into such an update once the race is fixed."""
    race = check(invariant(is_exclusive, twice, export, False))
    halfway = replace(race.of, function=lambda world: world["p"].read(is_idle))
    assert not check(halfway, by=replay(race.schedule)).broken


def is_idle():
    return counts["running"] == 0


def warns():
    def show(*details):
        transfer(contextlib.nullcontext())

    with warnings.catch_warnings(action="always"):
        warnings.showwarning = show
        twice(lambda _: warnings.warn("moved", stacklevel=1), False)


def test_the_users_code_inside_warnings_is_no_proof():
    assert check(invariant(is_conserved, warns)).is_sampled


@pytest.mark.skipif(not hasattr(warnings, "deprecated"), reason="needs Python 3.13")
def test_a_deprecated_function_is_preempted_like_any_other():
    @warnings.deprecated("old")
    def old_export(lock):
        export(lock)

    with warnings.catch_warnings(action="ignore"):
        assert check(invariant(is_exclusive, twice, old_export, False)).broken


def leaves_a_daemon():
    threading.Thread(target=transfer, args=[LOCK], daemon=True).start()
    counts["started"] = 1


def exits_beside_a_daemon():
    leaves_a_daemon()
    sys.exit(0)


async def leaves_a_daemon_in_a_task():
    leaves_a_daemon()
    await asyncio.sleep(0)


@pytest.mark.parametrize(
    "main", [leaves_a_daemon, exits_beside_a_daemon, leaves_a_daemon_in_a_task]
)
def test_the_end_of_a_program_leaves_no_update_of_a_daemon_half_made(main):
    assert check(invariant(is_conserved, main)).is_sampled


def test_a_half_made_update_costs_only_its_own_invariant_the_proof():
    conserved = invariant(is_conserved, twice, transfers_if_a_lock_is_taken, True)
    exclusive = always(conserved.scenario)(lambda world: world["p"].read(is_exclusive))
    report = explore(conserved.scenario, conserved, exclusive)
    assert report[conserved].is_sampled
    assert "halfway" in report[conserved].reason
    assert report[exclusive].holds
