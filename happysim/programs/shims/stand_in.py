"""Installs a shim: a function that is replaced while a program runs, and is real elsewhere."""

from __future__ import annotations

import os
from builtins import id
from collections.abc import Callable
from functools import partial, update_wrapper
from typing import Any

from happysim.programs.shims.time_and_random import ProgramSurroundings
from happysim.sandbox.intercept import REPLACED, here


def stand_in(owner: Any, name: str, instead: Callable[..., Any]) -> None:
    """In a program `instead` is called, with its surroundings and the real one first."""
    real = getattr(owner, name)

    def call(*args: Any, **how: Any) -> Any:
        around = here.surroundings
        if type(around) is ProgramSurroundings:
            return instead(around, real, *args, **how)
        return real(*args, **how)

    made = update_wrapper(call if isinstance(owner, type) else _Function(call), real, updated=())
    setattr(owner, name, made)
    for able in (os.supports_fd, os.supports_dir_fd, os.supports_follow_symlinks):
        if real in able:
            able.add(made)
    if not isinstance(owner, type):
        made.__module__ = owner.__name__
        if not isinstance(real, type):
            REPLACED[id(real)] = made


class _Function(partial[Any]):
    """As one written in C, it does not bind in a class, and is pickled by its name."""

    __name__: str

    def __get__(self, *owner: Any) -> _Function:
        return self

    def __reduce__(self) -> str:
        return self.__name__
