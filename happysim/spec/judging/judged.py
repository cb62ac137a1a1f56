"""What this package uses of a `Property`, which imports it."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, Protocol

from happysim.spec.judging.sort import Sort


class Judged(Protocol):
    """A `Property`, which explains these members."""

    sort: Sort
    name: str

    @property
    def function(self) -> Callable[..., Any]: ...
    @property
    def sandbox(self) -> Any: ...
    @property
    def is_of_deadlock(self) -> bool: ...
    @property
    def is_of_liveness(self) -> bool: ...
    def judge(self, *worlds: Any) -> str | None: ...
