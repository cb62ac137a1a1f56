"""Makes a `random.Random()` without a seed draw as the functions of `random` do in a simulation.

Its values are then recorded by their sites, and an added draw moves no other. Code that seeds the
generator, or saves its state, relies on its sequence. From then on it is an ordinary one.
"""

from __future__ import annotations

import random  # noqa: TID251 - this module emulates it
from functools import partial
from typing import Any

from happysim.programs.frames import is_aside
from happysim.sandbox.intercept import here
from happysim.sandbox.virtual_system import VirtualSystem

# All other methods of a generator draw through these.
_DRAWING = "random", "getrandbits", "_randbelow"
_OF_STATE = "seed", "getstate", "setstate"


def redirect(generator: random.Random) -> None:
    """Let the running program's scheduler decide the draws of `generator`."""
    kind = type(generator)
    if all(getattr(kind, name) is getattr(random.Random, name) for name in _DRAWING):
        vars(generator).update({name: partial(_draw, generator, name) for name in _DRAWING})
        vars(generator).update({name: partial(_restore, generator, name) for name in _OF_STATE})


def _draw(generator: random.Random, name: str, /, *args: Any) -> Any:
    sandbox = here.sandbox
    if name in vars(generator) and isinstance(sandbox, VirtualSystem) and not is_aside():
        return getattr(sandbox.chosen, name)(*args)
    return getattr(type(generator), name)(generator, *args)


def _restore(generator: random.Random, name: str, /, *args: Any, **kwargs: Any) -> Any:
    for method in (*_DRAWING, *_OF_STATE):
        vars(generator).pop(method, None)
    return getattr(generator, name)(*args, **kwargs)
