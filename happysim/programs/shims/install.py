"""Installs a shim: a function that is replaced while a program runs, and is real elsewhere."""

from __future__ import annotations

import inspect
import os
import select
from builtins import id
from collections.abc import Callable
from functools import partial, update_wrapper
from typing import Any

from happysim.programs.shims.shim_errors import reject_if_accident
from happysim.programs.shims.time_and_random import ProgramSandbox
from happysim.sandbox.annotations import signature
from happysim.sandbox.cpython import attribute_writer, is_immutable
from happysim.sandbox.early_bindings import METHOD_SHIMS
from happysim.sandbox.intercept import by_name, here
from happysim.sandbox.patching import PATCHES, SHIMS, Patch, Replacement, register

_SUPPORTS = (
    os.supports_fd,
    os.supports_dir_fd,
    os.supports_follow_symlinks,
    os.supports_effective_ids,
)


def install_shim(owner: Any, name: str, instead: Callable[..., Any]) -> None:
    """Replace the function `owner.name`, during checks, by one that calls `instead` in a program.

    The call is `instead(sandbox, real, *args, **kwargs)`, and `real` is the original function.
    Outside a program, the original is called directly.
    """
    patch = Replacement(SHIMS, owner, name, partial(_shim, owner, name, instead))
    if isinstance(owner, type) and is_immutable(owner):
        patch.write = attribute_writer(owner, name)
    PATCHES.add(patch, patch)


def install_shim_at(owner: Any, path: str, instead: Callable[..., Any]) -> None:
    """Like `install_shim`, for a dotted `path`, which another version of a library may lack."""
    *owners, name = path.split(".")
    for each in owners:
        owner = getattr(owner, each, None)
    if owner is not None and hasattr(owner, name):
        install_shim(owner, name, instead)


def _shim(owner: Any, name: str, instead: Callable[..., Any], real: Any) -> Any:
    if isinstance(real, staticmethod | classmethod):
        real = real.__get__(None, owner)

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
    for able in _SUPPORTS:
        if real in able:
            PATCHES.add((id(able), made), _membership(able, made))
    if not isinstance(owner, type):
        made.__module__ = owner.__name__
        # Code may need a class as a base or in `isinstance`, but only calls those of `select`.
        if not isinstance(real, type) or owner is select:
            register(real, made)
    elif inspect.isfunction(real):
        METHOD_SHIMS[id(real)] = made
    return made


def _membership(able: set[Any], shim: Any) -> Patch:
    """Return the patch that makes `shim` a member of `able`, a set such as `os.supports_fd`."""

    def write(is_member: bool) -> None:
        able.add(shim) if is_member else able.discard(shim)

    return Patch(SHIMS, partial(able.__contains__, shim), write, False, True)


def _accepts(function: Any, args: tuple[Any, ...], kwargs: dict[str, Any]) -> bool:
    """Return False if the signature of `function` is known to reject these arguments."""
    try:
        signature(function).bind(*args, **kwargs)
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

    def __deepcopy__(self, memo: object = None) -> _Function:
        return self

    __copy__ = __deepcopy__

    def __reduce__(self) -> Any:
        return by_name(self.__module__, self.__name__)
