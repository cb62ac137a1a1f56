"""What an adopted object finds outside during a call: a clock of its own, and chance."""

from __future__ import annotations

import datetime
import random  # noqa: TID251 - an object that uses it is answered here
import sys
from collections.abc import Callable, Iterable
from functools import cached_property
from types import FrameType
from typing import Any, NamedTuple

from happysim.content.describe import digest
from happysim.model.host import Host
from happysim.model.latency import NS_PER_S
from happysim.sandbox.intercept import Reach, Surroundings, here
from happysim.sandbox.refusal import is_free

# What every clock shows at first: 2024-01-01, 00:00 UTC.
_BEGAN_NS = 1_704_067_200 * NS_PER_S
_CLOCKS = {"time.time", "time.monotonic", "time.perf_counter", "time.clock_gettime"}
# Of a draw with no more outcomes each is tried.
OUTCOMES_MAX = 64
CLOCK_ASSUMED = "the clocks of adopted objects moved only where a handler advanced them"
CHANCE_ASSUMED = "of some draws of adopted objects one outcome was tried, not all"


class Outside(NamedTuple):
    """What an object's surroundings remember: its clock, and how many fixed draws it has had."""

    now_ns: int = 0
    draws: int = 0


class AdoptedSurroundings(Surroundings):
    """Answers clocks and chance for one call; all else is left to the handler's surroundings.

    `drawn` are the outcomes of its draws. Where a call is repeated, they are given as `repeated`.
    `seed` tells apart objects that draw before they belong to a node.
    """

    def __init__(
        self, outside: Outside, seed: object = "", repeated: Iterable[int] | None = None
    ) -> None:
        self.now_ns, self.draws = outside
        self.drawn: list[int] = []
        self._seed, self._outer = seed, here.surroundings
        self._repeated = None if repeated is None else iter(repeated)
        self._caller: FrameType | None = sys._getframe(2)

    @cached_property
    def _host(self) -> Host | None:
        """That of the handler which calls, found by its frame: no other step pays for it."""
        frame = self._caller
        while frame is not None:
            code = frame.f_code
            for name in code.co_varnames[: code.co_argcount]:
                value = frame.f_locals.get(name)
                if isinstance(value, Host) and not value._closed:
                    return value
            frame = frame.f_back
        return None

    def permit(self, reach: Reach) -> None:
        if self._outer is not None:
            self._outer.permit(reach)

    def answer(self, reach: Reach, real: Callable[..., Any], *args: Any, **kwargs: Any) -> Any:
        # Two frames up, behind the gate, is who calls.
        if is_free(sys._getframe(2)):
            return real(*args, **kwargs)
        found = NotImplemented
        if reach.kind == "time":
            found = self._time(reach.name, *args, **kwargs)
        elif reach.kind == "chance" and not (self._host is not None and self._host._is_real):
            found = self._chance(reach.name, real, args, kwargs)
        return super().answer(reach, real, *args, **kwargs) if found is NotImplemented else found

    def _time(self, name: str, *args: Any, **kwargs: Any) -> Any:
        self._assume(CLOCK_ASSUMED)
        now_ns = _BEGAN_NS + self.now_ns
        if name.removesuffix("_ns") in _CLOCKS:
            return now_ns if name.endswith("_ns") else now_ns / NS_PER_S
        if name == "time.sleep":
            self.now_ns += round(args[0] * NS_PER_S)
            return None
        if name.startswith("datetime."):
            zone = kwargs.get("tz", args[0] if args else None)
            moment = datetime.datetime.fromtimestamp(now_ns / NS_PER_S, zone or datetime.UTC)
            return moment if zone else moment.replace(tzinfo=None)
        return NotImplemented

    def _chance(self, name: str, real: Callable[..., Any], args: Any, kwargs: Any) -> Any:
        module, _, function = name.partition(".")
        if module == "random" and function not in ("seed", "setstate"):
            return getattr(_Chance(self._below), function)(*args, **kwargs)
        if name == "Random.seed":
            return real(self._below(1 << 64))
        if name in ("os.urandom", "os.getrandom"):
            return _Chance(self._below).randbytes(args[0])
        # It asks `os.urandom`.
        return real() if name == "uuid.uuid4" else NotImplemented

    def _below(self, outcomes: int) -> int:
        if self._repeated is not None:
            return next(self._repeated, 0)
        host = self._host
        if host is not None and outcomes <= OUTCOMES_MAX:
            found = host.choose(range(outcomes))
        else:
            self._assume(CHANCE_ASSUMED)
            self.draws += 1
            seed = int(digest(f"{host.name if host else ''} {self._seed} {self.draws}"), 16)
            found = random.Random(seed).getrandbits(outcomes.bit_length() + 32) % outcomes
        self.drawn.append(found)
        return found

    def _assume(self, text: str) -> None:
        if self._host is not None:
            self._host._site.assumed.add(text)


class _Chance(random.Random):
    """Draws as `random` does, where `below` picks one of so many outcomes."""

    def __init__(self, below: Callable[[int], int]) -> None:
        super().__init__(0)
        self._randbelow = below

    def random(self) -> float:
        return self._randbelow(1 << 53) / (1 << 53)

    def getrandbits(self, k: int) -> int:
        return self._randbelow(1 << k)
