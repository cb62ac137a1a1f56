"""Reads search settings from pytest's configuration, such as `happysim_seconds = 60`."""

from __future__ import annotations

import argparse
import os
from typing import Any, NoReturn

import pytest

from happysim.errors import HappysimError
from happysim.front.options import UsageError
from happysim.front.policy_options import PolicyOptions, add_search, budgets_of
from happysim.front.pytest_plugin import SETTINGS

# The values that turn off a setting which is a flag on the command line. Any other turns it on.
_OFF = ("", "0", "false", "no", "off")


class _Parser(argparse.ArgumentParser):
    """A parser that raises `UsageError` instead of exiting."""

    def error(self, message: str) -> NoReturn:
        raise UsageError(message)


def search_settings(config: pytest.Config) -> tuple[PolicyOptions, dict[str, Any]]:
    """Return the options for search strategies and the limits of a search from pytest's `config`.

    Raises `pytest.UsageError` for an invalid setting.
    """
    given = {name: config.getini(f"happysim_{name}") for name in SETTINGS}
    if os.environ.get("CI"):
        given.update(map(_name_and_value, config.getini("happysim_ci")))
    if (seed := config.getoption("happysim_seed")) is not None:
        given["seed"] = seed
    parser = _Parser(add_help=False)
    add_search(parser)
    words = []
    for name, value in given.items():
        if value is None:
            continue
        option = f"--{name.replace('_', '-')}"
        if name != "reduce":
            words += [f"{option}={value}"]
        elif str(value).lower() not in _OFF:
            words += [option]
    try:
        options = parser.parse_args(words)
        return PolicyOptions.of(options), budgets_of(options)
    except HappysimError as error:
        raise pytest.UsageError(f"happysim settings: {error}") from error


def _name_and_value(line: str) -> tuple[str, str]:
    name, equals, value = line.partition("=")
    name = name.strip().removeprefix("happysim_")
    if not equals or name not in SETTINGS:
        raise pytest.UsageError(
            f"happysim_ci: {line!r}: write NAME = VALUE, with one of {', '.join(SETTINGS)}"
        )
    return name, value.strip()
