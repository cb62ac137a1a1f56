"""Reads search settings from pytest's configuration, such as `happysim_seconds = 60`."""

from __future__ import annotations

import argparse
import os
import re
from collections.abc import Mapping
from typing import Any, NoReturn

import pytest

from happysim.errors import HappysimError
from happysim.front.options import UsageError
from happysim.front.plugin.ci import ci_variable
from happysim.front.plugin.coverage_tools import has_coverage_by_test
from happysim.front.plugin.options import SETTINGS, lines_of, setting_of
from happysim.front.policy_options import PolicyOptions, add_budget, add_search, limits_of

# The values of a setting that is a flag on the command line.
_OFF, _ON = ("", "0", "false", "no", "off"), ("1", "true", "yes", "on", "y", "t")
_TEXTS = ("by", "executor", "memory", "disk")


class _Parser(argparse.ArgumentParser):
    """A parser that raises `UsageError` instead of exiting."""

    def error(self, message: str) -> NoReturn:
        raise UsageError(message)


def search_settings(config: pytest.Config) -> tuple[PolicyOptions, dict[str, Any]]:
    """Return the options for search strategies and the limits of a search from pytest's `config`.

    Raises `pytest.UsageError` for an invalid setting.
    """
    given = {name: setting_of(config, f"happysim_{name}") for name in SETTINGS}
    if ci_variable():
        given.update(map(_name_and_value, lines_of(config, "happysim_ci")))
    for name in ("seed", "budget"):
        if (value := config.getoption(f"happysim_{name}")) is not None:
            given[name] = value
    if has_coverage_by_test(config):
        given["workers"] = 1
        given["executor"] = None
    parser = _Parser(add_help=False)
    add_budget(parser.add_argument)
    add_search(parser)
    options, where = parser.parse_args([]), ""
    options.duration, options.job = config.option.happysim_for, config.option.happysim_job
    try:
        for name, value in given.items():
            where = f"happysim_{name} = {value!r}: "
            if value is not None:
                parser.parse_args(_arguments(name, value), options)
        where = ""
        return PolicyOptions.of(options), limits_of(options)
    except HappysimError as error:
        raise pytest.UsageError(f"happysim settings: {where}{error}") from error


def wants_cache(config: pytest.Config) -> bool:
    """Return whether the user allows cached passes. Raises `pytest.UsageError` for a bad value."""
    name = "happysim_cache"
    value = setting_of(config, name)
    if value is None:
        name = "HAPPYSIM_CACHE"
        value = os.environ.get(name) or True
    if str(value).lower() not in _OFF + _ON:
        raise pytest.UsageError(f"happysim settings: {name} = {value!r}: write true or false")
    return str(value).lower() in _ON


def unused_limits(limits: dict[str, Any], used: Mapping[str, Any]) -> list[str]:
    """Return the names of those `limits` in whose place a test has `used` its own."""
    return [name for name, value in limits.items() if value not in (None, used.get(name))]


def _arguments(name: str, value: object) -> list[str]:
    """Return the command-line arguments for the setting `name`."""
    option, text = f"--{name.replace('_', '-')}", str(value)
    if name == "reduce":
        if text.lower() not in _OFF + _ON:
            raise UsageError("write true or false")
        return [option] if text.lower() in _ON else []
    if name not in _TEXTS:
        text = re.sub(r"(?<=\d)_(?=\d)", "", text)
    elif not isinstance(value, str):
        raise UsageError("write a string")
    return [f"{option}={text}"]


def _name_and_value(line: str) -> tuple[str, str]:
    name, equals, value = line.partition("=")
    name = name.strip().removeprefix("happysim_")
    if not equals or name not in SETTINGS:
        raise pytest.UsageError(
            f"happysim_ci: {line!r}: write NAME = VALUE, with one of {', '.join(SETTINGS)}"
        )
    quoted = re.fullmatch(r"""(["'])(.*)\1""", value.strip())
    return name, quoted[2] if quoted else value.strip()
