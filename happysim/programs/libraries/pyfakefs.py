"""pyfakefs, whose files are rejected because all runs of a program would share them."""

from __future__ import annotations

import sys
from typing import Any

from happysim.programs.frames import is_aside, package_of
from happysim.programs.library import Library
from happysim.programs.shims.time_and_random import ProgramSandbox


def _reject(sandbox: ProgramSandbox, real: Any, *args: Any, **kwargs: Any) -> Any:
    # Skip the frame of the shim's wrapper.
    frame: Any = sys._getframe(2)
    while frame.f_back and package_of(frame) in ("pyfakefs", *sys.stdlib_module_names):
        frame = frame.f_back
    if package_of(frame) != "happysim" and not is_aside():
        sandbox.loop.reject(
            "uses the file system of pyfakefs, which all its runs would share",
            "check it without pyfakefs; each run has a virtual disk of its own",
        )
    return real(*args, **kwargs)


DECLARED = [
    Library(
        "pyfakefs",
        shims={
            f"pyfakefs.fake_filesystem:FakeFilesystem.{each}": _reject
            for each in ("make_string_path", "get_open_file")
        },
    )
]
