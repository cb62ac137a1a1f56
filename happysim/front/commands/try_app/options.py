"""The options of `happysim try`. The command is imported late, because it needs asyncio."""

from __future__ import annotations

import argparse
import importlib
from pathlib import Path
from typing import Any

from happysim.front.discovery.source_files import TRACE_FOLDER
from happysim.front.options import EXIT_CODES, trace_folder
from happysim.front.reporting.json_output import add_json


def add_arguments(parser: argparse.ArgumentParser) -> None:
    """Define the command `try`."""
    parser.description = (
        "Find race conditions in an unmodified ASGI app, without writing a property. "
        "Concurrent requests must get the responses of some sequential order, and a request that "
        "is cancelled or hit by a crash must take effect completely or not at all."
    )
    parser.epilog = EXIT_CODES
    add = parser.add_argument
    several: dict[str, Any] = {"action": "append", "default": [], "metavar": "TEXT"}
    add("app", metavar="MODULE:APP", help="the app, written as for uvicorn: shop:app")
    add(
        "--request",
        help="test this request, such as 'POST /buy/pear [JSON]', instead of a generated one for "
        "each route; may be repeated",
        **several,
    )
    add("-v", "--verbose", action="store_true", help="give every note in full")
    add("--before", help="send this request at the start of each trial; may be repeated", **several)
    add("--header", help="add 'Name: value' to every request; may be repeated", **several)
    add(
        "--folder",
        metavar="PATH",
        help="the folder or file that the app writes to; needed to check what survives a crash",
    )
    for word, title, variable in (
        ("postgres", "PostgreSQL", "DATABASE"),
        ("redis", "Redis", "REDIS"),
    ):
        add(
            f"--{word}",
            action="store_true",
            help=f"run the app with a private {title} server, which its driver reaches whatever "
            f"its URL says; {variable}_URL is set before the app is imported",
        )
    add(
        "--setup",
        metavar="SQL|MODULE:FUNCTION",
        help="create the app's tables and first rows: SQL, a file or folder of SQL, or a function "
        "such as a migration. It runs on the private server, or on a copy of the app's SQLite file",
    )
    add(
        "--slow",
        type=float,
        default=0.1,
        metavar="SECONDS",
        help="let each sleep take up to SECONDS longer than requested (default: %(default)s)",
    )
    add(
        "--overlaps",
        type=int,
        default=1,
        metavar="N",
        help="how many more events may reach the app while its event loop is still busy with one; "
        "0 is faster, but finds fewer races (default: %(default)s)",
    )
    add(
        "--preemptions",
        type=int,
        metavar="N",
        help="how often a thread may be preempted between two lines (default: 0, and then 1)",
    )
    add(
        "--allow",
        action="append",
        default=[],
        metavar="WORD",
        help="accept one doubt, such as raises:ConnectionResetError; may be repeated",
    )
    add(
        "--seconds",
        type=float,
        default=60,
        metavar="S",
        help="wall-clock time limit for all trials together (default: %(default)s)",
    )
    add(
        "--save",
        type=trace_folder,
        default=Path(TRACE_FOLDER),
        metavar="FOLDER",
        help="save the traces of failures in FOLDER (default: %(default)s)",
    )
    add("--replay", type=Path, metavar="TRACE", help="make only the trial of this saved failure")
    add_json(parser)
    parser.set_defaults(
        run=lambda *given: importlib.import_module("happysim.front.commands.try_app.command").run(
            *given
        )
    )
