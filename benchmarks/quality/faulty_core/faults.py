"""Small faults in the core, from the generator of `happysim mutate`, and the tests on them."""

from __future__ import annotations

import ast
import hashlib
from collections import defaultdict
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path, PurePosixPath

from benchmarks.quality.faulty_core.copies import Copy
from benchmarks.quality.faulty_core.probes import core_files
from benchmarks.quality.faulty_core.reach import Test
from happysim.front.commands.mutate.mutants import Mutant, mutants

# CPU seconds that it takes to collect a file of tests.
_COLLECTION = 0.25


@dataclass(frozen=True)
class Fault:
    """A mutation of `file`."""

    file: str
    mutant: Mutant

    @property
    def name(self) -> str:
        return f"{self.file.removeprefix('happysim/')}: {self.mutant.name}"


def shuffled_faults(root: Path, seed: int) -> list[Fault]:
    """Return all faults in the bodies of the core's functions, in the order that `seed` draws."""
    faults = [
        Fault(file, mutant)
        for file in core_files(root)
        for mutant in mutants((root / file).read_text(), assignments=True)
        if not mutant.on_import
    ]

    def draw(fault: Fault) -> bytes:
        return hashlib.sha256(f"{seed} {fault.name}".encode()).digest()

    return sorted(faults, key=draw)


def faults_within(faults: Sequence[Fault], path: str) -> list[Fault]:
    """Return those `faults` that are in `path`, a folder or file relative to the package."""
    part = PurePosixPath("happysim", path)
    inside = [fault for fault in faults if PurePosixPath(fault.file).is_relative_to(part)]
    if not inside:
        raise SystemExit(f"no fault is in {part}; give a part of the core, such as model/waiting")
    return inside


def shared_faults(faults: Sequence[Fault], root: Path, other: Path) -> list[Fault]:
    """Return those `faults` of the checkout `root` whose function is the same in `other`."""
    ours = _function_sources(root)
    theirs = _function_sources(other)
    same = {place for place, source in ours.items() if theirs.get(place) == source}
    return [fault for fault in faults if (fault.file, fault.mutant.function) in same]


def _function_sources(root: Path) -> dict[tuple[str, str], list[str]]:
    """Return the lines of the core's functions, by file and qualified name."""
    sources: dict[tuple[str, str], list[str]] = defaultdict(list)
    for file in core_files(root):
        text = (root / file).read_text()
        lines = text.splitlines()
        for name, node in _definitions(ast.parse(text)):
            # A property's getter and setter have one name.
            sources[file, name] += lines[node.lineno - 1 : node.end_lineno]
    return sources


def _definitions(parent: ast.AST, prefix: str = "") -> Iterator[tuple[str, ast.stmt]]:
    """Yield the classes and functions inside `parent`, each with its qualified name."""
    for node in ast.iter_child_nodes(parent):
        if isinstance(node, ast.ClassDef | ast.FunctionDef | ast.AsyncFunctionDef):
            yield prefix + node.name, node
            yield from _definitions(node, f"{prefix}{node.name}.")
        else:
            yield from _definitions(node, prefix)


@contextmanager
def planted(copy: Copy, faults: Sequence[Fault]) -> Iterator[None]:
    """Put `faults`, which must not overlap, into `copy` for the time of the block."""
    originals = {fault.file: (copy.root / fault.file).read_text() for fault in faults}
    try:
        # From the end of a file, so that the offsets of the others stay valid.
        for fault in sorted(faults, key=lambda fault: -fault.mutant.start):
            path = copy.root / fault.file
            path.write_text(fault.mutant.source(path.read_text()))
        yield
    finally:
        for file, source in originals.items():
            (copy.root / file).write_text(source)


def batches(tests: list[Test], seconds: float) -> Iterator[tuple[list[str], float]]:
    """Split the first `seconds` of `tests` into two batches, and yield each with its CPU time.

    The first is small, because most faults are caught at once, and collecting tests takes time.
    """
    rest = list(tests)
    for limit in (seconds / 10, seconds * 9 / 10):
        batch: list[str] = []
        files: set[str] = set()
        cost = 0.0
        while rest and cost < limit:
            test = rest.pop(0)
            batch.append(test.id)
            cost += test.seconds + (0 if test.file in files else _COLLECTION)
            files.add(test.file)
        if batch:
            yield batch, cost


def first_catch(copy: Copy, fault: Fault, tests: list[str], cost: float) -> str | None:
    """Return the first of `tests` that fails or hangs with `fault`. `cost` is their CPU time."""
    with planted(copy, [fault]):
        failures = copy.failures(tests, "--exitfirst", cpu_limit=int(30 + 3 * cost))
    return failures[0] if failures else None
