"""The states inside the steps of generated programs, against real asyncio and brute force.

Each task or thread is a list of statements on one counter. There is an invariant for each value of
that counter, which says that it never has this value.
"""

import asyncio
import importlib
import random
from functools import cache

import pytest

from happysim import World, always, explore, program
from tests.support.tables import slow_case

pytestmark = pytest.mark.usefixtures("finer_steps")

CHANGES = {"add": 1, "subtract": -1}
counter = {"value": 0}


def draw_worker(draw, waits):
    """Return the statements of a worker, which gives back what it adds, maybe under the lock."""
    statements = ["add", "subtract"] * draw.randint(1, 2)
    if draw.random() < 0.5:
        draw.shuffle(statements)
    for _ in range(waits):
        statements.insert(draw.randint(0, len(statements)), "wait")
    if draw.random() < 0.6:
        first = draw.choice([0, 0, 1])
        last = len(statements) - draw.choice([0, 0, 1])
        statements.insert(last, "release")
        statements.insert(first, "acquire")
    return tuple(statements)


def verdicts_by_value(values, *target):
    def scenario():
        return World.of(program("p", *target))

    def never(value):
        def differs(world):
            return world["p"].globals.counter["value"] != value

        differs.__name__ = f"never_{value}".replace("-", "minus_")
        return always(scenario)(differs)

    invariants = {value: never(value) for value in values}
    report = explore(invariants[values[0]].scenario, *invariants.values())
    return {value: report[invariant] for value, invariant in invariants.items()}


async def run_task(statements, lock):
    for statement in statements:
        if statement == "wait":
            await asyncio.sleep(0)
        elif statement == "acquire":
            await lock.acquire()
        elif statement == "release":
            lock.release()
        else:
            counter["value"] += CHANGES[statement]


async def run_tasks(workers):
    lock = asyncio.Lock()
    await asyncio.gather(*(run_task(statements, lock) for statements in workers))


def values_between_real_callbacks(workers):
    seen = {0}
    run_callback = asyncio.Handle._run

    def run_and_look(handle):
        run_callback(handle)
        seen.add(counter["value"])

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(asyncio.Handle, "_run", run_and_look)
        asyncio.run(run_tasks(workers))
    return seen


@pytest.mark.parametrize("seed", [*range(4), *map(slow_case, range(4, 60))])
def test_an_invariant_sees_the_states_between_the_callbacks_of_real_asyncio(seed):
    draw = random.Random(seed)
    workers = [draw_worker(draw, waits=draw.randint(1, 3)) for _ in range(draw.randint(2, 3))]
    seen = values_between_real_callbacks(workers)
    for value, verdict in verdicts_by_value(range(-2, 6), run_tasks, workers).items():
        assert verdict.broken if value in seen else verdict.holds, (workers, value)


LINES = {
    "acquire": "lock.acquire()",
    "release": "lock.release()",
    "add": 'counter["value"] += 1',
    "subtract": 'counter["value"] -= 1',
}
TWO_THREADS = """
import threading

counter = {{"value": 0}}
lock = threading.Lock()

def first():
    {}

def second():
    {}

def main():
    threading.Thread(target=first).start()
    threading.Thread(target=second).start()
"""


def main_of_threads(workers, file, monkeypatch):
    """Write a module to `file` that has a line for each statement, and return its `main`."""
    bodies = ("\n    ".join(LINES[statement] for statement in lines) for lines in workers)
    file.write_text(TWO_THREADS.format(*bodies))
    monkeypatch.syspath_prepend(file.parent)
    return importlib.import_module(file.stem).main


def values_by_brute_force(workers, preemptions):
    """Return the values at each statement of the runs with at most so many `preemptions`.

    A switch before or after a call of the lock is not one of those.
    """

    def is_between_changes(thread, at):
        return at > 0 and all(line in CHANGES for line in workers[thread][at - 1 : at + 1])

    @cache
    def values_from(places, running, left):
        done = [line for lines, at in zip(workers, places, strict=True) for line in lines[:at]]
        values = {sum(CHANGES.get(statement, 0) for statement in done)}
        is_locked = done.count("acquire") > done.count("release")
        blocked = [(), ("acquire",)] if is_locked else [()]
        ready = [n for n, at in enumerate(places) if workers[n][at : at + 1] not in blocked]
        is_busy = running in ready and is_between_changes(running, places[running])
        for thread in ready:
            cost = int(is_busy and thread != running)
            if cost <= left:
                after = tuple(at + (n == thread) for n, at in enumerate(places))
                values |= values_from(after, thread, left - cost)
        return frozenset(values)

    return values_from((0,) * len(workers), None, preemptions)


@pytest.mark.parametrize("seed", [1, *map(slow_case, range(2, 24))])
def test_a_proof_covers_each_line_and_each_failure_is_real(seed, tmp_path, monkeypatch):
    draw = random.Random(seed)
    workers = [draw_worker(draw, waits=0) for _ in range(2)]
    alone = values_by_brute_force(workers, preemptions=0)
    covered = values_by_brute_force(workers, preemptions=1)
    possible = values_by_brute_force(workers, preemptions=sum(map(len, workers)))
    main = main_of_threads(workers, tmp_path / f"two_threads_{seed}.py", monkeypatch)
    values = [min(alone) - 1, max(alone), max(alone) + 1]
    for value, verdict in verdicts_by_value(values, main).items():
        if value not in possible:
            assert verdict.holds, (workers, value)
        elif value in covered - alone:
            assert verdict.broken, (workers, value)
        elif value in covered:
            assert not verdict.holds, (workers, value)
