"""Puts the files of a program's log handlers on its virtual disk; see `sandbox/log_files.py`.

They exist there, but get no records.
"""

from __future__ import annotations

import os
from contextlib import AbstractContextManager
from pathlib import Path
from typing import Any

from happysim.content.overriding import overriding
from happysim.programs.frames import callers, package_of
from happysim.programs.shims.files.overlay import status_of
from happysim.programs.shims.files.virtual_disk import VirtualDisk, disk_of
from happysim.programs.shims.log_setup import is_called_by_user
from happysim.sandbox.intercept import sandboxed

_IMPORTERS = frozenset({"importlib", "_frozen_importlib", "_frozen_importlib_external"})


class VirtualLogs:
    """The `LogDisk` of the run in `sandbox`."""

    def __init__(self, sandbox: Any) -> None:
        self._sandbox = sandbox

    @property
    def _disk(self) -> VirtualDisk:
        return sandboxed(None, disk_of, self._sandbox)

    def takes_new_handler(self) -> bool:
        """See `LogDisk`. An import or a framework may set up its logging only in the first run."""
        return is_called_by_user() and _IMPORTERS.isdisjoint(map(package_of, callers()))

    def taking_changes(self) -> AbstractContextManager[object]:
        """See `LogDisk`."""
        return overriding(self._disk, "takes_logs", True)

    def open_log(self, path: str, mode: str) -> None:
        """See `LogDisk`. An old log is not copied, because it may be large."""
        disk = self._disk
        real_path = sandboxed(None, os.path.realpath, path)
        disk.loop.config.notes.log_files.add(real_path)
        # A handler with `delay=True` opens its file only in the runs whose output is shown.
        if not disk.takes_logs or ("a" in mode and Path(path).exists()):
            return
        if "w" in mode:
            sandboxed(None, _hide_real_file, disk, real_path)
        Path(path).open(mode).close()


def _hide_real_file(disk: VirtualDisk, path: str) -> None:
    if not disk.overlay.owns(path) and status_of(path) is not None:
        disk.overlay.claim(path)
