"""Hooks that replay the traces outside `testpaths`, and find those that were not replayed.

They apply only if pytest has taken its paths from `testpaths`. Every such run loads this module, so
it imports only what takes no time, and reads only the first bytes of a limited number of files.
"""

from __future__ import annotations

import os
from collections.abc import Iterator
from itertools import islice
from pathlib import Path

import pytest

from happysim.front.discovery.source_files import KEPT_FOLDER, TRACE_FOLDER, begins_like_trace

# The most files and folders that one look for traces visits.
_ENTRIES_MAX = 5000
# The folders outside `testpaths` that are collected if they have traces.
_ADDED = pytest.StashKey[list[Path]]()


def pytest_sessionstart(session: pytest.Session) -> None:
    """Also collect the folder `traces` and that of `--happysim-save`, if they have traces."""
    config = session.config
    added = config.stash[_ADDED] = []
    for name in KEPT_FOLDER, config.getoption("happysim_save"):
        folder = Path(os.path.normpath(config.rootpath / name))
        if not _is_outside_testpaths(folder, config) or not folder.is_relative_to(config.rootpath):
            continue
        above = (each for each in (folder, *folder.parents) if config.rootpath in each.parents)
        if not any(_is_ignored(each, config) for each in above):
            added.append(folder)
            if any(_traces(folder, config)):
                config.args.append(str(folder))


def pytest_ignore_collect(collection_path: Path, config: pytest.Config) -> bool | None:
    """Collect nothing but traces in the added folders."""
    is_added = any(each in collection_path.parents for each in config.stash.get(_ADDED, ()))
    if is_added and collection_path.suffix != ".trace" and collection_path.is_file():
        return True
    return None


def skipped_traces(config: pytest.Config) -> dict[str, str]:
    """Return an error for each folder of the project with traces that pytest has not collected."""
    root, counts = config.rootpath, dict[str, int]()
    for path in _traces(root, config):
        # A trace in an added folder is new, and the next run will collect it.
        if not any(each in path.parents for each in config.stash[_ADDED]):
            top = path.relative_to(root).parts[0]
            counts[top] = counts.get(top, 0) + 1
    errors = {}
    for top, count in counts.items():
        traces = f"1 trace in {top} was" if count == 1 else f"{count} traces in {top} were"
        errors[top] = f"{traces} not replayed; add it to testpaths or norecursedirs"
    return errors


def _is_outside_testpaths(folder: Path, config: pytest.Config) -> bool:
    """Return whether `folder` neither holds one of the collected paths nor is inside one."""
    collected = _collected(config)
    return not any(folder.is_relative_to(e) or e.is_relative_to(folder) for e in collected)


def _collected(config: pytest.Config) -> set[Path]:
    return {Path(os.path.normpath(config.rootpath / each)) for each in config.args}


def _is_ignored(path: Path, config: pytest.Config) -> bool:
    """Return whether pytest would skip `path` even without `testpaths`."""
    if path.name == TRACE_FOLDER:
        return True
    return bool(config.hook.pytest_ignore_collect(collection_path=path, config=config))


def _traces(folder: Path, config: pytest.Config) -> Iterator[Path]:
    """Yield the traces below `folder` that are neither collected nor ignored, nearest first."""
    for path in islice(_entries(folder, config), _ENTRIES_MAX):
        if path.suffix == ".trace" and begins_like_trace(path) and not _is_ignored(path, config):
            yield path


def _entries(folder: Path, config: pytest.Config) -> Iterator[Path]:
    collected, folders = _collected(config), [folder]
    if folder in collected:
        return
    for here in folders:
        if here != folder and _is_ignored(here, config):
            continue
        try:
            with os.scandir(here) as entries:
                for entry in entries:
                    if (path := Path(entry.path)) in collected:
                        continue
                    if entry.is_dir(follow_symlinks=False):
                        folders.append(path)
                    yield path
        except OSError:
            continue  # pytest could not collect it either.
