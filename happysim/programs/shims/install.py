"""Installs a shim: a function that is replaced while a program runs, and is real elsewhere."""

from __future__ import annotations

import inspect
import os
from builtins import id
from collections.abc import Callable
from functools import partial, update_wrapper
from typing import Any

from happysim.programs.shims.shim_errors import reject_if_accident
from happysim.programs.shims.time_and_random import ProgramSandbox
from happysim.sandbox.intercept import REPLACED, here


def install_shim(owner: Any, name: str, instead: Callable[..., Any]) -> None:
    """Permanently replace the function `owner.name` by one that calls `instead` inside a program.

    The call is `instead(sandbox, real, *args, **kwargs)`, and `real` is the original function.
    Outside a program, the original is called directly.
    """
    real = getattr(owner, name)

    def call(*args: Any, **kwargs: Any) -> Any:
        sandbox = here.sandbox
        if type(sandbox) is not ProgramSandbox:
            return real(*args, **kwargs)
        try:
            return instead(sandbox, real, *args, **kwargs)
        except Exception as error:
            reject_if_accident(sandbox.loop, error)
            has_entered = bool(error.__traceback__ and error.__traceback__.tb_next)
            if type(error) is TypeError and not has_entered and _accepts(real, args, kwargs):
                what = f"calls {name}() with arguments that are not emulated"
                sandbox.loop.reject(what, "omit them, or report this as a happysim issue")
            raise

    made = update_wrapper(call if isinstance(owner, type) else _Function(call), real, updated=())
    setattr(owner, name, made)
    for able in (
        os.supports_fd,
        os.supports_dir_fd,
        os.supports_follow_symlinks,
        os.supports_effective_ids,
    ):
        if real in able:
            able.add(made)
    if not isinstance(owner, type):
        made.__module__ = owner.__name__
        if not isinstance(real, type):
            REPLACED[id(real)] = made


def _accepts(function: Any, args: tuple[Any, ...], kwargs: dict[str, Any]) -> bool:
    """Return False if the signature of `function` is known to reject these arguments."""
    try:
        inspect.signature(function).bind(*args, **kwargs)
    except TypeError:
        return False
    except ValueError:  # It is written in C, and has no signature.
        pass
    return True


class _Function(partial[Any]):
    """A function that, like one in C, does not bind in a class and is pickled by name."""

    __name__: str

    def __get__(self, *owner: Any) -> _Function:
        return self

    def __reduce__(self) -> str:
        return self.__name__
