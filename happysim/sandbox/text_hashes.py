"""Shows the sandbox each call of `hash` on text, whose result differs between real processes.

The built-in stays the same object, so that names which were bound to it earlier are observed too.
It is redirected only while a program or an adopted object runs, because the search calls it too.
"""

from __future__ import annotations

import sys
import threading
from typing import Any

from happysim.sandbox.cpython import RedirectedBuiltin
from happysim.sandbox.intercept import here


class _Nested(threading.local):
    # How often a `__hash__` has hashed text, which tells its caller that the result is from text.
    count = 0


_NESTED = _Nested()


def _observed_hash(value: Any) -> int:
    count = _NESTED.count
    number: int = HASH_CALLS.real(value)
    sandbox = here.sandbox
    if sandbox is not None and (_NESTED.count > count or _has_text(value)):
        caller = sys._getframe(1)
        if caller.f_code.co_name == "__hash__":
            _NESTED.count += 1
        else:
            sandbox.see_text_hash(caller)
    return number


def _has_text(value: Any) -> bool:
    kind = type(value)
    if issubclass(kind, tuple):
        return any(map(_has_text, tuple.__iter__(value)))
    if issubclass(kind, frozenset):
        return any(map(_has_text, _FROZENSET_ITER(value)))
    return issubclass(kind, (str, bytes))


_FROZENSET_ITER = frozenset.__iter__
# While this is entered, `hash` is observed.
HASH_CALLS = RedirectedBuiltin(hash, _observed_hash)
