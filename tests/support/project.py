"""A small project, as a person would write it, and `happysim` run inside it."""

from __future__ import annotations

import importlib
import os
import sys
from argparse import ArgumentParser
from collections.abc import Iterator
from contextlib import contextmanager
from functools import cache
from pathlib import Path
from types import ModuleType
from typing import NamedTuple

import pytest

from happysim import Holds, check
from happysim.front import cli
from happysim.front.discovery.property_files import import_file
from happysim.spec.policy import POLICIES
from happysim.trace.file.record import trace_of
from happysim.trace.file.storage import save

LOCK = '''
"""A lease lock, and a store that must refuse writers that overslept their lease."""

from happysim import (
    Faults, Host, Node, World, always, durable, message, must_break, on, reachable,
)


@message
class Acquire: ...


@message
class Granted:
    token: int


@message
class Write:
    token: int


class LockServer(Node):
    """Grants one holder at a time; every grant carries a larger token."""

    token: int = durable(0)  # newest token granted; only ever grows
    holder: str | None = None  # None while the lock is free

    @on(Acquire)
    def grant(self, host: Host, sender: str, request: Acquire) -> None:
        if self.holder is None:
            self.token, self.holder = self.token + 1, sender
            host.send(sender, Granted(self.token))
            host.set_timer("lease", seconds=10)

    @on.timer("lease")
    def expire(self, host: Host) -> None:
        self.holder = None  # the old holder may not know yet


class Store(Node):
    fenced: bool
    writes: list[int] = []

    @on(Write)
    def write(self, host: Host, sender: str, request: Write) -> None:
        if not self.fenced or not self.writes or request.token > self.writes[-1]:
            self.writes.append(request.token)


class Client(Node):
    def on_start(self, host: Host) -> None:
        host.send("lock", Acquire())

    @on(Granted)
    def granted(self, host: Host, sender: str, grant: Granted) -> None:
        host.send("store", Write(grant.token))


def two_clients(fenced: bool = True) -> World:
    store = Store("store", fenced)
    return World.of(LockServer("lock"), store, Client("c1"), Client("c2"), faults=Faults(drops=1))


@always(two_clients)
def tokens_reach_the_store_in_order(world: World) -> bool | str:
    writes = world["store"].writes
    return writes == sorted(writes) or f"the store took {writes}"


@reachable(two_clients)
def both_clients_write(world: World) -> bool:
    """Keeps the property above honest: a store nobody can write to would pass it."""
    return len(world["store"].writes) == 2


unfenced = tokens_reach_the_store_in_order.over(two_clients, fenced=False)
caught = must_break(tokens_reach_the_store_in_order.over(two_clients, fenced=False))
'''.lstrip()

# The beginning of every small file below: one node that counts to three.
COUNTER = """
from happysim import Node, World, action, always, bounded, must_break, quiescent, reachable, uniform

class Counter(Node):
    n: int = 0

    @action(when=lambda self: self.n < 3)
    def go(self, host):
        self.n += 1

def counting(name="a"):
    return World.of(Counter(name))
""".lstrip()

# The path and the text of a trace, by its property and the files of its project.
_TRACES: dict[tuple[object, ...], tuple[str, str]] = {}


@contextmanager
def fresh_imports(root: Path) -> Iterator[None]:
    """Unload the modules under `root` when the block ends, so that changed files are reread."""
    path, folder = list(sys.path), f"{root}{os.sep}"
    before = sys.modules.copy()
    importlib.invalidate_caches()
    try:
        yield
    finally:
        new = [name for name, module in sys.modules.items() if before.get(name) is not module]
        for name in [name for name in new if _is_below(folder, sys.modules[name])]:
            del sys.modules[name]
        sys.path[:] = path


def _is_below(folder: str, module: ModuleType) -> bool:
    # Bypass any `__getattr__`, which might import more modules.
    known = getattr(module, "__dict__", {})
    if file := known.get("__file__"):
        return str(file).startswith(folder)
    return any(f"{home}{os.sep}".startswith(folder) for home in known.get("__path__", ()))


@cache
def _parser(*_policies: str) -> ArgumentParser:
    """Return one parser for each set of policies. Building it costs more than most commands."""
    return cli.parser()


class Said(NamedTuple):
    """A command's exit code and output."""

    code: int
    out: str
    err: str

    @property
    def flat(self) -> str:
        """The output in one line, with single spaces, wherever it was wrapped."""
        return " ".join(self.out.split())


class Project:
    """A folder of property files in which tests run `happysim`."""

    def __init__(self, root: Path, capsys: pytest.CaptureFixture[str]) -> None:
        self.root, self.capsys = root, capsys

    def write(self, name: str, text: str) -> Path:
        """Write `text` to the file `name`, and return its path."""
        path = self.root / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text, encoding="utf-8")
        return path

    def count(self, name: str, text: str = "") -> Path:
        """Write the file `name` with `COUNTER` followed by `text`."""
        return self.write(name, COUNTER + text)

    @contextmanager
    def imported(self, name: str) -> Iterator[ModuleType]:
        """Import the file `name` as a module for the duration of the block."""
        with fresh_imports(self.root):
            yield import_file(self.root / name, self.root)

    def run(self, *arguments: str) -> Said:
        """Run a command with fresh imports, as a new process would."""
        self.capsys.readouterr()
        try:
            with fresh_imports(self.root), pytest.MonkeyPatch.context() as patch:
                shared = _parser(*POLICIES)
                patch.setattr(cli, "parser", lambda *given: shared)
                code = cli.main(arguments)
        except SystemExit as stop:  # argparse
            code = int(str(stop.code))
        return Said(code, *self.capsys.readouterr())

    def trace(self, target: str = "properties/lock.py::unfenced") -> Path:
        """Check the broken property `target`, and return the path of its saved trace.

        Projects with the same files share one check.
        """
        key = target, *self.files().items()
        if key in _TRACES:
            self.write(*_TRACES[key])
        else:
            assert self.run("check", target, "--save", "traces").code == 1
        (path,) = self.root.glob("traces/*/*.trace")
        _TRACES[key] = str(path.relative_to(self.root)), path.read_text(encoding="utf-8")
        return path.relative_to(self.root)

    def witness(self, file: str, name: str) -> Path:
        """Save a witness trace for the reachability property `name`, and return its path."""
        with self.imported(file) as module:
            verdict = check(getattr(module, name))
            assert isinstance(verdict, Holds)
            return save(trace_of(verdict), self.root / "traces").relative_to(self.root)

    def edit(self, name: str, *changes: tuple[str, str]) -> None:
        """Apply each (old, new) replacement to the file `name`."""
        text = (self.root / name).read_text(encoding="utf-8")
        for old, new in changes:
            assert old in text
            text = text.replace(old, new)
        self.write(name, text)

    def files(self) -> dict[str, str]:
        """Return the text of every file, by path."""
        found = sorted(path for path in self.root.rglob("*") if path.is_file())
        return {str(path.relative_to(self.root)): path.read_text() for path in found}
