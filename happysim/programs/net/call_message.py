"""`CallMessage`: a request or reply of `happysim.rpc`, with a copy of its values.

Plain data is copied by `freeze`, whose result depends on neither the hash seed nor the version of
Python. A protobuf message is serialized, and any other object is pickled.
"""

from __future__ import annotations

import io
import pickle
import re
import zlib
from contextlib import suppress
from dataclasses import dataclass
from types import MemberDescriptorType
from typing import Any, NamedTuple

from happysim.content.describe import describe
from happysim.content.freeze import freeze, freeze_as_atom, thaw
from happysim.errors import FreezeError

CALLS, RETURNS, RAISES = "calls", "returns", "raises"
# Addresses differ between runs, and protobuf ends each field with a line break.
_NOISE = re.compile(r" at 0x[0-9a-f]+|\n(?=[],)]|$)")


class _Packed(NamedTuple):
    """A value of the class `kind` that `freeze` rejects: its packed parts, or its bytes."""

    kind: Any
    content: Any


def pack(value: Any) -> Any:
    """Return an immutable copy of `value`. Raises whatever `pickle` raises if there is none."""
    try:
        return freeze(value)
    except FreezeError:
        kind = type(value)
    if kind in (list, tuple, dict):
        return _Packed(kind, tuple(map(pack, value.items() if kind is dict else value)))
    if isinstance(value, Exception):
        with suppress(Exception):  # Otherwise its own `__reduce__` may know how to copy it.
            return _pack_error(value)
    if hasattr(kind, "SerializeToString"):
        return _Packed(kind, value.SerializeToString(deterministic=True))
    pickler = pickle.Pickler(written := io.BytesIO(), 4)
    pickler.fast = True  # Otherwise the bytes depend on which equal strings are one object.
    pickler.dump(value)
    return _Packed(object, written.getvalue())


def _pack_error(error: Exception) -> _Packed:
    """Pack `error`, with the slots that its `args` do not restore, such as a `filename`."""
    kind = type(error)
    content = pack(error.args), pack(vars(error))
    bare = unpack(_Packed(kind, content))
    members = (each for base in kind.__mro__ for each in vars(base).values())
    names = {each.__name__ for each in members if type(each) is MemberDescriptorType}
    # As `pickle` does, leave out the context, and the object that has lacked an attribute.
    names -= {"__suppress_context__", "obj" if issubclass(kind, AttributeError) else ""}
    ours, bares = ([pack((n, getattr(e, n, None))) for n in sorted(names)] for e in (error, bare))
    return _Packed(kind, (*content, *(each for each in ours if each not in bares)))


def unpack(packed: Any) -> Any:
    """Return a new value from the result of `pack`."""
    if type(packed) is not _Packed:
        return thaw(packed)
    kind, content = packed
    if issubclass(kind, Exception):  # Its constructor need not accept its `args`.
        made: Any = kind.__new__(kind, *unpack(content[0]))
        made.args, made.__dict__, *slots = map(unpack, content)
        for name, each in slots:
            setattr(made, name, each)
        return made
    if type(content) is tuple:
        return kind(map(unpack, content))
    return pickle.loads(content) if kind is object else kind.FromString(content)


@dataclass(frozen=True)
class CallMessage:
    """The payload of a datagram that `kind`: calls `method`, returns from it, or raises in it.

    `packed` has the positional and keyword arguments, the result, or the exception. A reply repeats
    the `number` of its call, which is unique among the caller's calls, also across its restarts. It
    is 0 for a one-way call.
    """

    kind: str
    number: int
    method: str
    packed: Any

    def __str__(self) -> str:
        value = unpack(self.packed)
        if self.kind == CALLS:
            parts = [*map(repr, value[0]), *(f"{key}={each!r}" for key, each in value[1].items())]
        text = f"({', '.join(parts)})" if self.kind == CALLS else f" {self.kind} {value!r}"
        return self.method + re.sub(r"\n *", " ", _NOISE.sub("", text))

    def __repr__(self) -> str:
        """Return the text by which states and traces distinguish messages."""
        if type(self.packed) is _Packed:  # The `repr` of an object may show only a part of it.
            return f"<{self.number} {self} {zlib.crc32(ascii(self.packed).encode()):x}>"
        return f"<{self.number} {self.method} {self.kind} {describe(self.packed)}>"


freeze_as_atom(CallMessage)
