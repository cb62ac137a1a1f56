"""Each state that asyncio shows between two handlers is a state of the model, on random programs.

The programs have several waiters at once: started and gathered methods, locks, `until`, sleeps and
cancellations. For fresh seeds: `python -m tests.oracles.test_waiters_agree FIRST COUNT`.
"""

import asyncio
import linecache
import random
import sys
from itertools import count

import pytest

from happysim import Node, World
from happysim.model.waiting.turns import Turns
from properties.support.sizes import sized
from tests.support.kernels import one_kernel

METHODS = 4
# The runs of each program under asyncio, whose sleeps end at random moments.
RUNS = 12
STATES_MAX = 3000


def random_block(rng, method, marks, depth):
    """Return lines for the body of `method`. It uses only later methods, so each run ends."""
    lines = []
    later = [f"self.m{other}" for other in range(method + 1, METHODS)]
    for _ in range(rng.randint(1, 2) if method else 3):
        forms = ["sleep", "until", "set", "cancel"]
        forms += ["lock", "finally"] * (depth < 1) + ["start", "start", "gather"] * bool(later)
        form = rng.choice(forms if method else ["start", "start", "gather", "set", "cancel"])
        if form == "sleep":
            lines.append("await host.sleep(1)")
        elif form == "until":
            flag = f"self.flag == {rng.randint(0, 1)}"
            lines += [f"await host.until(lambda: {flag})", f"assert {flag}"]
        elif form == "set":
            lines.append("self.flag = 1 - self.flag")
        elif form == "cancel":
            lines.append(f"host.cancel(self.m{rng.randrange(1, METHODS)})")
        elif form == "start":
            lines.append(f"host.start({rng.choice(later)}(host))")
        elif form == "gather":
            parts = ", ".join(f"{rng.choice(later)}(host)" for _ in range(rng.randint(1, 2)))
            lines.append(f"await host.gather({parts})")
        else:
            lines.append("async with host.lock():" if form == "lock" else "try:")
            lines += [f"    {line}" for line in random_block(rng, method, marks, depth + 1)]
            if form == "finally":
                lines += ["finally:", f"    self.log += ({next(marks)},)"]
        if rng.random() < 0.6:
            lines.append(f"self.log += ({next(marks)},)")
    return lines


def random_source(seed):
    rng = random.Random(seed)
    marks = count()
    lines = ["class Subject(Base):", "    flag: int = 0", "    log: tuple = ()"]
    for method in range(METHODS):
        lines.append(f"    async def {f'm{method}' if method else 'on_start'}(self, host):")
        lines += [f"        {line}" for line in random_block(rng, method, marks, 0)]
    return "\n".join(lines) + "\n"


def subject_of(seed, base):
    source = random_source(seed)
    file = f"<random waiters {seed}>"
    linecache.cache[file] = len(source), None, source.splitlines(keepends=True), file
    names = {"Base": base, "__name__": __name__}
    exec(compile(source, file, "exec"), names)
    return names["Subject"]


class RealHost:
    """The waits of a host, on an event loop that runs one callback at a time."""

    def __init__(self, rng):
        self.loop = asyncio.new_event_loop()
        self._rng = rng
        self._lock = asyncio.Lock()
        self._sleeps = []
        self._conditions = []
        # For each task: the name of its method, and the task that has gathered it, or None.
        self._tasks = {}

    def start(self, coroutine, caller=None):
        task = self.loop.create_task(coroutine)
        self._tasks[task] = coroutine.__name__, caller
        return task

    async def gather(self, *parts):
        return await asyncio.gather(*[self.start(part, asyncio.current_task()) for part in parts])

    def cancel(self, method):
        spared = [asyncio.current_task()]
        while caller := self._tasks[spared[-1]][1]:
            spared.append(caller)
        for task, (name, _) in self._tasks.items():
            if name == method.__name__ and task not in spared:
                task.cancel()

    def lock(self):
        return self._lock

    async def sleep(self, seconds):
        self._sleeps.append(self.loop.create_future())
        await self._sleeps[-1]

    async def until(self, condition):
        while not condition():
            self._conditions.append((condition, self.loop.create_future()))
            await self._conditions[-1][1]

    def step(self):
        """Run one callback, perhaps after a sleep has ended. Return False if there is none."""
        self._rng.shuffle(self._conditions)
        for condition, future in self._conditions:
            if not future.done() and condition():
                future.set_result(None)
        ready = self.loop._ready
        sleeps = [future for future in self._sleeps if not future.done()]
        if sleeps and (not ready or self._rng.random() < 0.3):
            self._rng.choice(sleeps).set_result(None)
        if not ready:
            return False
        asyncio._set_running_loop(self.loop)
        try:
            ready.popleft()._run()
        finally:
            asyncio._set_running_loop(None)
        return True

    def close(self):
        while unfinished := [task for task in self._tasks if not task.done()]:
            for task in unfinished:
                task.cancel()
            while self.step():
                pass
        self.loop.close()


def real_states(seed):
    """Return the fields that the program `seed` has between callbacks, in some runs of asyncio."""
    kind = subject_of(seed, object)
    rng = random.Random(seed)
    states = set()
    for _ in range(RUNS):
        node = kind()
        host = RealHost(rng)
        host.start(node.on_start(host))
        while host.step():
            states.add((node.flag, node.log))
        host.close()
    return states


def model_states(seed):
    """Return the fields of each state of the model, or None if there are too many."""
    pending = [World.of(subject_of(seed, Node)("n"))]
    seen = set(pending)
    while pending:
        world = pending.pop()
        new = {world.step(choice) for choice in world.choices()} - seen
        seen |= new
        pending += new
        if len(seen) > STATES_MAX:
            return None
    return {(world["n"].flag, tuple(world["n"].log)) for world in seen}


def missing_state(seed):
    """Describe a state of asyncio that the model lacks. Else return False, or None if too large."""
    states = model_states(seed)
    if states is None:
        return None
    missing = sorted(real_states(seed) - states, key=lambda state: (len(state[1]), state))
    return bool(missing) and f"seed {seed}: the model lacks {missing[0]}"


@one_kernel
def test_the_model_has_each_state_of_asyncio():
    results = list(map(missing_state, range(sized(60, 300))))
    assert list(filter(None, results)) == []
    assert results.count(None) <= len(results) / 5


@pytest.mark.slow
def test_handlers_that_share_a_step_are_noticed(monkeypatch):
    monkeypatch.setattr(Turns, "_next_in_this_step", Turns._next_of_all)
    assert any(map(missing_state, range(50)))


if __name__ == "__main__":
    first, number = map(int, sys.argv[1:])
    results = list(map(missing_state, range(first, first + number)))
    summary = f"{results.count(False)} of {number} programs agree, {results.count(None)} too large"
    sys.stdout.write("\n".join([*filter(None, results), summary]) + "\n")
    sys.exit(any(results))
