"""The last run of a marked test that has passed, which leaves its effects as plain pytest does.

It takes the likeliest schedule: short delays, and simultaneous events in the order of their start.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any
from zlib import crc32

import pytest

from happysim.content.overriding import overriding
from happysim.front.plugin.every_order.fixture_changes import FixtureWatch, SearchedValues
from happysim.front.plugin.every_order.ignored_errors import warn_of_unclosed_loop
from happysim.front.plugin.every_order.inside_runs import WATCHED
from happysim.front.plugin.every_order.kept_effects import Effects
from happysim.programs.errors import StartAgain
from happysim.programs.schedulers.runs.random_run import RandomRun
from happysim.programs.shims.files.disk_image import first_disk
from happysim.programs.states.instance import TURNS_MAX, Instance
from happysim.programs.states.isolation import Isolation
from happysim.sandbox.watchdog import Watchdog, interruptible

# Of a packet or a job. Without any, a loop of requests would keep every timer from firing.
_DELAY_US = 100


class _LikeliestRun(RandomRun):
    """A run of `instance` whose random values, such as UUIDs, differ for each `seed`."""

    def __init__(self, instance: Instance, seed: int) -> None:
        super().__init__([instance], seed)
        self._seed = seed

    def _when(self, least: int, most: int) -> tuple[int, float]:
        return self.now + min(most, least + _DELAY_US), 0

    def boots(self) -> int:
        return self._seed

    def finish(self) -> None:
        """Run to the end, and swap the run's globals out."""
        try:
            self.to_the_end(math.inf)
        finally:
            self._enter(None)


def run_and_keep(item: pytest.Function, isolation: Isolation, seconds: float | None) -> bool:
    """Run the test `item`, whose globals are in `isolation`. Return if its effects are kept.

    Raises the test's exception, which a sample may have missed, or `OutOfBudget` after `seconds`.
    """
    factory = getattr(item.config, "_tmp_path_factory", None)
    folder = isolation.config.folder
    files = folder and first_disk(folder)
    with _ended_run(item, isolation, seconds) as effects:
        leaks_loop = effects.leaks_loop
        # A real process may write there, and the run's copy would undo that.
        is_folder_same = not folder or first_disk(folder) == files
        is_kept = is_folder_same and effects.keep(factory and factory._basetemp)
    if leaks_loop:
        warn_of_unclosed_loop(item.config)
    return is_kept


@contextmanager
def watching(names: list[str], isolation: Callable[[], Isolation]) -> Iterator[None]:
    """Let the runs in the block hash the fixtures `names`, for `unchanged_fixtures`."""
    values = SearchedValues(names, isolation)
    with overriding(WATCHED, "names", names), overriding(WATCHED, "values", values):
        yield


def unchanged_fixtures(
    item: pytest.Function, isolation: Isolation, seconds: float | None
) -> dict[str, list[str]]:
    """Run the test `item` inside `watching`, and return `FixtureWatch.unchanged` for that run."""
    folder: Any = item.funcargs.get("tmp_path")

    def watch(instance: Instance) -> None:
        WATCHED.watch = FixtureWatch(WATCHED.values, folder)
        WATCHED.run = instance

    try:
        with _ended_run(item, isolation, seconds, watch):
            unchanged: dict[str, list[str]] = WATCHED.watch.unchanged()
            return unchanged
    except Exception:
        # A fixture cannot be hashed, or the test has failed, for which the pauses may be to blame.
        return {}
    finally:
        WATCHED.watch = WATCHED.run = None


@contextmanager
def _ended_run(
    item: pytest.Function,
    isolation: Isolation,
    seconds: float | None,
    prepare: Callable[[Instance], None] = lambda instance: None,
) -> Iterator[Effects]:
    # The values that one test keeps must differ from those that the next one draws.
    seed = 1 + crc32(item.nodeid.encode())
    while True:
        instance = Instance(isolation, TURNS_MAX)
        prepare(instance)
        run = _LikeliestRun(instance, seed)
        try:
            with Watchdog(seconds, None), interruptible():
                run.finish()
        except StartAgain:
            continue
        except Exception as error:
            error.add_note("in the test's last run, which has short delays and saves no trace")
            raise
        else:
            yield Effects(instance, run.now)
            return
        finally:
            run.close()
