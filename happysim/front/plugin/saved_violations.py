"""The violations that saved traces still show, so that their properties need no search."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Sequence
from dataclasses import replace
from pathlib import Path

import pytest

from happysim.errors import HappysimError
from happysim.front.plugin.cache.entries import Entries
from happysim.front.plugin.cache.replays import replay_with_cache
from happysim.front.reporting.replay_text import verdict_of
from happysim.front.saved_runs import SavedRuns
from happysim.sandbox.watchdog import Watchdog, interruptible
from happysim.spec.property import Property, Sort, no_handler_raises
from happysim.spec.scenario import Scenario
from happysim.spec.verdict import Broken
from happysim.trace.bug_search import Effort
from happysim.trace.file.apply_renames import renamed
from happysim.trace.file.format import Trace
from happysim.trace.file.record import home_of, own_arguments
from happysim.trace.file.storage import newest_first, read, saved
from happysim.trace.shared_search import SharedSearch

# The wall-clock seconds for the traces of one scenario. They only save time, because the search
# that follows has its own budget. With slow handlers, the search near a fixed trace takes minutes.
_SECONDS_MAX = 15.0
_SAVED_RUNS = pytest.StashKey[SavedRuns]()


def saved_runs_of(session: pytest.Session) -> SavedRuns:
    """Return the traces in the project's usual folders, and those that `session` has collected."""
    if _SAVED_RUNS not in session.stash:
        config = session.config
        collected = (item.path for item in session.items if item.path.suffix == ".trace")
        folder = Path(config.getoption("happysim_save"))
        session.stash[_SAVED_RUNS] = SavedRuns(config.rootpath, folder, collected)
    return session.stash[_SAVED_RUNS]


class SavedViolations:
    """Replays the traces in `folder`, below the `root` of a project, for given properties.

    If `tests` are given, only the traces that name one of them count. `entries` is the cache, if
    that is on.
    """

    def __init__(
        self, root: Path, folder: str, tests: Collection[str] = (), entries: Entries | None = None
    ) -> None:
        self.root, self.folder, self.tests = root, root / folder, tests
        self._entries = entries
        self._scenarios: dict[Path, str] = {}

    def still_violated(
        self, scenario: Scenario, properties: Sequence[Property], on_timeout: Callable[[str], None]
    ) -> dict[Property, Broken]:
        """Return the `properties` that a saved trace still violates. They need no search.

        If the traces take too long, `on_timeout` gets a line for the user.
        """
        # Finding the names of their traces would scan all loaded modules for each property.
        if scenario.name not in map(self._scenario_of, self.folder.rglob("*.trace")):
            return {}
        found: dict[Property, Broken] = {}
        watchdog = Watchdog(_SECONDS_MAX, None)
        try:
            with watchdog, interruptible():
                found.update(self._violations(scenario, properties))
        except KeyboardInterrupt:
            if watchdog.ended is None:
                raise
            on_timeout(
                f"stopped trying its saved traces after {_SECONDS_MAX:g} s, so the search may miss "
                f"a bug that they still show; run `happysim replay {self.folder}` to try them all"
            )
        return found

    def _violations(
        self, scenario: Scenario, properties: Sequence[Property]
    ) -> Iterator[tuple[Property, Broken]]:
        raised = self._saved_violation(no_handler_raises(scenario))
        for prop in properties:
            if not prop.must_break and prop.sort is not Sort.REACHABLE:
                verdict = self._saved_violation(prop)
                verdict = raised if verdict is None else verdict
                if verdict is not None:
                    yield prop, verdict

    def _scenario_of(self, path: Path) -> str:
        """Return the name of the scenario of the trace at `path`, or "" if it is unreadable."""
        if path not in self._scenarios:
            try:
                self._scenarios[path] = renamed(read(path), self.root).scenario
            except HappysimError:
                self._scenarios[path] = ""
        return self._scenarios[path]

    def _saved_violation(self, prop: Property) -> Broken | None:
        """Return the newest saved counterexample that still violates `prop`, or None."""
        home, root = home_of(prop), self.root
        paths = saved(home, self.folder)
        shared = SharedSearch(root, paths)
        for path in newest_first(paths):
            try:
                trace = read(path)
                if self.tests and trace.test not in self.tests:
                    continue
                if (current := renamed(trace, root)).prop != home or not _is_of(current, prop):
                    continue
                # The fixtures of the running test are those of `prop`.
                bound = replace(trace, bound=prop)
                replayed, _ = replay_with_cache(self._entries, bound, root, Effort.NEARBY, shared)
            except HappysimError:
                continue  # The trace is stale, and the search that follows does not need it.
            # In a list, the trace may be of the item that had the place of `prop`.
            is_own = replayed.prop.function is prop.function or replayed.prop.sort is Sort.NO_RAISE
            if replayed.broken and (is_own or replayed.prop.name == home.partition(":")[2]):
                verdict = verdict_of(replayed)
                assert isinstance(verdict, Broken)
                return verdict
        return None


def _is_of(trace: Trace, prop: Property) -> bool:
    """Return True if `trace` is of the scenario of `prop`. A simulation may add drawn arguments."""
    if trace.raises_caught_assertions:
        return False  # It belongs to a warning.
    wanted, given = own_arguments(prop.scenario), trace.arguments
    if len(wanted) < len(prop.scenario.arguments) and not trace.test:
        return False  # It would be replayed without the arguments that the test supplies.
    return trace.scenario == prop.scenario.name and (
        all(each in given for each in wanted) if trace.loose else wanted == given
    )
