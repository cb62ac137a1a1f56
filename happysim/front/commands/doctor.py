"""`happysim doctor`: reports what is installed, what is missing, and how to get it."""

from __future__ import annotations

import argparse
import importlib
import os
import platform
import shutil
import sys
import sysconfig
from dataclasses import dataclass
from importlib.metadata import PackageNotFoundError, version

from rich.console import Console

from happysim.front.options import BAD_INPUT
from happysim.front.reporting.results import ResultStatus
from happysim.kernel.memory import available_mib, machine_mib
from happysim.kernel.processes import usable_cpus
from happysim.kernel.switch import VARIABLE, kernel, native
from happysim.programs.server import ENGINES
from happysim.programs.server_engine import Engine
from happysim.programs.servers.virtual_clock import unsupported
from happysim.sandbox.cpython import NEWEST_PYTHON
from happysim.sandbox.installation import install_command, rebuild_command

# What each package is needed for. The required ones are always installed with happysim.
_NEEDED = {
    "z3-solver": "proofs: by=smt()",
    "hypothesis": "runs as a Hypothesis strategy",
    "pytest": "properties as tests",
    "rich": "the command line",
}
_OPTIONAL = {
    "matplotlib": "plots",
    "python-calamine": "histories in spreadsheets",
    "starlette": "the explorer",
    "uvicorn": "the explorer",
}
_MODULES = {"z3-solver": "z3", "python-calamine": "python_calamine"}


@dataclass(frozen=True)
class Fact:
    """One line of the report: what was examined, and what was `found`.

    `advice` says how to fix a problem, and is empty if there is none.
    """

    what: str
    found: str
    advice: str = ""
    # True if happysim works without it.
    optional: bool = False


def add_arguments(command: argparse.ArgumentParser) -> None:
    """Define the command `doctor`."""
    command.description = (
        "Report what is installed, what is missing, and how to install it. The exit "
        "code is 2 if the native kernel or a required package is missing."
    )
    command.set_defaults(run=_doctor)


def _doctor(options: argparse.Namespace, console: Console) -> int:
    text, is_complete = report()
    console.out(text, highlight=False)
    return ResultStatus.PASSED.value if is_complete else BAD_INPUT


def examine() -> list[Fact]:
    """Check the environment, and return the results in order of importance."""
    return [
        Fact("happysim", version_of("happysim") or "not installed; running from its source folder"),
        _python(),
        _kernel(),
        _processors(),
        _memory(),
        *(_package(name, why, False) for name, why in _NEEDED.items()),
        *(_package(name, why, True) for name, why in _OPTIONAL.items()),
        *map(_server, ENGINES.values()),
    ]


def version_of(package: str) -> str:
    """Return the installed version of `package`, or an empty string if it is not installed."""
    try:
        return version(package)
    except PackageNotFoundError:
        return ""


def _python() -> Fact:
    found = f"{platform.python_version()} on {platform.system()} {platform.machine()}"
    untested = _untested_python()
    if not untested:
        return Fact("Python", found)
    newest = ".".join(map(str, NEWEST_PYTHON))
    advice = f"use a regular build of CPython 3.11 to {newest}; checks depend on its internals"
    return Fact("Python", f"{found}; happysim is not tested on {untested}", advice, optional=True)


def _untested_python() -> str:
    """Return what distinguishes this interpreter from those that are tested, or ""."""
    if sys.implementation.name != "cpython":
        return sys.implementation.name
    if sys.version_info[:2] > NEWEST_PYTHON:
        return "this version"
    if sys.version_info[3] != "final":
        return "pre-releases"
    if sysconfig.get_config_var("Py_GIL_DISABLED"):
        return "free-threaded builds"
    if sysconfig.get_config_var("Py_DEBUG"):
        return "debug builds"
    return "32-bit builds" if sys.maxsize < 2**32 else ""


def _kernel() -> Fact:
    built, why_not = native()
    wanted = os.environ.get(VARIABLE, "")
    try:
        used = kernel().name
    except ImportError as error:
        return Fact("kernel", str(error), f"unset {VARIABLE}, or set it to reference or native")
    if built is not None:
        chosen = f", because {VARIABLE}={wanted}" if wanted else ""
        return Fact(
            "kernel", f"{used}{chosen}; native is built, interface version {built.CONTRACT}"
        )
    cargo = "" if shutil.which("cargo") else " (cargo is not on the PATH)"
    advice = (
        "searches are about 5 times slower; install Rust (https://rustup.rs), then build happysim "
        f"again: {rebuild_command()}"
    )
    return Fact("kernel", f"{used}; {why_not}{cargo}", advice)


def _processors() -> Fact:
    there = os.cpu_count() or 1
    usable = usable_cpus()
    found = f"{usable} of {there}" if usable != there else str(there)
    return Fact("processors", found)


def _memory() -> Fact:
    there, free = machine_mib(), available_mib()
    found = "unknown" if there == float("inf") else f"{there:,.0f} MiB"
    if free is not None:
        found += f", {free:,.0f} MiB available"
    advice = ""
    if free is not None and free < 1024:
        advice = 'large searches need more; bfs(memory="fingerprint") needs less'
    return Fact("memory", found, advice, optional=True)


def _package(name: str, why: str, optional: bool) -> Fact:
    found = version_of(name)
    if not found:
        return Fact(name, f"not installed ({why})", install_command(name), optional)
    try:
        importlib.import_module(_MODULES.get(name, name))
    except Exception as error:  # A missing shared library raises Z3Exception or OSError.
        failure = f"{found}, but it fails to load: {type(error).__name__}: {error}"
        return Fact(name, failure, install_command(name, upgrade=True), optional)
    return Fact(name, f"{found} ({why})")


def _server(kind: type[Engine]) -> Fact:
    path, why = kind.find(), f"{kind.function}()"
    if path is None:
        return Fact(kind.title, f"not installed ({why})", kind.advice, optional=True)
    return Fact(kind.title, f"{path} ({why})", unsupported(), optional=True)


def report() -> tuple[str, bool]:
    """Return the text of `happysim doctor`, and whether everything required is installed."""
    facts = examine()
    width = max(len(fact.what) for fact in facts)
    lines = []
    for fact in facts:
        lines.append(f"{fact.what:<{width}}  {fact.found}")
        if fact.advice:
            word = "optional" if fact.optional else "to do"
            lines.append(f"{'':<{width}}  {word}: {fact.advice}")
    return "\n".join(lines), not any(fact.advice and not fact.optional for fact in facts)
