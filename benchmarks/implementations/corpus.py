"""Runs the async tests of published packages on stock asyncio, and under `pytest --every-order`.

The packages are downloaded once, into a scratch folder outside the repository. The sample of each
suite is fixed by a hash of the test ids, so it does not depend on any result. Only tests that pass
on stock asyncio count. The cost of a test is the CPU time of its setup, call and teardown.
"""

from __future__ import annotations

import argparse
import hashlib
import json
import os
import shutil
import statistics
import subprocess
import sys
import tarfile
import tempfile
from collections import Counter
from pathlib import Path
from typing import Any

from benchmarks.harness import ROOT
from benchmarks.implementations.corpus_packages import (
    ASYNCIO,
    CPYTHON,
    PACKAGES,
    TOOLS,
    UNSEEN,
    UNSEEN_TOOLS,
    Package,
)

HERE = Path(__file__).resolve().parent
PASSED = ("one schedule", "exhaustive", "sampled")
KINDS = (*PASSED, "unsupported", "not checked", "fail", "crash")
Results = dict[str, dict[str, Any]]


class Scratch:
    """The folder with the environment, the sources and the results of earlier runs."""

    def __init__(self, folder: Path, python: str, pins: list[str]) -> None:
        self.folder, self.python = folder, folder / "venv" / "bin" / "python"
        stamp = folder / "venv" / "pins.txt"
        if not self.python.exists():
            command = [python, "-m", "venv", folder / "venv"]
            if not shutil.which(python) or subprocess.call(command):
                sys.exit(f'{python} does not run; name one: make corpus CORPUS="--python PATH"')
        if not stamp.exists() or stamp.read_text().split() != pins:
            print(f"installing the packages into {folder}", file=sys.stderr)
            self._pip("install", *pins)
            stamp.write_text("\n".join(pins))

    def _pip(self, *arguments: str | Path) -> None:
        command = [self.python, "-m", "pip", "--quiet", "--disable-pip-version-check"]
        subprocess.run([*command, *arguments], check=True)

    def source_of(self, package: Package) -> Path:
        """Return the unpacked sdist of `package`."""
        sources = self.folder / "sources"
        folder = sources / f"{package.name.replace('-', '_')}-{package.version}".rstrip("-")
        if not folder.exists() and package is CPYTHON:
            self._copy_tests_of_python(folder)
        elif not folder.exists():
            pin = f"{package.name}=={package.version}"
            self._pip("download", "--no-deps", "--no-binary", package.name, "-d", sources, pin)
            with tarfile.open(f"{folder}.tar.gz") as archive:
                archive.extractall(sources, filter="data")
        return folder

    def _copy_tests_of_python(self, folder: Path) -> None:
        ask = "import test.test_asyncio as tests; print(*tests.__path__)"
        found = subprocess.check_output([self.python, "-P", "-c", ask], text=True).strip()
        (folder / "tests").mkdir(parents=True)
        (folder / "pytest.ini").write_text("[pytest]\n")
        for each in Path(found).glob("test_*.py"):
            if "IsolatedAsyncioTestCase" in each.read_text():
                shutil.copy(each, folder / "tests")

    def results_of(self, package: Package) -> Path:
        """Return the folder for the results of `package`; a new one if its sample may differ."""
        rules = (HERE / "corpus_plugin.py").read_text() + repr((package, TOOLS))
        name = f"{package.name}-{hashlib.sha256(rules.encode()).hexdigest()[:8]}"
        (folder := self.folder / "results" / name).mkdir(parents=True, exist_ok=True)
        return folder

    def pytest(self, package: Package, *arguments: str, has_happysim: bool = True) -> None:
        """Run pytest in the source of `package`, with its own settings but for `addopts`."""
        plugins = ["happysim.front.pytest_plugin"] if has_happysim else []
        plugins += ["corpus_plugin", "pytest_timeout"]
        command = [self.python, "-P", "-m", "pytest", "-q", "-o", "addopts=", "--timeout=0"]
        command += [f"-p{each}" for each in (*plugins, *package.plugins, "no:cacheprovider")]
        command += [f"--basetemp={self.folder / 'tmp'}"]
        if has_happysim:
            command.append(f"--happysim-save={self.folder / 'tmp' / 'traces'}")
        if ASYNCIO in package.plugins:  # Its warning about this setting is an error in some suites.
            command += ["-W", "ignore::pytest.PytestDeprecationWarning"]
        environment = os.environ | {
            "PYTHONPATH": f"{ROOT}{os.pathsep}{HERE}",
            "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1",
        }
        environment.pop("PYTHONDONTWRITEBYTECODE", None)
        with (self.results_of(package) / "pytest.log").open("w") as log:
            subprocess.run(
                [*command, *package.options, *arguments],
                cwd=self.source_of(package),
                env=environment,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                check=False,
            )


def run(scratch: Scratch, package: Package, ids: list[str], *options: str) -> Results:
    """Run the tests `ids`. After a crash, the others run in a new process."""
    folder, found = scratch.results_of(package), Results()
    only, lines = folder / "only.json", folder / "lines.jsonl"
    while left := [each for each in ids if each not in found]:
        only.write_text(json.dumps(left))
        lines.write_text("")
        files = sorted({each.partition("::")[0] for each in left})
        scratch.pytest(
            package, *files, *options, f"--corpus-only={only}", f"--corpus-results={lines}"
        )
        new = {each["id"]: each for each in map(json.loads, lines.read_text().splitlines())}
        if not new:
            sys.exit(f"pytest did not run {left[0]}; see {folder / 'pytest.log'}")
        for each in new.values():
            if each["outcome"] == "crash":
                each["why"] = (folder / "pytest.log").read_text()[-5000:]
        found |= new
    return found


def on_stock(scratch: Scratch, package: Package) -> Results:
    """Return the tests of the sample that pass on stock asyncio."""
    folder = scratch.results_of(package)
    sample, stock = folder / "sample.json", folder / "stock.json"
    if not sample.exists():
        scratch.pytest(package, *package.arguments, "--collect-only", f"--corpus-sample={sample}")
    if not stock.exists():
        stock.write_text(json.dumps(run(scratch, package, json.loads(sample.read_text()))))
    results: Results = json.loads(stock.read_text())
    return {name: each for name, each in results.items() if each["outcome"] == "pass"}


def checked(scratch: Scratch, package: Package, stock: Results, again: list[str]) -> Results:
    """Run under `--every-order` the tests that have no result yet, or one of the kinds `again`."""
    path = scratch.results_of(package) / "checked.json"
    known: Results = json.loads(path.read_text()) if path.exists() else {}
    ids = [name for name in stock if name not in known or known[name]["outcome"] in again]
    for name, each in run(scratch, package, ids, "--every-order").items():
        # A test that the checker skips has not passed.
        outcome = each["outcome"] if each["outcome"] in KINDS else "fail"
        known[name] = each | {"outcome": outcome, "cost": each["cpu"] / stock[name]["cpu"]}
    path.write_text(json.dumps(known))
    return {f"{package.name}: {name}": known[name] for name in stock}


def row(name: str, results: Results) -> str:
    counts = Counter(each["outcome"] for each in results.values())
    costs = [each["cost"] for each in results.values() if each["outcome"] in PASSED]
    cost = f"{statistics.median(costs):.1f}x" if costs else "-"
    return _columns(name, len(results), *(counts[kind] for kind in KINDS), cost)


def _columns(name: str, *cells: object) -> str:
    return f"{name:<14}" + "".join(f"{each:>13}" for each in cells)


def print_total(results: Results, is_verbose: bool) -> None:
    counts = Counter(each["outcome"] for each in results.values())
    passed = sum(counts[kind] for kind in PASSED) / len(results)
    print(row("total", results))
    print(f"\n{passed:.1%} pass, {counts['one schedule'] / len(results):.1%} with one schedule")
    for kind in KINDS[2 if is_verbose else 3 :]:
        for name, each in results.items():
            if each["outcome"] == kind:
                lines = each["why"].strip().splitlines() or [""]
                brief = lines[-1] if kind in ("fail", "crash") else lines[0]
                print(f"\n{kind}: {name}\n  {each['why'] if is_verbose else brief.strip()[:300]}")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("names", nargs="*", metavar="PACKAGE", help="default: all")
    parser.add_argument(
        "--unseen", action="store_true", help="use the packages that happysim was not developed on"
    )
    parser.add_argument("--python", default="python3.12", help="makes the environment")
    parser.add_argument(
        "--scratch", type=Path, default=Path(tempfile.gettempdir(), "happysim-corpus")
    )
    parser.add_argument(
        "--again",
        nargs="*",
        choices=KINDS,
        default=KINDS,
        help="repeat only the tests with these earlier results; with none, print those results",
    )
    parser.add_argument("--releases", help="a folder of scenarios for corpus_releases.py")
    parser.add_argument("--verbose", action="store_true", help="print reasons in full")
    options = parser.parse_args()
    packages, tools = (UNSEEN, UNSEEN_TOOLS) if options.unseen else (PACKAGES, TOOLS)
    if unknown := set(options.names) - {each.name for each in packages}:
        parser.error(f"no package {min(unknown)}; see corpus_packages.py")
    pins = [*tools, *(f"{each.name}=={each.version}" for each in packages if each.version)]
    folder = options.scratch.resolve() / ("unseen" * options.unseen)
    scratch, total = Scratch(folder, options.python, pins), Results()
    print(_columns("package", "stock", *KINDS, "median cost"))
    for package in packages:
        if package.name in options.names or not options.names:
            results = checked(scratch, package, on_stock(scratch, package), options.again)
            print(row(package.name, results), flush=True)
            total |= results
    print_total(total, options.verbose)
    code = 0
    if not options.names and not options.unseen:
        print(flush=True)
        command = [sys.executable, "-m", f"{__package__}.corpus_implementations", "--scratch"]
        code = subprocess.call([*command, scratch.folder / "implementations"])
    if options.releases:
        print(flush=True)
        command = [
            scratch.python,
            "-m",
            f"{__package__}.corpus_releases",
            options.releases,
            "--scratch",
        ]
        environment = os.environ | {"PYTHONPATH": str(ROOT)}
        code |= subprocess.call([*command, scratch.folder / "releases"], env=environment)
    sys.exit(code)


if __name__ == "__main__":
    main()
