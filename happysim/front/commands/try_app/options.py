"""The options of `happysim try`. The command is imported late, because it needs asyncio."""

from __future__ import annotations

import importlib
from typing import Any


def add_try(commands: Any) -> None:
    """Add the command to those of a parser."""
    parser = commands.add_parser(
        "try", help="look for races in an ASGI app, such as one of FastAPI"
    )
    add = parser.add_argument
    several: dict[str, Any] = {"action": "append", "default": [], "metavar": "TEXT"}
    add("app", metavar="MODULE:APP", help="as for a server: shop:app")
    add("--request", help="'POST /buy/pear [JSON]', instead of one for each route", **several)
    add("--before", help="a request that each trial begins with", **several)
    add("--header", help="'Name: value', of all requests", **several)
    add("--folder", metavar="PATH", help="the folder, or the file, that the app writes to")
    add(
        "--slow",
        type=float,
        default=0.1,
        metavar="SECONDS",
        help="sleeps take up to so much longer (0.1)",
    )
    add("--overlaps", type=int, default=1, metavar="N", help="as of program(); 0 is faster (1)")
    add(
        "--preemptions",
        type=int,
        default=0,
        metavar="N",
        help="thread switches between two lines (0)",
    )
    add("--seconds", type=float, default=60, help="of all trials together (60)")
    parser.set_defaults(
        run=lambda *given: importlib.import_module("happysim.front.commands.try_app.command").run(
            *given
        )
    )
