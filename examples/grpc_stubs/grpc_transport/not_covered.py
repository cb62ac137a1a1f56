"""The error for the parts of gRPC that this transport lacks."""

from functools import partial
from typing import Any, NoReturn

from happysim import ProgramError


class NotCovered(ProgramError, AssertionError):
    """Ends the check. It is an assertion too, so the program cannot hide it by catching it."""


def reject(feature: str, *args: Any, **kwargs: Any) -> NoReturn:
    raise NotCovered(f"grpc_transport does not cover {feature}; add that there, or mock it")


class Partial:
    """Rejects the methods of gRPC's class that a subclass lacks."""

    def __getattr__(self, name: str) -> Any:
        if name.startswith("_"):
            raise AttributeError(name)
        return partial(reject, f"{type(self).__name__}.{name}()")
