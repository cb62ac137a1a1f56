"""What a host's methods return for a handler to await: a `Wait` or a `Lock`."""

from __future__ import annotations

from collections.abc import Generator
from dataclasses import dataclass
from types import CodeType
from typing import Any, NoReturn

from happysim.model.waiting.host import Misuse


class Wait:
    """A call of the host's `method` with `arguments`, made at that `line` of `code`.

    It has no effect until it is awaited. `function` is the condition of `until` or of `call_all`.
    """

    __slots__ = ("arguments", "code", "function", "line", "method")

    method: str
    arguments: tuple[Any, ...]
    function: Any
    code: CodeType
    line: int

    def __repr__(self) -> str:
        return f"<host.{self.method}(...), not awaited>"

    def __await__(self) -> Generator[Any, Any, Any]:
        raise Misuse("only an `async def` method of a node can await its host")


@dataclass(frozen=True)
class Lock:
    """The lock `name` of a node. It is plain data, because its holder keeps it in a local."""

    name: Any

    def _reject(self, *arguments: object) -> NoReturn:
        raise Misuse(
            "use a lock only as `async with host.lock():`, in an `async def` method of its node"
        )

    __enter__ = __exit__ = __aenter__ = __aexit__ = acquire = release = locked = _reject
