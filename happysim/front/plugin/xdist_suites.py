"""Under xdist: draws a failed suite at once, and tells all workers to skip the rest of it."""

from __future__ import annotations

from contextlib import suppress
from typing import Any

import pytest

NAME = "happysim-xdist-suites"


class SuiteRelay:
    """A plugin of the controller. It has a channel to each worker."""

    def __init__(self, config: pytest.Config) -> None:
        self._config = config
        self._channels: list[Any] = []
        self._stopped: list[str] = []

    def channel_to(self, node: Any) -> Any:
        """Return a new channel on which the worker `node` gets the keys of stopped suites."""
        self._channels.append(node.gateway.newchannel())
        return self._channels[-1]

    def pytest_runtest_logreport(self, report: Any) -> None:
        """Pass on what a worker has attached to the `report` of a failure."""
        suite, diagram = getattr(report, "happysim_failed_suite", ("", ""))
        if suite in self._stopped:
            return
        if suite:
            self._stopped.append(suite)
            for channel in self._channels:
                with suppress(OSError):  # That worker has ended.
                    channel.send(suite)
        terminal = self._config.pluginmanager.get_plugin("terminalreporter")
        if diagram and terminal is not None:
            terminal.ensure_newline()
            terminal.line(f"\n{diagram}")
            terminal.flush()


def relay_of(config: pytest.Config) -> SuiteRelay:
    """Return the relay of the controller, and register it on first use."""
    if not config.pluginmanager.has_plugin(NAME):
        config.pluginmanager.register(SuiteRelay(config), NAME)
    relay: SuiteRelay = config.pluginmanager.getplugin(NAME)
    return relay
