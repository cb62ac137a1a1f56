"""Declares the plugin's command-line options and its settings, and reads the settings' values.

Every run of pytest loads this module, so it imports only what takes no time.
"""

from __future__ import annotations

import ast
from contextlib import suppress
from typing import Any

import pytest

from happysim._lazy import imported
from happysim.front.discovery.source_files import TRACE_FOLDER

# The search options of `happysim check`. Each is also a setting, such as `happysim_seconds`.
SETTINGS = (
    "budget",
    "by",
    "seed",
    "runs",
    "steps",
    "depth",
    "until",
    "calm",
    "workers",
    "executor",
    "memory",
    "reduce",
    "disk",
    "max_depth",
    "max_worlds",
    "seconds",
    "memory_mib",
)


def add_options(parser: pytest.Parser) -> None:
    """Add the plugin's options and settings."""
    group = parser.getgroup("happysim")
    group.addoption(
        "--happysim-strict",
        action="store_true",
        help="ask for a proof: go on beyond the default budget, whose sample then fails; fail an "
        "every_order test if it was only sampled or is unsupported, and --every-order if it has "
        "checked no test",
    )
    group.addoption(
        "--every-order",
        action="store_true",
        help="check every async test for race conditions and deadlocks, over all its schedules",
    )
    group.addoption(
        "--every-order-option",
        action="append",
        default=[],
        metavar="NAME=VALUE",
        help="set an option of the every_order mark for unmarked tests, such as max_worlds=5000, "
        "or redis=True for a private Redis server",
    )
    parser.addini(
        "every_order_options",
        "values of --every-order-option, one per line",
        type="linelist",
        default=[],
    )
    group.addoption(
        "--happysim-save",
        type=_trace_folder,
        default=TRACE_FOLDER,
        metavar="FOLDER",
        help=f"save traces of counterexamples in this folder (default: {TRACE_FOLDER})",
    )
    group.addoption(
        "--happysim-update",
        action="store_true",
        help="update the collected traces, as `happysim shrink --update` does: accept each pass "
        "that has a doubt, and record each expected violation again that has diverged",
    )
    group.addoption(
        "--happysim-budget",
        metavar="SECONDS",
        help="give each search without limits of its own about this much CPU time, after which it "
        "passes as sampled; timed models and clusters of programs get twice as much, a search "
        "that is about to end up to six times as much, and none lifts the budget (default: 20, or "
        "a fifth of that without the Rust kernel)",
    )
    group.addoption(
        "--happysim-seed",
        type=int,
        metavar="N",
        help="use this seed for the random runs of every suite and scenario, as in a nightly job",
    )
    group.addoption(
        "--happysim-for",
        type=lambda text: imported("happysim.front.long_checks").duration(text),
        metavar="DURATION",
        help="after the ordinary check of the properties, give those that are only sampled fresh "
        "seeds on all cores until DURATION has passed, such as 90s, 30m or 8h",
    )
    group.addoption(
        "--happysim-job",
        type=lambda text: imported("happysim.front.options").count(text),
        metavar="N",
        help="repeat only job N of such a check, with its --happysim-seed",
    )
    group.addoption(
        "--happysim-full",
        action="store_true",
        help="draw the counterexample of every failing property, with all its steps, and skip no "
        "scenario of a failed suite",
    )
    group.addoption(
        "--happysim-witnesses",
        action="store_true",
        help="show the witness of each `reachable` property that holds, and save it as a trace",
    )
    for name in SETTINGS:
        option = f"--{name.replace('_', '-')}"
        parser.addini(
            f"happysim_{name}",
            f"like `happysim check {option}`; a scenario's own policy and budgets take precedence",
            default=None,
        )
    parser.addini(
        "happysim_cache",
        "whether a search that has passed is skipped until its code changes (default: the "
        "variable HAPPYSIM_CACHE, or true)",
        default=None,
    )
    parser.addini(
        "happysim_ci",
        "settings that apply in CI, one per line, such as: seconds = 600",
        type="linelist",
        default=[],
    )


def setting_of(config: pytest.Config, name: str) -> Any:
    """Return the setting `name`: a text, a list of lines, None, or any value of native TOML."""
    # From pytest 9 on, `getini` rejects a TOML value of any type but the declared one.
    found: Any = getattr(config, "_inicfg", {}).get(name)
    return found.value if getattr(found, "mode", "") == "toml" else config.getini(name)


def lines_of(config: pytest.Config, name: str) -> list[str]:
    """Return the setting `name` as lines `NAME=VALUE`. It may be a text, a list or a table."""
    value = setting_of(config, name)
    if isinstance(value, list) and len(value) == 1 and str(value[0]).startswith("{"):
        # `[tool.pytest.ini_options]` has turned a table into text.
        with suppress(SyntaxError, ValueError):
            value = ast.literal_eval(str(value[0]))
    if isinstance(value, dict):
        return [f"{key}={each!r}" for key, each in value.items()]
    lines = value if isinstance(value, list) else str(value).splitlines()
    return [str(each).strip() for each in lines if str(each).strip()]


def _trace_folder(text: str) -> str:
    # argparse passes the default too, and a session without properties must not load the engine.
    if text != TRACE_FOLDER:
        imported("happysim.front.options").trace_folder(text)
    return text
