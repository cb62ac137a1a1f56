"""The last run of a marked test that has passed, which leaves its effects as plain pytest does.

It takes the likeliest schedule: short delays, and simultaneous events in the order of their start.
If its effects cannot be kept, it shows whether a real run is likely to be harmless.
"""

from __future__ import annotations

import asyncio
import math
import random  # noqa: TID251 - a fixture or an earlier test may have seeded it
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import replace
from typing import Any
from zlib import crc32

import pytest

from happysim.content.overriding import overriding
from happysim.front.plugin.every_order.fixture_changes import FixtureWatch, SearchedValues
from happysim.front.plugin.every_order.ignored_errors import warn_of_unclosed_loop
from happysim.front.plugin.every_order.inside_runs import LINGERS, WATCHED
from happysim.front.plugin.every_order.kept_effects import Effects
from happysim.front.plugin.every_order.lost_effects import LeftBehind
from happysim.programs.config import RealClocks
from happysim.programs.errors import StartAgain
from happysim.programs.schedulers.runs.random_run import RandomRun
from happysim.programs.shims.files.disk_image import first_disk
from happysim.programs.states.instance import TURNS_MAX, Instance
from happysim.programs.states.isolation import Isolation
from happysim.sandbox.watchdog import Watchdog, interruptible

# Of a packet or a job. Without any, a loop of requests would keep every timer from firing.
_DELAY_US = 100
# A test that takes longer was written for virtual time, and gets no real run.
_REAL_SECONDS_MAX = 10
# It changes each part of a time, from the day to the fraction of a second.
_SHIFT_NS = 90_061_123_456_789


class _LikeliestRun(RandomRun):
    """A run of `instance` whose random values, such as UUIDs, differ for each `seed`."""

    def __init__(self, instance: Instance, seed: int) -> None:
        super().__init__([instance], seed)
        self._seed = seed

    def _when(self, least: int, most: int) -> tuple[int, float]:
        return self.now + min(most, least + _DELAY_US), 0

    def boots(self) -> int:
        return self._seed

    def finish(self, until_us: float) -> None:
        """Run to the end, and swap the run's globals out."""
        try:
            self.to_the_end(until_us)
        finally:
            self._enter(None)


class LastRun:
    """The last run of the test `item`, whose globals are in `isolation`. It reports to `left`.

    Each method raises `OutOfBudget` after `seconds`.
    """

    def __init__(
        self, item: pytest.Function, isolation: Isolation, left: LeftBehind, seconds: float | None
    ) -> None:
        self._item = item
        self._isolation = isolation
        self._left = left
        self._seconds = seconds

    def check(self) -> None:
        """Raise the test's exception, which a sample may have missed. Keep nothing."""
        with self._ended(self._observe):
            pass

    def keep(self) -> None:
        """Like `check`, but keep the effects if possible."""
        factory = getattr(self._item.config, "_tmp_path_factory", None)
        folder = self._isolation.config.folder
        files = folder and first_disk(folder)
        with self._ended(self._observe) as effects:
            leaks_loop = effects.leaks_loop
            sets_loop = effects.sets_loop
            # A real process may write there, and the run's copy would undo that.
            is_folder_same = not folder or first_disk(folder) == files
            if is_folder_same and not self._left.loses_locals:
                if effects.may_be_far_ahead:
                    self._compare_with_later_run(effects)
                self._left.is_kept = effects.keep(factory and factory._basetemp)
        if sets_loop:  # Later tests may rely on that.
            asyncio.set_event_loop(asyncio.new_event_loop())
        if leaks_loop:
            warn_of_unclosed_loop(self._item.config)

    def _compare_with_later_run(self, effects: Effects) -> None:
        """Find out whether `effects` hold a time, by a run whose clocks start later."""
        config = self._isolation.config
        assert config.real_clocks is not None
        shift_ns = _SHIFT_NS + 1000 * effects.elapsed_us
        clocks = RealClocks(*(start_ns + shift_ns for start_ns in config.real_clocks))
        left = LeftBehind(self._item, ())  # That run must not count for the test.
        later = LastRun(self._item, self._isolation, left, self._seconds)
        shifted = replace(config, real_clocks=clocks, on_end=left.add)
        with (
            suppress(Exception, pytest.fail.Exception),
            overriding(self._isolation, "config", shifted),
            later._ended(later._observe) as others,
        ):
            effects.compare_with_later(others)

    def rehearse(self) -> None:
        """Only find out whether a real run is harmless. The test may fail."""
        with suppress(Exception), self._ended(self._observe, 1e6 * _REAL_SECONDS_MAX):
            pass

    def linger(self) -> None:
        """Find the changes that the test's threads make soon after its end."""

        def prolong(instance: Instance) -> None:
            self._observe(instance)
            LINGERS.run = instance
            LINGERS.seconds = _REAL_SECONDS_MAX

        left = self._left
        try:
            # Its own wait is not a timer of the test.
            with (
                suppress(Exception, pytest.fail.Exception),
                overriding(left, "uses_time", left.uses_time),
                self._ended(prolong, 2e6 * _REAL_SECONDS_MAX),
            ):
                pass
        finally:
            LINGERS.run = None

    def compare_fixtures(self) -> None:
        """Find the wider fixtures that the test leaves as they were. Call it inside `watching`."""
        folder: Any = self._item.funcargs.get("tmp_path")

        def watch(instance: Instance) -> None:
            WATCHED.watch = FixtureWatch(WATCHED.values, folder)
            WATCHED.run = instance

        try:
            # A fixture may have no hash, and the pauses may fail the test.
            with suppress(Exception), self._ended(watch):
                # Later tests can see what a setup has changed, even without that fixture.
                if self._left.obstacle or not WATCHED.watch.has_changed_globals:
                    self._left.unchanged = WATCHED.watch.unchanged()
        finally:
            WATCHED.watch = WATCHED.run = None

    def _observe(self, instance: Instance) -> None:
        """Let `instance` draw the numbers that plain pytest would."""
        instance.sandbox.seeded = random.Random(0)
        instance.sandbox.seeded.setstate(random.getstate())
        instance.sandbox.is_seeded = True

    @contextmanager
    def _ended(
        self, prepare: Callable[[Instance], None], until_us: float = math.inf
    ) -> Iterator[Effects]:
        # The values that one test keeps must differ from those that the next one draws.
        seed = 1 + crc32(self._item.nodeid.encode())
        while True:
            instance = Instance(self._isolation, TURNS_MAX)
            prepare(instance)
            run = _LikeliestRun(instance, seed)
            try:
                with Watchdog(self._seconds, None), interruptible():
                    run.finish(until_us)
            except StartAgain:
                continue
            except BaseException as error:
                self._add_time(instance, run.now)
                error.add_note("in the test's last run, which has short delays and saves no trace")
                raise
            else:
                self._add_time(instance, run.now)
                yield Effects(instance, run.now)
                return
            finally:
                run.close()

    def _add_time(self, instance: Instance, elapsed_us: int) -> None:
        if instance is WATCHED.run or instance is LINGERS.run:
            return
        self._left.has_last_run = True
        has_ended = instance.main is not None and instance.is_done
        self._left.elapsed_us += elapsed_us if has_ended else math.inf
        if self._left.elapsed_us > 1e6 * _REAL_SECONDS_MAX:
            self._left.obstacle = f"it would take over {_REAL_SECONDS_MAX} s"


@contextmanager
def watching(names: list[str], isolation: Callable[[], Isolation]) -> Iterator[None]:
    """Let the runs in the block hash the fixtures `names`, for `LastRun.compare_fixtures`."""
    values = SearchedValues(names, isolation)
    with overriding(WATCHED, "names", names), overriding(WATCHED, "values", values):
        yield
