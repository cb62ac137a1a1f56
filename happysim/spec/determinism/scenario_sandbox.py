"""The sandbox of a scenario function, which keeps database drivers from real servers."""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, ExitStack, contextmanager
from contextvars import ContextVar
from typing import Any

from happysim.errors import ScenarioError
from happysim.sandbox import exits
from happysim.sandbox.intercept import LISTENERS, InterceptedCall, Sandbox, sandboxed
from happysim.sandbox.panics import is_panic
from happysim.spec.determinism.first_starts import watching_starts

# The packages of the drivers that `redis_server` and `postgres_server` support.
DRIVERS = frozenset(
    {"redis", "valkey", "aioredis", "coredis", "asyncpg", "pg8000", "psycopg", "psycopg2"}
)
_MAY_SKIP: ContextVar[bool] = ContextVar("scenario_may_skip", default=True)


@contextmanager
def skips_as_errors() -> Iterator[None]:
    """Turn `pytest.skip` in a scenario into a `ScenarioError`, if there is no test to skip."""
    token = _MAY_SKIP.set(False)
    try:
        yield
    finally:
        _MAY_SKIP.reset(token)


class ScenarioSandbox(Sandbox):
    """Records the `kinds` of calls that the scenario `function` makes to the outside."""

    logs_clocks = True

    def __init__(self, function: Callable[..., Any]) -> None:
        self.kinds: set[str] = set()
        self._function, self._stack = function, ExitStack()
        self._guard: Any = None

    def run(self, arguments: dict[str, Any]) -> Any:
        """Call the function. Raises `ServerError` if a driver has tried to reach a real server."""
        self.scenario_call = self._function, arguments
        try:
            with self._stack, exits.guarding(may_skip=True):
                if sys.modules.keys() & DRIVERS:
                    self.guard_drivers()
                return sandboxed(self, lambda: self._function(**arguments))
        except BaseException as error:
            # These would end the searches of all other scenarios too.
            if isinstance(error, exits.pytest_skips()) and not _MAY_SKIP.get():
                advice = "run it with pytest, or skip its file or its properties"
                raise ScenarioError(f"the scenario skips itself ({error}); {advice}") from error
            if isinstance(error, SystemExit) or is_panic(error):
                raise ScenarioError(f"the scenario raised {error!r}") from error
            raise

    def guard_drivers(self) -> None:
        """Block database drivers from connecting to real servers until the scenario returns."""
        # It is slow to import, and most scenarios have no driver.
        from happysim.programs.servers.scenario_guard import guarding  # noqa: PLC0415

        if self._guard is None:
            self._guard = self._stack.enter_context(guarding(self._function))

    def starting_nodes(self, tables: Any) -> AbstractContextManager[object]:
        return watching_starts(self._function, tables)

    def permit(self, reach: InterceptedCall) -> None:
        self.kinds.add(reach.kind)

    def answer(
        self, reach: InterceptedCall, real: Callable[..., Any], *args: Any, **kwargs: Any
    ) -> Any:
        if reach.name == "Thread.start" and self._guard is not None:
            self._guard.adopt(real.__self__)  # type: ignore[attr-defined]
        return super().answer(reach, real, *args, **kwargs)


def _on_import(sandbox: Sandbox, args: tuple[Any, ...]) -> None:
    if type(sandbox) is ScenarioSandbox and args[0].partition(".")[0] in DRIVERS:
        sandboxed(None, sandbox.guard_drivers)


LISTENERS["import"] = _on_import
