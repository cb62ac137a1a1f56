"""`overriding`: sets an attribute for the duration of a `with` block."""

from __future__ import annotations


class overriding:
    """Set the attribute `name` of `owner` to `value` in the block, and then restore the old value.

    It is a class, because `contextmanager` is slower, and cannot pass on a frozen exception.
    """

    def __init__(self, owner: object, name: str, value: object) -> None:
        self._owner, self._name, self._value = owner, name, value

    def __enter__(self) -> None:
        self._before = getattr(self._owner, self._name)
        setattr(self._owner, self._name, self._value)

    def __exit__(self, *error: object) -> None:
        setattr(self._owner, self._name, self._before)
