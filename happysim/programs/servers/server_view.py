"""The read-only view that a property gets of a real server in one state."""

from __future__ import annotations

import copy
from collections.abc import Callable
from typing import Any

from happysim.content.freeze import Frozen, freeze
from happysim.programs.server_engine import ServerError
from happysim.programs.servers.data_reader import data_of
from happysim.programs.servers.server_cache import ServerCache, ServerLocal
from happysim.programs.states.local_state import LocalState
from happysim.programs.states.views.read_log import LOG, Source
from happysim.sandbox.intercept import sandboxed


class ServerView:
    """A real server in one state, as `world[name]` returns it. See `redis_server`."""

    is_up, is_done, result = True, False, None

    def __init__(self, cache: ServerCache, local: Any) -> None:
        self._cache = cache
        self._local: ServerLocal = local
        self._state = local.state or cache.initial
        self.name, self.tasks = cache.config.name, local.tasks

    def happysim_local(self) -> LocalState:
        """Return the server's state that this view shows, as schedulers see it."""
        return self._local

    def __repr__(self) -> str:
        return f"<{self.name}: {'; '.join(self.tasks)}>"

    def query(self, *arguments: Any, **options: Any) -> Any:
        """Run one command or statement in this state, and return its result. Nothing changes."""
        machine = self._cache.machine
        result = copy.deepcopy(sandboxed(None, machine.query, self._state, arguments, options))
        if (log := LOG.get()) is not None:
            text = f"query({', '.join(map(repr, arguments))})"
            log.note(Source(self.name, self._local.name, text), result)
        return result

    def happysim_data(self) -> dict[str, Frozen] | None:
        """Return the server's keys or tables by name, or None if a transaction has locked one."""
        machine = self._cache.machine

        def query(*arguments: Any) -> Any:
            return sandboxed(None, machine.query, self._state, arguments, {})

        try:
            return {name: freeze(each) for name, each in data_of(machine.kind.title, query).items()}
        except ServerError:
            return None

    def run(self, function: Callable[..., Any], *arguments: Any) -> Any:
        """Run `function` as a program against this state, and return its result.

        It may be a coroutine function, and may use any driver. Its writes are discarded.
        """
        return sandboxed(None, self._cache.config.main, self._state, function, arguments)
