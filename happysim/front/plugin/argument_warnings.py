"""Shows the warnings on a trace's arguments under pytest, which would capture them."""

from __future__ import annotations

import warnings
from contextlib import AbstractContextManager
from functools import partial

import pytest

from happysim.front.plugin.terminal import has_terminal, reporter_of
from happysim.trace.file.declared_arguments import WARNING_PREFIX, argument_warnings

_SHOWN = pytest.StashKey[set[str]]()


class TraceArgumentWarning(UserWarning):
    """A trace calls a scenario with a text that no property of its module declares."""


def showing_argument_warnings(config: pytest.Config) -> AbstractContextManager[None]:
    """Return a context in which each such warning goes to `show_argument_warning`."""
    return argument_warnings(partial(show_argument_warning, config))


def show_argument_warning(config: pytest.Config, text: str) -> None:
    """Print the warning `text` once in a session. A worker of xdist adds it to the summary."""
    shown = config.stash.setdefault(_SHOWN, set())
    if text in shown:
        return
    shown.add(text)
    if has_terminal(config):
        reporter_of(config).write([f"{WARNING_PREFIX}{text}"])
        return
    with warnings.catch_warnings():
        # A filter must neither hide it, nor fail the trace.
        warnings.simplefilter("always", TraceArgumentWarning)
        warnings.warn(text, TraceArgumentWarning, stacklevel=1)
