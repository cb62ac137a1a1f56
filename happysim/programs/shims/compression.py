"""Shims for zlib's streams, whose state is in C. Each is hashed by the calls made on it."""

from __future__ import annotations

from collections.abc import Callable
from hashlib import blake2b
from typing import Any

from happysim.programs.frames import is_aside
from happysim.programs.shims.time_and_random import ProgramSandbox


def _digest(before: bytes, name: str, args: tuple[Any, ...], kwargs: dict[str, Any]) -> bytes:
    made = blake2b(before + f"{name} {sorted(kwargs)}".encode(), digest_size=16)
    for each in (*args, *(kwargs[key] for key in sorted(kwargs))):
        data = repr(each).encode() if isinstance(each, int | None) else bytes(each)
        made.update(len(data).to_bytes(8) + data)
    return made.digest()


class _Stream:
    """Wraps the zlib stream `real`, and is hashed by `history`, a hash of the calls made on it."""

    happysim_unhashed = ("_real",)

    def __init__(self, real: Any, history: bytes) -> None:
        self._real, self._history = real, history

    def _call(self, name: str, args: tuple[Any, ...], kwargs: dict[str, Any]) -> Any:
        try:
            return getattr(self._real, name)(*args, **kwargs)
        except TypeError:
            args, kwargs = (), {}
            raise
        finally:
            self._history = _digest(self._history, name, args, kwargs)

    def flush(self, *args: Any) -> Any:
        return self._call("flush", args, {})

    def copy(self, *memo: Any) -> _Stream:
        return type(self)(self._real.copy(), self._history)

    __copy__ = __deepcopy__ = copy


class _Compressor(_Stream):
    def compress(self, *args: Any) -> Any:
        return self._call("compress", args, {})


class _Decompressor(_Stream):
    eof = property(lambda self: self._real.eof)
    unused_data = property(lambda self: self._real.unused_data)
    unconsumed_tail = property(lambda self: self._real.unconsumed_tail)

    def decompress(self, *args: Any, **kwargs: Any) -> Any:
        return self._call("decompress", args, kwargs)


def _shim_of(kind: type[_Stream]) -> Callable[..., Any]:
    def create(sandbox: ProgramSandbox, real: Any, *args: Any, **kwargs: Any) -> Any:
        made = real(*args, **kwargs)
        return made if is_aside() else kind(made, _digest(b"", "", args, kwargs))

    return create


SHIMS = {
    "zlib:compressobj": _shim_of(_Compressor),
    "zlib:decompressobj": _shim_of(_Decompressor),
}
