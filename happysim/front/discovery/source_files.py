"""Finds property files and traces by their names and text, without importing anything."""

from __future__ import annotations

import ast
import os
import re
from collections.abc import Iterable, Iterator, Sequence
from pathlib import Path

FOLDER = "properties"
# Where the traces of failures are saved by default.
TRACE_FOLDER = ".happysim"
# The folder in which the manual keeps the traces that are under version control.
KEPT_FOLDER = "traces"
# The modules whose functions return the decorators of properties.
DECORATORS = ("happysim.spec.property", "happysim.spec.liveness.properties")
# The names of the functions that define a property.
_STATES = re.compile(
    rb"\b(always|step_always|reachable|quiescent|eventually|monitor|linearizable|together"
    rb"|eventually_always|refines"
    rb"|consistent|isolated|no_deadlock|leads_to|every_call_is_answered|no_deadlock|recovers|assuming"
    rb"|must_break|over)\s*\("
    rb"|\bhappysim\.(invariants|suites)\b|\b(invariants|suites)\.\w+\s*\("
)
_DECORATED = re.compile(rb"^@(always|step_always|reachable|quiescent|eventually)\(", re.MULTILINE)
# `_DECLARED` matches the public name under a property decorator, and `_USED` any name that is not
# being defined.
_DECLARED = re.compile(
    rb"^@(?:happysim\.)?(?:always|step_always|reachable|quiescent|eventually\w*|leads_to|recovers"
    rb"|monitor)\(.*?^(?:def|class) (?:_|([A-Za-z]\w*))",
    re.MULTILINE | re.DOTALL,
)
_USED = re.compile(rb"(?<!def )(?<!class )\b\w+")

# The first line of a trace: with a version that ends a line or precedes a header, or, at the start
# of a file, with any version. Editors put odd spaces between the words.
_HEADER = re.compile(rb"happysim\W{1,8}trace\W{1,8}\d+(?:[^\w\r\n]*(?:[\r\n#]|$)|.{1,8}property:)")
_BEGINS = re.compile(rb"(?:#[^\n]*+|\W)*+happysim trace ")
_SAVED_NAME = re.compile(r"--[0-9a-f]{8}\.trace$")
_BLOCK_BYTES, _OVERLAP_BYTES, _HEAD_BYTES = 1 << 20, 64, 4096


def has_name_for_properties(path: Path) -> bool:
    """Return True if `path` is a Python file that is neither a test nor private."""
    private = path.name.startswith(("_", "test_", "conftest")) or path.stem.endswith("_test")
    return path.suffix == ".py" and not private


def mentions_happysim(path: Path) -> bool:
    """Return whether the file `path` contains "happysim", or a decorator named like one of ours."""
    text = _text(path)
    return b"happysim" in text or _DECORATED.search(text) is not None


def seems_to_define_properties(path: Path) -> bool:
    """Return True if `path` mentions happysim and a function that defines properties."""
    return mentions_happysim(path) and _STATES.search(_text(path)) is not None


def may_be_trace(path: Path) -> bool:
    """Return whether `path` is named as a saved trace, or has its header in a Unicode encoding."""
    if _SAVED_NAME.search(path.name):  # A crash may have left nothing else of it.
        return True
    try:
        with path.open("rb") as file:
            # Another tool's trace may have gigabytes.
            text, is_first = b"", True
            while block := file.read(_BLOCK_BYTES):
                text = text[-_OVERLAP_BYTES:] + block.replace(b"\0", b"").lower()
                if b"happysim" in text and (
                    _HEADER.search(text) or (is_first and _BEGINS.match(text))
                ):
                    return True
                is_first = False
    except OSError:
        pass  # It cannot be known to be ours.
    return False


def begins_like_trace(path: Path) -> bool:
    """Return whether the header of a trace is in the first bytes of the file `path`."""
    try:
        if not path.is_file():  # Opening a pipe would block.
            return False
        with path.open("rb") as file:
            head = file.read(_HEAD_BYTES)
    except OSError:
        return False
    return _HEADER.search(head.replace(b"\0", b"").lower()) is not None


def _text(path: Path) -> bytes:
    try:
        return path.read_bytes()
    except OSError:
        return b""


def python_files(folder: Path) -> list[Path]:
    """Return the sorted Python files below `folder`, except hidden and installed ones."""
    return [*filter(has_name_for_properties, files_below(folder, ".", "__"))]


def trace_files(folder: Path) -> list[Path]:
    """Return our sorted traces below `folder`, except hidden and installed ones."""
    files = files_below(folder, ".")
    return [each for each in files if each.suffix == ".trace" and may_be_trace(each)]


def files_below(folder: Path, *skipped: str) -> list[Path]:
    """Return the sorted files outside virtual environments and folders that start as `skipped`."""
    found = []
    for here, folders, names in os.walk(folder):
        folders[:] = [
            each
            for each in folders
            if not each.startswith(skipped) and not Path(here, each, "pyvenv.cfg").exists()
        ]
        found += [Path(here, name) for name in names]
    return sorted(found)


def files_of(path: Path) -> list[Path]:
    """Return the sorted files at or below `path` that may define properties.

    For a folder, these are the Python files below folders named `properties`. If there are none,
    they are the files that mention happysim. Tests and names with a leading underscore are skipped.
    """
    if path.is_file():
        return [path]
    found = python_files(path)
    placed = [each for each in found if FOLDER in each.resolve().parts[:-1]]
    return placed or [each for each in found if mentions_happysim(each)]


def unused_declarations(
    files: Iterable[Path], project: Sequence[Path]
) -> Iterator[tuple[Path, list[str]]]:
    """Yield each of `files` with the names of its properties that nothing else uses.

    Only functions and classes under a property decorator count. A name is used if a file of the
    `project` mentions it again.
    """
    used: set[bytes] = set()
    for path in sorted(filter(has_name_for_properties, files)):
        text = _text(path)
        if b"happysim" in text and b"collect=False" not in text:
            declared = dict.fromkeys(filter(None, _DECLARED.findall(text)))
            if declared and not used:
                used = {word for each in project for word in _USED.findall(_text(each))}
            names = [name.decode() for name in declared if name not in used]
            if names and _defined_in(text).intersection(names):
                yield path, names


def _defined_in(source: bytes) -> set[str]:
    """Return the functions and classes of `source`, without those in its strings."""
    try:
        statements = ast.parse(source).body
    except SyntaxError:  # It may be a template, or meant for another Python.
        return set()
    return {node.name for node in statements if isinstance(node, ast.FunctionDef | ast.ClassDef)}
