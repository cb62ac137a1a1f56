"""pytest: keeps the changes that `monkeypatch` makes in a program private to one run.

`shims/captures.py` does the same for `caplog`, and `heap/fixture_patches.py` finds the patches that
fixtures made before the program began.
"""

from __future__ import annotations

import sys
from pkgutil import resolve_name
from typing import Any

from happysim.programs.heap.fingerprint_rules import constant
from happysim.programs.library import Library
from happysim.programs.shims.time_and_random import ProgramSandbox


def _patch_attribute(
    sandbox: ProgramSandbox, real: Any, patcher: Any, target: Any, *rest: Any, **kwargs: Any
) -> Any:
    """Track the attribute that `MonkeyPatch.setattr` or `delattr` changes, then call `real`."""
    _copy_undo_lists(sandbox, patcher)
    if isinstance(target, str) and "." in target:
        path, _, name = target.rpartition(".")
        sandbox.patches.follow(resolve_name(path), name)
    else:
        sandbox.patches.follow(target, rest[0] if rest else kwargs.get("name", ""))
    return real(patcher, target, *rest, **kwargs)


def _patch_item(sandbox: ProgramSandbox, real: Any, patcher: Any, *rest: Any, **kwargs: Any) -> Any:
    """Call `MonkeyPatch.setitem`, `delitem` or `undo`, and track a change to `sys.modules`."""
    _copy_undo_lists(sandbox, patcher)
    arguments = dict(zip(("dic", "name"), rest, strict=False)) | kwargs
    # A program may have a view of `sys.modules`, with the same bound methods.
    is_modules = getattr(arguments.get("dic"), "__len__", None) == sys.modules.__len__
    if is_modules and "name" in arguments:
        sandbox.patches.follow(sys.modules, arguments["name"])
    return real(patcher, *rest, **kwargs)


def _copy_undo_lists(sandbox: ProgramSandbox, patcher: Any) -> None:
    """Give the run its own copy of the undo lists of `patcher`."""
    for kept in ("_setattr", "_setitem"):
        if sandbox.patches.follow(patcher, kept):
            setattr(patcher, kept, list(getattr(patcher, kept)))
    for owner, name, _ in patcher._setattr:
        sandbox.patches.follow(owner, name)


DECLARED = [
    Library(
        "pytest",
        is_tool=True,
        shims={
            "pytest:MonkeyPatch.setattr": _patch_attribute,
            "pytest:MonkeyPatch.delattr": _patch_attribute,
            "pytest:MonkeyPatch.setitem": _patch_item,
            "pytest:MonkeyPatch.delitem": _patch_item,
            "pytest:MonkeyPatch.undo": _patch_item,
        },
    ),
    Library(
        "_pytest",
        is_tool=True,
        fingerprint_rules={
            "_pytest.capture.EncodedFile": constant,
            "_pytest.fixtures.FixtureRequest": constant,
            "_pytest.logging.DatetimeFormatter": constant,
            "_pytest.logging.LogCaptureFixture": constant,
            "_pytest.monkeypatch.MonkeyPatch": constant,
        },
    ),
]
