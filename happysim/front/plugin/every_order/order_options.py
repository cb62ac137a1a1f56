"""The options of a checked test: those of its mark, or the defaults of `--every-order`."""

from __future__ import annotations

import ast
import inspect
from typing import Any

import pytest

from happysim.front.plugin.keys import MARK
from happysim.front.plugin.options import lines_of
from happysim.programs.program import program
from happysim.programs.server import ENGINES
from happysim.search.explore import explore

OF_WORLD = "faults", "allows"
OF_PROGRAM = tuple(name for name in program.__kwdefaults__ or () if name not in OF_WORLD)
_NAMES = sorted({*OF_PROGRAM, *OF_WORLD, *ENGINES, *inspect.unwrap(explore).__kwdefaults__})
# Existing tests rely on what one machine nearly always does: a packet or a job takes much less time
# than their shortest sleep, and timers with one deadline fire in the order in which they were set.
# The budget counts states, so results are reproducible; the time limit is only a backstop.
_DEFAULTS: dict[str, Any] = {"latency": (0, 0.0001), "reorder_timers": False}
_DEFAULTS |= {"max_worlds": 128, "samples": 10, "seconds": 60}


def of_mark(mark: pytest.Mark) -> dict[str, Any]:
    """Return the options of an `every_order` `mark`. Fails the test for an unknown one."""
    if wrong := [*mark.args, *(name for name in mark.kwargs if name not in _NAMES)]:
        pytest.fail(_unknown(MARK, wrong[0]), pytrace=False)
    return dict(mark.kwargs)


def of_flag(config: pytest.Config) -> dict[str, Any]:
    """Return the options for tests that `--every-order` checks. Raises `pytest.UsageError`."""
    return of_lines(
        [*lines_of(config, "every_order_options"), *config.getoption("every_order_option")]
    )


def of_lines(lines: list[str]) -> dict[str, Any]:
    """Return the default options of `--every-order`, overridden by each `NAME=VALUE` in `lines`.

    Raises `pytest.UsageError` for an unknown name or a bad value.
    """
    found = dict(_DEFAULTS)
    for line in lines:
        name, _, text = (each.strip() for each in line.partition("="))
        if name not in _NAMES:
            raise pytest.UsageError(_unknown("--every-order", name))
        try:
            found[name] = ast.literal_eval(text)
        except (SyntaxError, ValueError):
            raise pytest.UsageError(
                f"--every-order: {line!r}: write NAME=VALUE with a Python literal, such as "
                "latency=(0,0.01)"
            ) from None
    return found


def changed_lines(options: dict[str, Any]) -> tuple[str, ...]:
    """Return `NAME=VALUE` for each non-default one of `options` that affects schedules."""
    names = sorted({*OF_PROGRAM, *ENGINES}.intersection(options))
    return tuple(f"{n}={options[n]!r}" for n in names if (n, options[n]) not in _DEFAULTS.items())


def allows_line(is_marked: bool) -> str:
    """Say where a test takes a word of `allows`, for which `{}` stands."""
    if is_marked:
        return f'pass allows=["{{}}"] to {MARK}'
    return """pass --every-order-option 'allows=["{}"]'"""


def _unknown(where: str, name: object) -> str:
    return f"{where} has no option {name!r}; it takes {', '.join(f'{each}=' for each in _NAMES)}"
