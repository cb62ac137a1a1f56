"""Finds the mocks and fakes that fixtures have put into libraries before a program begins.

The program may use them without naming them, so they are found through the `mock.patch` and
`MonkeyPatch` objects that installed them.
"""

from __future__ import annotations

import gc
import sys
from collections.abc import Iterator
from functools import wraps
from typing import Any
from weakref import WeakKeyDictionary

from happysim.sandbox.cpython import dict_of
from happysim.sandbox.intercept import here

# By module: its patcher class, and the method after which a patcher may be active. An entry is
# removed once that method is wrapped.
_UNWATCHED = {
    "unittest.mock": ("_patch", "__enter__"),
    "_pytest.monkeypatch": ("MonkeyPatch", "__init__"),
}
_TOOLS = ("_pytest", "happysim")
# An ordered set.
_PATCHERS: WeakKeyDictionary[Any, None] = WeakKeyDictionary()


def patched_values() -> Iterator[Any]:
    """Yield the present value of each attribute that `mock.patch` or `monkeypatch` has replaced."""
    for module in [each for each in _UNWATCHED if each in sys.modules]:
        kind, method = _UNWATCHED.pop(module)
        _watch(getattr(sys.modules[module], kind), method)
    for patcher in list(_PATCHERS):
        held = dict_of(patcher)
        for owner, name, *_ in held.get("_setattr") or [
            (held.get("target"), held.get("attribute"))
        ]:
            if name in dict_of(owner) and _package_of(owner) not in _TOOLS:
                yield dict_of(owner)[name]


def _package_of(owner: Any) -> str:
    space = dict_of(owner)
    return str(space.get("__module__") or space.get("__name__") or type(owner).__module__).split(
        "."
    )[0]


def _watch(kind: type, method: str) -> None:
    """Track the instances of the patcher class `kind`, such as `MonkeyPatch`.

    These are the existing ones, and those whose `method` is later called outside a program.
    """
    real = getattr(kind, method)

    @wraps(real)
    def record(patcher: Any, *args: Any, **kwargs: Any) -> Any:
        if here.sandbox is None:
            _PATCHERS[patcher] = None
        return real(patcher, *args, **kwargs)

    setattr(kind, method, record)
    _PATCHERS.update((each, None) for each in gc.get_referrers(kind) if type(each) is kind)
