"""Lists the repository's files of properties, for benchmarks and tests that use them all."""

from __future__ import annotations

from pathlib import Path

from happysim.front.discovery.source_files import python_files

ROOT = Path(__file__).resolve().parents[2]


def all_files() -> list[Path]:
    """Return the files of `properties/` and `tests/models/`, relative to the root."""
    found = [*python_files(ROOT / "properties"), *python_files(ROOT / "tests" / "models")]
    return [path.relative_to(ROOT) for path in found if path.parent.name != "support"]


def bug_files() -> list[Path]:
    """Return the files with buggy variants."""
    return [path for path in all_files() if {"bugs", "bugs.py", "broken"} & {*path.parts}]


def correct_files() -> list[Path]:
    """Return the files with properties of correct protocols."""
    bugs = bug_files()
    return [path for path in all_files() if path not in bugs]


def module_of(path: Path) -> str:
    """Return the module name of one of these files."""
    return ".".join(path.with_suffix("").parts)
