"""Virtual time and randomness: the emulation of each intercepted call.

Programs and adopted objects (existing objects that run as nodes) both use this module. Each
supplies the few primitives of `VirtualSystem`. Saved traces hold the values that come out, so these
must not change.
"""

from __future__ import annotations

import datetime
import math
import random  # noqa: TID251 - this module emulates it
import sys
import time
import warnings
from abc import ABC, abstractmethod
from collections.abc import Callable
from functools import cached_property
from types import FrameType
from typing import Any

from happysim.sandbox.intercept import FUNCTIONS, InterceptedCall

_NS_PER_S = 1_000_000_000
# The wall clock starts at 2024-01-01 00:00 UTC, and UTC is the local time zone.
WALL_START = 1_704_067_200
WALL_START_NS = WALL_START * _NS_PER_S
# A machine has been up for a while, so code may use 0 for "long ago". Without a real server,
# `time.monotonic()` starts at 0 all the same, because saved traces and programs depend on that.
UPTIME_NS = 86_400 * _NS_PER_S
# A draw with at most this many outcomes is enumerated.
OUTCOMES_MAX = 64
# The outcomes of `random.random()`.
FLOAT_OUTCOMES = 1 << 53
FIRST_PID = 1000
# Units of 100 ns from 1582-10-15, where the time of a UUID starts, to 1970.
_UUID_EPOCH_TICKS = 0x01B21DD213814000


class VirtualSystem(ABC):
    """The clocks, randomness and process id that code under test sees."""

    wall_start_ns, monotonic_start_ns = WALL_START_NS, 0
    # Whether local time is the machine's. Otherwise it is UTC.
    has_local_zone = False
    # After `random.seed(...)` the functions of `random` draw from this generator.
    seeded: random.Random | None = None
    # Whether the code has chosen its state, unlike the one that `random.getstate` has made up.
    is_seeded = False
    made_up_state: Any = None

    @abstractmethod
    def elapsed_ns(self, caller: FrameType) -> int:
        """Return the virtual time since the start, for the code in `caller`."""

    def wall_elapsed_ns(self, caller: FrameType) -> int:
        """Like `elapsed_ns`, by the wall clock."""
        return self.elapsed_ns(caller)

    @abstractmethod
    def sleep(self, seconds: float) -> bool:
        """Advance the clock. Return False if a blocking sleep is not possible here."""

    @abstractmethod
    def below(self, outcomes: int) -> int:
        """Draw a number from `range(outcomes)`."""

    @abstractmethod
    def entropy(self, length: int) -> bytes:
        """Return `length` bytes in place of the operating system's random source."""

    @abstractmethod
    def default_seed(self) -> int | bytes:
        """Return the seed of a `random.Random()` that was given none."""

    @abstractmethod
    def pid(self) -> int:
        """Return the process id."""

    def serial(self) -> int | None:
        """Return a number that grows with each call of `entropy`, or None if none is kept."""
        return None

    def in_seconds(self, time_ns: int, is_wall: bool) -> float:
        """Convert `time_ns`, a wall clock reading if `is_wall` and else monotonic, to seconds."""
        return time_ns / _NS_PER_S

    def seed(self, *given: Any, **named: Any) -> None:
        """Emulate `random.seed`."""
        self.seeded = random.Random(0)
        self.seeded.seed(*given, **named)
        self.is_seeded = (given[0] if given else named.get("a")) is not None

    @cached_property
    def chosen(self) -> random.Random:
        """A `random.Random` that takes all its draws from the method `below`."""
        return _ChosenRandom(self.below)

    def emulate(
        self,
        reach: InterceptedCall,
        real: Callable[..., Any],
        caller: FrameType,
        args: Any,
        kwargs: Any,
    ) -> Any:
        """Emulate the intercepted call `reach`, or return NotImplemented if it has no emulation.

        `real` is the original function, and `caller` the frame that calls it.
        """
        if reach.name == "Random.seed":
            return real(self.default_seed())
        call = _CALLS.get(reach.name)
        return NotImplemented if call is None else call(self, caller, *args, **kwargs)


class _ChosenRandom(random.Random):
    def __init__(self, below: Callable[[int], int]) -> None:
        super().__init__(0)
        self._randbelow = below

    def random(self) -> float:
        return self._randbelow(FLOAT_OUTCOMES) / FLOAT_OUTCOMES

    def getrandbits(self, k: int) -> int:
        return self._randbelow(1 << k)


# Each takes the system, the calling frame, and the arguments of the intercepted function.
_Call = Callable[..., Any]


def _wall_ns(system: VirtualSystem, caller: FrameType) -> int:
    return system.wall_start_ns + system.wall_elapsed_ns(caller)


def _monotonic_ns(system: VirtualSystem, caller: FrameType) -> int:
    return system.monotonic_start_ns + system.elapsed_ns(caller)


def _uptime_ns(system: VirtualSystem, caller: FrameType) -> int:
    return (system.monotonic_start_ns or UPTIME_NS) + system.elapsed_ns(caller)


def _cpu_ns(system: VirtualSystem, caller: FrameType) -> int:
    """Return 0 as the CPU time, because computation takes no virtual time."""
    return 0


_CLOCK_IDS: dict[int, _Call] = {
    getattr(time, name): clock
    for name, clock in {
        "CLOCK_REALTIME": _wall_ns,
        "CLOCK_TAI": _wall_ns,
        "CLOCK_MONOTONIC_RAW": _uptime_ns,
        "CLOCK_BOOTTIME": _uptime_ns,
        "CLOCK_PROCESS_CPUTIME_ID": _cpu_ns,
        "CLOCK_THREAD_CPUTIME_ID": _cpu_ns,
    }.items()
    if hasattr(time, name)
}
_CLOCKS_NS: dict[str, _Call] = {
    "time": _wall_ns,
    "monotonic": _monotonic_ns,
    "perf_counter": _monotonic_ns,
    "process_time": _cpu_ns,
    "thread_time": _cpu_ns,
    "clock_gettime": lambda system, caller, of: _CLOCK_IDS.get(of, _monotonic_ns)(system, caller),
}


def _in_seconds(clock_ns: _Call) -> _Call:
    def read(system: VirtualSystem, caller: FrameType, *clock_id: int) -> float:
        clock = _CLOCK_IDS.get(clock_id[0], _monotonic_ns) if clock_id else clock_ns
        if clock is _cpu_ns:
            return 0.0
        return system.in_seconds(clock(system, caller), is_wall=clock is _wall_ns)

    return read


def _utc(system: VirtualSystem, caller: FrameType, no_time: None = None) -> time.struct_time:
    return time.gmtime(_wall_ns(system, caller) // _NS_PER_S)


def _calendar(system: VirtualSystem, caller: FrameType, no_time: None = None) -> time.struct_time:
    convert = time.localtime if system.has_local_zone else time.gmtime
    return convert(_wall_ns(system, caller) // _NS_PER_S)


def _utc_now(system: VirtualSystem, caller: FrameType) -> Any:
    if sys.version_info >= (3, 12):
        warnings.warn_explicit(
            # Filters match Python's text.
            "datetime.datetime.utcnow() is deprecated and scheduled for removal in a future "
            "version. Use timezone-aware objects to represent datetimes in UTC: "
            "datetime.datetime.now(datetime.UTC).",
            DeprecationWarning,
            caller.f_code.co_filename,
            caller.f_lineno,
            caller.f_globals.get("__name__"),
            caller.f_globals.setdefault("__warningregistry__", {}),
        )
    return _now(system, caller, datetime.UTC).replace(tzinfo=None)


def _now(system: VirtualSystem, caller: FrameType, tz: datetime.tzinfo | None = None) -> Any:
    zone = tz or (None if system.has_local_zone else datetime.UTC)
    moment = datetime.datetime.fromtimestamp(_wall_ns(system, caller) / _NS_PER_S, zone)
    return moment if tz else moment.replace(tzinfo=None)


def _draw(name: str) -> _Call:
    def draw(system: VirtualSystem, caller: FrameType, /, *given: Any, **named: Any) -> Any:
        return getattr(system.seeded or system.chosen, name)(*given, **named)

    return draw


def _get_state(system: VirtualSystem, caller: FrameType) -> Any:
    """Emulate `random.getstate`. The state has to decide all later draws, so they need a seed."""
    if system.seeded is None:
        system.seeded = random.Random(system.default_seed())
        system.made_up_state = system.seeded.getstate()
    return system.seeded.getstate()


def _set_state(system: VirtualSystem, caller: FrameType, state: Any) -> None:
    generator = random.Random(0)
    generator.setstate(state)
    system.seeded = generator
    system.is_seeded = state != system.made_up_state


def _entropy(system: VirtualSystem, caller: FrameType, size: int, flags: int = 0) -> bytes:
    if size < 0:
        raise ValueError("negative argument not allowed")
    return system.entropy(size)


def _sleep(system: VirtualSystem, caller: FrameType, seconds: float) -> Any:
    if not (hasattr(seconds, "__float__") or hasattr(seconds, "__index__")):
        raise TypeError(f"{type(seconds).__name__!r} object cannot be interpreted as a number")
    if math.isnan(seconds):
        raise ValueError("Invalid value NaN (not a number)")
    if seconds < 0:
        raise ValueError("sleep length must be non-negative")
    return None if system.sleep(seconds) else NotImplemented


def _uuid4(system: VirtualSystem, caller: FrameType) -> Any:
    """Emulate `uuid.uuid4`. Its caller has already imported `uuid`."""
    return sys.modules["uuid"].UUID(bytes=system.entropy(16), version=4)


def _timed_uuid(version: int) -> _Call:
    """Return the emulation of a time-based UUID of RFC 9562. Later ones have later times."""

    def made(
        system: VirtualSystem,
        caller: FrameType,
        node: int | None = None,
        clock_seq: int | None = None,
    ) -> Any:
        if (serial := system.serial()) is None:
            return NotImplemented
        now, drawn = _wall_ns(system, caller), int.from_bytes(system.entropy(8))
        ticks = now // 100 + _UUID_EPOCH_TICKS + serial
        sequence = (drawn >> 48 if clock_seq is None else clock_seq) & 0x3FFF
        low = sequence << 48 | (drawn % (1 << 48) if node is None else node)
        if version == 1:
            high = (ticks & 0xFFFFFFFF) << 32 | (ticks >> 32 & 0xFFFF) << 16 | ticks >> 48
        elif version == 6:
            high = (ticks >> 12) << 16 | ticks & 0xFFF
        else:
            high, low = (now // 1_000_000) << 16, serial << 32 | drawn & 0xFFFFFFFF
        return sys.modules["uuid"].UUID(int=(high | version << 12) << 64 | 1 << 63 | low)

    return made


_CALLS: dict[str, _Call] = {
    **{f"time.{name}_ns": clock for name, clock in _CLOCKS_NS.items()},
    **{f"time.{name}": _in_seconds(clock) for name, clock in _CLOCKS_NS.items()},
    "time.gmtime": _utc,
    "time.localtime": _calendar,
    "time.ctime": lambda *given: time.asctime(_calendar(*given)),
    "time.asctime": lambda *given: time.asctime(_calendar(*given)),
    "time.strftime": lambda system, caller, form: time.strftime(form, _calendar(system, caller)),
    "time.sleep": _sleep,
    "datetime.now": _now,
    "datetime.utcnow": _utc_now,
    **{f"random.{name}": _draw(name) for name in FUNCTIONS["random"]["chance"].split()},
    "random.seed": lambda system, caller, *given, **named: system.seed(*given, **named),
    "random.getstate": _get_state,
    "random.setstate": _set_state,
    "os.urandom": _entropy,
    "os.getrandom": _entropy,
    "uuid.uuid4": _uuid4,
    **{f"uuid.uuid{version}": _timed_uuid(version) for version in (1, 6, 7)},
    "os.getpid": lambda system, caller: system.pid(),
    "os.getloadavg": lambda system, caller: (0.0, 0.0, 0.0),  # Computation takes no time.
}
