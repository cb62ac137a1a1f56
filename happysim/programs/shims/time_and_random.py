"""What a program finds outside: its own clocks, and chance whose outcomes are choices."""

from __future__ import annotations

import datetime
import random  # noqa: TID251 - a program that uses it is answered here
import sys
import time
import uuid  # noqa: TID251 - as above
from collections.abc import Callable
from functools import cached_property
from hashlib import shake_128
from types import FrameType
from typing import Any
from weakref import WeakSet

from happysim.errors import DeterminismError
from happysim.programs.config import US_PER_S
from happysim.programs.frames import callers, is_aside, own_caller, package_of, place
from happysim.programs.heap.patches import Patches
from happysim.programs.net.network_loop import ProgramLoop
from happysim.programs.shims.files import Folder
from happysim.sandbox.intercept import Reach, Surroundings, here

# The time of day when a program begins: 2024-01-01, 00:00 UTC.
BEGAN = 1_704_067_200
# Of a draw with no more outcomes than these, every one is tried.
OUTCOMES_MAX = 64
# Some of Python's draws go on until they like an outcome: only so many in a step are choices.
_WIDE_DRAWS_MAX = 3
_CLOCKS = {"time.time": BEGAN, "time.monotonic": 0, "time.perf_counter": 0}
_INSTEAD = {
    "time": "await asyncio.sleep() stands for a wait, and time.monotonic() for a clock",
    "chance": "draws of the module `random` are choices, and a random.Random(seed) is its own",
    "files": 'files below program(..., folder="data"), or `try --folder data`, lie on its own disk',
    "network": "the streams and sockets of its loop lead to the programs of the world",
    "processes": "let a coroutine, or another program(), stand for the process",
    "threads": "asyncio.to_thread() and loop.run_in_executor() stand for a thread",
    **dict.fromkeys(("os.putenv", "os.unsetenv", "os.chdir"), "do that before the check begins"),
}


class ProgramSurroundings(Surroundings):
    """Answers clocks and draws by asking the world. What else reaches outside is refused."""

    def __init__(self, loop: ProgramLoop) -> None:
        self.loop = loop
        self.folder: Folder | None = None
        self.is_replayed = False
        self.patches = Patches()
        # The handlers of `logging` that keep its lines where it can read them.
        self.listeners: list[Any] = []
        self.uniques = self.wide_draws = 0
        # The objects whose `id` the program has asked for, in order.
        self.identified: list[Any] = []
        # What `random` draws from, once the program has seeded it.
        self.seeded: random.Random | None = None
        # For the history of clients: the lanes of open calls, and what this step has recorded.
        self.calls: set[str] = set()
        self.records: list[tuple[str, str, Any]] = []
        # Of libraries: who waits for a database, and what is to be done when the run is left.
        self.locked_out: list[Any] = []
        self.at_end: list[Callable[[], None]] = []
        # Its connections and cursors that are alive, once it has one.
        self.of_sqlite: WeakSet[Any] | None = None

    def permit(self, reach: Reach) -> None:
        loop = self.loop
        if reach.kind in loop.start.allows or is_aside():
            return
        at = place(own_caller(self.loop.start.ownership))
        kind = "processes" if "multiprocessing" in map(package_of, callers()) else reach.kind
        error = DeterminismError(
            f"program {loop.start.name} calls {reach.name}(){at and f' ({at})'}, which is refused: "
            f"{_INSTEAD.get(reach.name) or _INSTEAD[kind]}"
        )
        loop.refused = loop.refused or error
        raise error

    def answer(self, reach: Reach, real: Callable[..., Any], *args: Any, **kwargs: Any) -> Any:
        if is_aside():
            return real(*args, **kwargs)
        module, _, name = reach.name.partition(".")
        if reach.name == "time.sleep" and self.loop.slept is not None:
            self.loop.slept += round(args[0] * US_PER_S)
            return None
        found: Any = None
        if reach.kind == "time":
            # Two frames up, behind the gate, is who calls.
            found = self._reading(reach.name, sys._getframe(2), (*args, *kwargs.values()))
        elif module == "random":
            if name in ("seed", "setstate"):
                self.seeded = random.Random(0)
            return getattr(self.seeded or self._chance, name)(*args, **kwargs)
        elif reach.name == "Random.seed":
            self.loop.start.remarks.gaps.add(
                f"program {self.loop.start.name} draws from a Random() without a seed "
                f"({place(own_caller(self.loop.start.ownership))}), of which one was tried"
            )
            return real(self.unique(8))
        elif reach.name in ("os.urandom", "os.getrandom"):
            found = self.unique(args[0])
        elif module == "uuid" and name != "getnode":
            found = uuid.UUID(bytes=self.unique(16), version=4)
        elif reach.name == "os.getpid":
            found = 1000 + self.loop.start.names.index(self.loop.start.name)
        return super().answer(reach, real, *args, **kwargs) if found is None else found

    def _reading(self, name: str, caller: FrameType, args: tuple[Any, ...]) -> Any:
        if name.endswith("_ns") and (found := self._reading(name[:-3], caller, args)) is not None:
            return round(found * US_PER_S) * 1000
        if name in _CLOCKS:
            return _CLOCKS[name] + self.loop.read(caller)
        if name in ("time.process_time", "time.thread_time"):
            return 0.0
        if name in ("datetime.now", "datetime.utcnow"):
            zone = args[0] if args else None
            now = BEGAN + self.loop.read(caller)
            moment = datetime.datetime.fromtimestamp(now, zone or datetime.UTC)
            return moment if zone else moment.replace(tzinfo=None)
        if name in ("time.gmtime", "time.localtime"):
            return time.gmtime(BEGAN + self.loop.read(caller))
        if name in ("time.strftime", "time.ctime", "time.asctime"):
            day = time.gmtime(BEGAN + self.loop.read(caller))
            return time.strftime(args[0], day) if name == "time.strftime" else time.asctime(day)
        return None

    @cached_property
    def _chance(self) -> random.Random:
        return _Chance(self)

    def below(self, outcomes: int) -> int:
        """A draw. Of too many outcomes the least, the middle one and the greatest are tried."""
        loop = self.loop
        if outcomes <= OUTCOMES_MAX:
            return int(loop.ask("choose", range(outcomes))) if outcomes > 1 else 0
        if not loop.is_over:
            loop.start.remarks.gaps.add(
                f"program {loop.start.name} draws from more than {OUTCOMES_MAX} outcomes "
                f"({place(own_caller(self.loop.start.ownership))}), of which 3 were tried"
            )
        self.wide_draws += 1
        if self.wide_draws > _WIDE_DRAWS_MAX:
            return int.from_bytes(self.unique(outcomes.bit_length() // 8 + 8)) % outcomes
        return int(loop.ask("sample", outcomes))

    def unique(self, length: int) -> bytes:
        """Bytes that no program has drawn before: keys and tokens, whose value does not matter."""
        self.loop.note("uuids and tokens had one value each, and all differed")
        self.uniques += 1
        drawn = f"{self.loop.start.name} {self.loop.ask('boots')} {self.uniques}"
        return shake_128(drawn.encode()).digest(length)


def program_id(thing: object) -> int:
    """Stands for `id` in the modules of a program: the same in all equal runs."""
    around = here.surroundings
    # These two have to agree with what was computed outside of the run.
    is_real = sys._getframe(1).f_code.co_name in ("__hash__", "__deepcopy__")
    if is_real or not isinstance(around, ProgramSurroundings):
        return id(thing)
    if not any(each is thing for each in around.identified):
        around.identified.append(thing)
    return next(at for at, each in enumerate(around.identified, 1) if each is thing)


class _Chance(random.Random):
    """Draws as `random` does, where each outcome is a choice of whoever explores."""

    def __init__(self, surroundings: ProgramSurroundings) -> None:
        super().__init__(0)
        self.surroundings = surroundings

    def random(self) -> float:
        return self._randbelow(1 << 53) / (1 << 53)

    def getrandbits(self, k: int) -> int:
        return self._randbelow(1 << k)

    def _randbelow(self, n: int) -> int:
        return self.surroundings.below(n)
