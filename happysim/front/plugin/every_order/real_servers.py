"""The options `redis=` and `postgres=` of checked tests: private servers for tests and fixtures."""

from __future__ import annotations

from contextlib import ExitStack
from typing import Any

import pytest

from happysim.programs.program import Program
from happysim.programs.server import ENGINES, server_after_outside
from happysim.programs.server_engine import ServerError
from happysim.programs.servers.relay import redirected

_REDIRECTION = pytest.StashKey[ExitStack]()


def redirect(options: dict[str, Any], until: pytest.Item | pytest.Config) -> None:
    """Redirect database drivers to the private servers that `options` ask for.

    `until` is a test or pytest's configuration: the redirection ends with that test, or with the
    session.
    """
    stack = ExitStack()
    kinds = [kind for word, kind in ENGINES.items() if options.get(word)]
    try:
        stack.enter_context(redirected(kinds, options.get("real_clocks", True)))
    except ServerError as error:
        if isinstance(until, pytest.Config):
            raise pytest.UsageError(f"--every-order: {error}") from None
        pytest.fail(str(error), pytrace=False)
    if isinstance(until, pytest.Config):
        until.add_cleanup(stack.close)
    else:
        until.stash[_REDIRECTION] = stack


def end_redirection(item: pytest.Item) -> None:
    """Stop redirecting database drivers to the private servers of the test `item`."""
    item.stash.get(_REDIRECTION, ExitStack()).close()


def servers_of(options: dict[str, Any]) -> list[Program]:
    """Pop `redis` and `postgres` from `options`, and return a program for each such server.

    If the value of an option is a function, that sets the server up.
    """
    given = {kind: options.pop(word, None) for word, kind in ENGINES.items()}
    return [
        server_after_outside(kind, None if setup is True else setup)
        for kind, setup in given.items()
        if setup
    ]
