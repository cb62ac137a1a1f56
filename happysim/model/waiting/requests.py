"""`RemoteRequest`: the base of the message classes that `@remote` makes."""

from __future__ import annotations

from typing import ClassVar, Generic, TypeVar

_Result_co = TypeVar("_Result_co", covariant=True)


class RemoteRequest(Generic[_Result_co]):
    """A message that asks for a call of a remote method, such as `Store.get("k")`.

    Its fields are the method's parameters, and its type argument is the method's result.
    """

    # For errors about a receiver, which are also raised in models that never import this class.
    happysim_is_request: ClassVar[bool] = True
    # The class that defines the method.
    happysim_owner: ClassVar[type]
