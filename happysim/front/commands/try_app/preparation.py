"""Prepares `happysim try`: checks its options, starts servers, imports the app and sets it up."""

from __future__ import annotations

import sys
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, redirect_stdout, suppress
from dataclasses import replace
from functools import partial
from io import StringIO
from pathlib import Path
from typing import Any

from happysim.front.commands.try_app import database_setup
from happysim.front.commands.try_app.checker import Checker, OutOfTime
from happysim.front.commands.try_app.example_values import Style
from happysim.front.commands.try_app.routes import Route, parse_request, routes_of
from happysim.front.commands.try_app.traces import module_of
from happysim.front.commands.try_app.trials import Trial
from happysim.front.options import UsageError
from happysim.model.waivers import accepts_a_doubt
from happysim.programs.http_clients import APP, Request
from happysim.programs.program import program
from happysim.programs.server import ENGINES, server_after_outside
from happysim.programs.servers.relay import redirected


@contextmanager
def prepared(options: Any, only: Trial | None = None) -> Iterator[tuple[Checker, list[Route]]]:
    """Set up the app that `options` name, and yield a `Checker` for it and the routes to test.

    If one test of the app is given in `only`, the routes are those of its requests.
    """
    given, before = (tuple(map(parse_request, e)) for e in (options.request, options.before))
    given = given if only is None else (*only.scene, *only.focus, *only.later)
    for header in options.header:
        if ":" not in header or not header.isprintable():
            raise UsageError(f"--header {header!r}: write 'Authorization: Bearer ann'")
    for word in options.allow:
        if not accepts_a_doubt(word):
            raise UsageError(f"--allow {word!r} accepts no doubt; see `happysim guide doubts`")
    if not options.seconds > 0:
        raise UsageError(f"--seconds {options.seconds:g} leaves no time; pass a number above 0")
    if str(Path.cwd()) not in sys.path:
        sys.path.insert(0, str(Path.cwd()))
    kinds = [kind for word, kind in ENGINES.items() if getattr(options, word)]
    with redirected(kinds, real_clock=bool(options.header)):
        setup = None if options.setup is None else database_setup.parse_setup(options.setup)
        if setup is not None and options.postgres:
            database_setup.set_up_postgres(setup)
        app = _app(options)
        routes = [Route(each.method, each.path, given=each) for each in dict.fromkeys(given)]
        if not (routes := routes or routes_of(app)):
            raise UsageError(
                f"{options.app} lists no routes; name requests: --request 'POST /buy/pear'"
            )
        checker = Checker(
            app,
            before,
            tuple(options.header),
            options.folder,
            options.slow,
            options.overlaps,
            options.preemptions,
            time.perf_counter() + options.seconds,
            tuple(map(server_after_outside, kinds)),
            has_setup=setup is not None,
            allows=tuple(options.allow),
        )
        if setup is not None and not options.postgres:
            setup = partial(_call, setup, app) if callable(setup) else setup
            with redirect_stdout(StringIO()):
                checker = _with_files(checker, setup, routes)
            if callable(setup):
                checker.servers = tuple(server_after_outside(each, setup) for each in kinds)
        yield checker, routes


def _call(setup: Callable[[], Any], app: Any) -> Any:
    """Call `setup`. `app` is unused, but as an argument it gets its globals isolated in the run.

    That is needed because a migration may use the app's connection pool from code that it loads.
    """
    return setup()


def _app(options: Any) -> Any:
    target = f"{module_of(options.app)}:{options.app.partition(':')[2] or 'app'}"
    given = {name: getattr(options, name) for name in ("slow", "overlaps", "preemptions")}
    try:
        start = program(APP, target, **given).happysim_config
    except Exception as error:
        if missing := database_setup.missing_table(error, options.setup is not None):
            raise missing from error
        raise
    if not start.is_app:
        raise UsageError(f"{target} is not an ASGI app; check a coroutine function with program()")
    return start.target


def _with_files(
    checker: Checker, setup: str | Callable[[], Any], routes: Sequence[Route]
) -> Checker:
    """Return a copy of `checker` whose app starts with the files that `setup` writes.

    `setup` is a function or SQL. For SQL, requests to `routes` reveal which SQLite file to set up.
    """
    if callable(setup):
        return replace(checker, files=(*database_setup.after_function(setup, checker.servers),))
    requests = (each.request(Style(), 0, lambda *_: None) for each in routes)
    return replace(checker, files=(database_setup.after_sql(setup, _database(checker, requests)),))


def _database(checker: Checker, requests: Iterator[Request]) -> str:
    """Return the SQLite file of the app, which is the first that one of `requests` opens."""
    found: list[str] = []
    with suppress(OutOfTime):
        found = next(filter(None, map(checker.databases, requests)), [])
    if not found:
        raise UsageError(
            "--setup has SQL, but no request made the app open a SQLite file; for PostgreSQL add "
            "--postgres, or else pass a function as MODULE:NAME"
        )
    if found[1:]:
        raise UsageError(
            f"--setup has SQL, but the app opens several SQLite files ({', '.join(found)}); pass a "
            "function as MODULE:NAME"
        )
    return found[0]
