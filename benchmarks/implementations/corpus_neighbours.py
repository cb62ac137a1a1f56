"""Compares the outcomes of published test suites without happysim, with it, and after a check.

Three of the suites use freezegun. The script is also the pytest plugin that runs the check: a
search over a node, and one over a program with a thread, a socket and a file.
"""

from __future__ import annotations

import argparse
import asyncio
import json
import sys
import tempfile
from collections import Counter
from pathlib import Path

import pytest

from benchmarks.implementations.corpus import Scratch
from benchmarks.implementations.corpus_packages import TOOLS, Package

PACKAGES = (
    Package("cachetools", "8.0.5", ()),
    Package("humanize", "4.17.0", (), ("tests", "--ignore=tests/test_benchmarks.py")),
    Package("itsdangerous", "2.2.0", ()),
    Package("python-ulid", "4.2.0", (), ("tests", "--ignore=tests/test_sqlalchemy.py")),
    Package("tenacity", "9.2.1", ()),
)
_NEEDS = ("freezegun", "pytest=", "pytest-timeout", "rich", "trio", "z3")
PINS = [*(each for each in TOOLS if each.startswith(_NEEDS)), "pydantic==2.14.4", "tornado==6.6.2"]
# Whether happysim's plugin is loaded, and when the check runs.
MODES = {
    "without": (False, ""),
    "installed": (True, ""),
    "check, then collection": (True, "start"),
    "collection, then check": (True, "collected"),
}


async def _service() -> None:
    server = await asyncio.start_server(lambda reader, writer: writer.close(), "127.0.0.1", 80)
    await asyncio.to_thread(Path("note").write_text, "written")
    await asyncio.sleep(60)
    server.close()


def _check() -> None:
    from happysim import Node, World, always, check, program  # noqa: PLC0415 - not in every mode

    class Idle(Node):
        pass

    for scenario in (lambda: World.of(Idle("a")), lambda: World.of(program("p", _service))):
        assert check(always(scenario)(lambda world: True)).holds


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--check-at")


def pytest_sessionstart(session: pytest.Session) -> None:
    if session.config.getoption("check_at") == "start":
        _check()


def pytest_collection_finish(session: pytest.Session) -> None:
    if session.config.getoption("check_at") == "collected":
        _check()


def outcomes(scratch: Scratch, package: Package, is_installed: bool, when: str) -> dict[str, str]:
    """Return the outcome of each test of `package`, by its place in the run and its name."""
    lines = scratch.results_of(package) / "outcomes.jsonl"
    lines.write_text("")
    options = "-pcorpus_neighbours", f"--check-at={when}", f"--corpus-results={lines}"
    scratch.pytest(package, *package.arguments, *options, has_happysim=is_installed)
    found = {each["id"]: each["outcome"] for each in map(json.loads, lines.open())}
    # Some parameters are random, so they are left out.
    found = {
        f"{at} {name.partition('[')[0]}": each for at, (name, each) in enumerate(found.items())
    }
    if not found:
        sys.exit(f"pytest ran no test; see {lines.with_name('pytest.log')}")
    return found


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--python", default=sys.executable, help="makes the environment")
    parser.add_argument(
        "--scratch", type=Path, default=Path(tempfile.gettempdir(), "happysim-corpus", "neighbours")
    )
    options = parser.parse_args()
    pins = [*PINS, *(f"{each.name}=={each.version}" for each in PACKAGES)]
    scratch, differences = Scratch(options.scratch.resolve(), options.python, pins), 0
    for package in PACKAGES:
        found = {mode: outcomes(scratch, package, *how) for mode, how in MODES.items()}
        stock = found.pop("without")
        counts = ", ".join(f"{n} {kind}" for kind, n in Counter(stock.values()).most_common())
        print(f"{package.name} {package.version} without happysim: {counts}")
        for mode, results in found.items():
            changed = sorted({name for name, _ in results.items() ^ stock.items()})
            print(f"  {mode}: {len(changed)} differ", *changed[:3], flush=True)
            differences += len(changed)
    sys.exit(differences > 0)


if __name__ == "__main__":
    main()
