"""`--setup`: creates an app's tables and first rows, without changing a real database.

A private PostgreSQL server is set up before the app is imported. For SQLite, the setup runs once on
copies, and the app's program writes the resulting files to its virtual disk before it starts.
"""

from __future__ import annotations

import asyncio
import inspect
import os
import pkgutil
import re
import sqlite3
import stat
import tempfile
from collections.abc import Callable, Sequence
from contextlib import closing, redirect_stdout
from functools import partial
from hashlib import blake2b
from io import StringIO
from pathlib import Path
from typing import Any, NamedTuple

from happysim.errors import HappysimError
from happysim.front.options import UsageError
from happysim.front.reporting.errors_as_text import causes_of
from happysim.programs.config import US_PER_S, in_one_world
from happysim.programs.errors import StartAgain
from happysim.programs.net.asgi import server as asgi
from happysim.programs.program import Program, program
from happysim.programs.schedulers.runs.server_run import ServerRun
from happysim.programs.servers.postgres.engine import Postgres
from happysim.programs.servers.postgres.setup_script import run_script
from happysim.programs.servers.relay import relay_of
from happysim.programs.shims.sqlite.database_file import BESIDE, committed
from happysim.programs.states.instance import TURNS_MAX, Instance
from happysim.programs.states.isolation import Isolation
from happysim.sandbox.annotations import signature
from happysim.sandbox.intercept import sandboxed

_FUNCTION = re.compile(r"[\w./-]+:[\w.]+")
# The SQLSTATEs of PostgreSQL for an undefined table and an undefined schema.
_UNDEFINED = ("42P01", "3F000")
_DAY_US = 86_400 * US_PER_S
_FORMS = "pass a file or folder of SQL, SQL as text, or a function as MODULE:NAME"


class MissingTable(HappysimError):
    """The app's database lacks a table, so it was not set up."""


class SetUpFile(NamedTuple):
    """A file that `--setup` has written: its `path` and its new `content`.

    `real` has the hashes of the file that is really at that path, if there is one.
    """

    path: str
    content: bytes
    real: tuple[str, ...]


def parse_setup(text: str) -> str | Callable[[], Any]:
    """Return the SQL or the function that `--setup` names. Raises `UsageError`."""
    if os.path.exists(text):  # noqa: PTH110 - SQL may be too long for `Path.exists`
        return _read_sql(Path(text))
    if _FUNCTION.fullmatch(text):
        return _function(text)
    if len(text.split()) < 2 or text.endswith(".sql"):
        raise UsageError(f"--setup {text!r}: there is no such file; {_FORMS}")
    return text


def _read_sql(path: Path) -> str:
    """Return the SQL in a file, or in the migrations of a folder, ordered by their numbers."""

    def numbered(file: Path) -> list[str]:
        return [each.zfill(30) for each in re.split(r"(\d+)", str(file))]

    files = sorted(path.rglob("*.sql"), key=numbered) if path.is_dir() else [path]
    files = [each for each in files if each == path or not re.search(r"(\b|_)down$", each.stem)]
    if not files or path.suffix == ".py":
        raise UsageError(f"--setup {path}: found no SQL there; {_FORMS}")
    try:
        return "\n;".join(each.read_text(encoding="utf-8-sig") for each in files)
    except (OSError, UnicodeDecodeError) as error:
        raise UsageError(f"--setup {path}: cannot be read as SQL: {error}") from None


def _function(text: str) -> Callable[[], Any]:
    module, _, name = text.partition(":")
    try:
        function = pkgutil.resolve_name(f"{module.removesuffix('.py').replace('/', '.')}:{name}")
        signature(function).bind()
    except (ImportError, AttributeError, ValueError, TypeError) as error:
        raise UsageError(f"--setup {text}: {error}; name a function without parameters") from None
    return function  # type: ignore[no-any-return]


def missing_table(error: BaseException | None, has_setup: bool) -> MissingTable | None:
    """Return an error with advice if `error`, or a cause of it, reports a missing SQL table.

    Otherwise return None. `has_setup` says whether the user has passed `--setup`.
    """
    for each in causes_of(error, set()):
        code = getattr(each, "sqlstate", None) or getattr(each, "pgcode", None)
        # SQLite has no code for it.
        is_of_sqlite = isinstance(each, sqlite3.OperationalError) and "no such table" in str(each)
        if code in _UNDEFINED or is_of_sqlite:
            advice = (
                "--setup has not created it"
                if has_setup
                else "create the app's tables with --setup schema.sql or --setup MODULE:FUNCTION"
            )
            said = str(each).partition("\n")[0]
            return MissingTable(f"the database is not set up ({said}): {advice}")
    return None


def _failure(error: Exception) -> UsageError:
    return UsageError(f"--setup raised {type(error).__name__}: {error}")


# -- PostgreSQL ------------------------------------------------------------------------------------


def set_up_postgres(setup: str | Callable[[], Any]) -> None:
    """Run the SQL or function `setup` on the private PostgreSQL server, outside any run.

    Database drivers must already be redirected to that server.
    """
    relay = relay_of(Postgres)
    assert relay is not None
    if isinstance(setup, str):
        relay.change(partial(run_script, setup))
        return
    try:
        with redirect_stdout(StringIO()):
            if inspect.iscoroutine(result := setup()):
                asyncio.run(result)
    except Exception as error:
        raise _failure(error) from error


# -- files -----------------------------------------------------------------------------------------


def after_sql(sql: str, path: str) -> SetUpFile:
    """Return the SQLite file `path` as it would be after `sql`, which runs on a copy.

    If the file already has the tables that `sql` creates, the copy starts empty.
    """
    for content in dict.fromkeys([committed(path) if Path(path).is_file() else b"", b""]):
        with tempfile.TemporaryDirectory() as folder:
            (copy := Path(folder, "copy")).write_bytes(content)
            try:
                with closing(sqlite3.connect(copy)) as connection:
                    connection.executescript(sql)
                    connection.commit()
            except sqlite3.Error as error:
                if content and "already exists" in str(error):
                    continue
                raise UsageError(f"--setup failed in SQLite: {error}") from None
            return _set_up_file(path, copy.read_bytes())
    raise AssertionError("the last attempt returns or raises")


def after_function(function: Callable[[], Any], servers: Sequence[Program]) -> list[SetUpFile]:
    """Run the `--setup` `function` as a program beside `servers`; return the files it wrote."""
    made = program("setup", function, latency=0)
    config, *served = in_one_world([each.happysim_config for each in (made, *servers)])
    isolation = Isolation(config)
    while True:
        instance = Instance(isolation, TURNS_MAX)
        with closing(ServerRun([instance], 0, served)) as run:
            try:
                run.to_the_end(_DAY_US)
            except StartAgain:
                continue
            except HappysimError:
                raise
            except Exception as error:
                raise _failure(error) from error
            return sandboxed(None, _copies, instance.sandbox.disk)


def databases_in(folder: Any) -> list[str]:
    """Return the paths of the SQLite files that a run has opened on its disk `folder`."""
    return [each for each in _files_in(folder) if folder.node_at(each).is_database]


def _files_in(folder: Any) -> list[str]:
    entries = () if folder is None else folder.overlay.walk()
    return sorted(p for p, e in entries if stat.S_ISREG(e.st_mode) and not p.endswith(BESIDE))


def _copies(folder: Any) -> list[SetUpFile]:
    return [_set_up_file(e, committed(folder.overlay.root + e)) for e in _files_in(folder)]


def _set_up_file(path: str, content: bytes) -> SetUpFile:
    is_there = Path(path).is_file()
    real = (Path(path).read_bytes(), committed(path)) if is_there else ()
    return SetUpFile(path, content, tuple(map(_hash, real)))


def _hash(content: bytes) -> str:
    return blake2b(content, digest_size=16).hexdigest()


async def serve_with_files(app: Any, files: tuple[tuple[str, bytes, tuple[str, ...]], ...]) -> None:
    """Write `files` to the run's disk, unless they have survived a crash. Then serve `app`.

    Each file is a path, its content, and the hashes of the real file that it replaces.
    """
    for name, content, real in files:
        path = Path(name)
        if not path.exists() or _hash(path.read_bytes()) in real:
            path.parent.mkdir(parents=True, exist_ok=True)
            for suffix in BESIDE:
                Path(name + suffix).unlink(missing_ok=True)
            with path.open("wb", buffering=0) as file:
                file.write(content)
                os.fsync(file)
    await asgi.serve(app)
