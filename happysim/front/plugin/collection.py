"""Decides which files and objects may hold properties, without importing the engine.

Every run of pytest loads this module, so it imports only what takes no time.
"""

from __future__ import annotations

import sys
from pathlib import Path
from types import FunctionType, ModuleType
from typing import Any

import pytest

from happysim.front.discovery.source_files import (
    DECORATORS,
    FOLDER,
    has_name_for_properties,
    mentions_happysim,
    python_files,
)

# By a folder named `properties`: whether a file in it mentions happysim.
_folders = pytest.StashKey[dict[Path, bool]]()


def is_among_properties(path: Path, config: pytest.Config) -> bool:
    """Return True if `path` is a property file, by its name, its folders and their contents."""
    below = path.parts
    if path.is_relative_to(config.rootpath):
        below = path.relative_to(config.rootpath).parts
    if not has_name_for_properties(path) or FOLDER not in below[:-1]:
        return False
    folder = path.parents[len(below) - 2 - below.index(FOLDER)]
    known = config.stash.setdefault(_folders, {})
    if folder not in known:
        # An unrelated package may have this name, and must not be imported.
        known[folder] = any(map(mentions_happysim, python_files(folder)))
    return known[folder]


def is_test_file(path: Path, config: pytest.Config) -> bool:
    """Return True if `path` matches pytest's patterns for test files."""
    return any(path.match(pattern) for pattern in config.getini("python_files"))


def may_hold_property(value: Any, defining: ModuleType) -> bool:
    """Return whether `value` is or contains a property, or results from a bare `@always`.

    `defining` is the module that defines the class `Property`.
    """
    kind = type(value)
    if kind is FunctionType:
        return str(value.__module__).startswith(DECORATORS)
    if kind is staticmethod:
        return may_hold_property(value.__func__, defining)
    if issubclass(kind, type):
        return may_hold_property(dict(vars(value)), defining)
    members = value.values() if kind is dict else value if kind in (list, tuple) else [value]
    suites = sys.modules.get("happysim.spec.suite")
    kinds = (defining.Property, suites.Suite) if suites else defining.Property
    return any(issubclass(type(each), kinds) for each in members)
