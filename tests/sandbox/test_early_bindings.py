"""A clock, a random function or `open` that was bound at import is still intercepted."""

import subprocess
import sys
import time
from collections import OrderedDict, defaultdict, deque
from dataclasses import dataclass
from types import ModuleType
from typing import Any, NamedTuple

import pytest

from happysim import DeterminismError, Node, World, action, always, check
from happysim.sandbox import early_bindings
from happysim.sandbox.intercept import patched

SERVICE = """
import asyncio, random, threading, time
from dataclasses import dataclass, field
from datetime import datetime
from functools import partial

opens, coin, tries = open, partial(random.randrange, 2), threading.local()

@dataclass
class Lease:
    began: datetime = field(default_factory=datetime.now)
    clock = staticmethod(time.time)

def readings(given, clock=time.monotonic, *, other=time.perf_counter):
    return given(), clock(), other(), Lease.clock(), Lease().began.timestamp()

async def main(given):
    tries.count = getattr(tries, "count", 0) + 1
    before = readings(given)
    await asyncio.sleep(60)
    assert [round(now - then) for then, now in zip(before, readings(given))] == [60] * 5
    with opens("data/file", "w"):
        assert tries.count == 1
    assert not all(coin() for _ in range(20)), "twenty heads"

clock = time.monotonic
from happysim import World, program
from happysim.search.programs.until_raised import until_raised

print(until_raised(lambda: World.of(program("main", main, clock, folder="data")))[0])
"""


@pytest.mark.slow
def test_functions_bound_before_the_first_world_are_intercepted(tmp_path) -> None:
    (tmp_path / "service.py").write_text(SERVICE)
    command = [sys.executable, "service.py"]
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=False)

    assert "AssertionError: twenty heads" in done.stdout, done.stdout + done.stderr


def test_a_module_that_replaces_another_between_checks_is_patched(monkeypatch) -> None:
    for name in ("replaced", "imported_last"):
        monkeypatch.setitem(sys.modules, name, ModuleType(name))
    replacement = ModuleType("replaced")
    replacement.clock = real = time.time
    with patched():
        pass
    sys.modules["replaced"] = replacement
    with patched():
        assert replacement.clock is early_bindings.intercepted(real) is not real
    assert replacement.clock is real


@dataclass(frozen=True, slots=True)
class InSlot:
    clock: Any


class InNamedTuple(NamedTuple):
    clock: Any


# By name: a function that stores a clock, and one that gets it back.
HOLDERS = {
    "slot": (InSlot, lambda held: held.clock),
    "named tuple": (InNamedTuple, lambda held: held.clock),
    "frozenset": (lambda clock: frozenset({clock}), lambda held: next(iter(held))),
    "deque": (lambda clock: deque([clock]), lambda held: held[0]),
    "ordered dict": (lambda clock: OrderedDict(now=clock), lambda held: held["now"]),
    "default dict": (lambda clock: defaultdict(list, now=clock), lambda held: held["now"]),
    "slot in a deque": (lambda clock: deque([InSlot(clock)]), lambda held: held[0].clock),
}


@pytest.mark.parametrize("holder", HOLDERS)
def test_a_stored_clock_is_rejected_and_put_back(holder) -> None:
    store, get = HOLDERS[holder]
    real = early_bindings.original(time.time)
    held = store(real)

    class Watch(Node):
        is_late: bool = False

        @action
        def look(self, host):
            self.is_late = get(held)() < 0

    with pytest.raises(DeterminismError, match=r"time\.time"):
        check(always(lambda: World.of(Watch("w")))(lambda world: not world["w"].is_late))
    assert get(held) is real
