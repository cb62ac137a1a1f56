"""PostgreSQL's wire protocol, version 3: framing, and the fields that happysim reads or writes.

Source: PostgreSQL's manual, "Frontend/Backend Protocol", "Message Formats".
"""

from __future__ import annotations

import struct
from collections.abc import Iterable, Iterator, Sequence
from typing import NamedTuple
from zlib import crc32

from happysim.programs.packets import End

# From a client.
QUERY, PARSE, BIND, DESCRIBE, EXECUTE, CLOSE, SYNC, FLUSH = (bytes([each]) for each in b"QPBDECSH")
COPY_DATA, COPY_DONE, COPY_FAIL, CALL, TERMINATE = (bytes([each]) for each in b"dcfFX")
# The next three are happysim's own, and are never sent to PostgreSQL. This one repeats the `PARSE`
# message of the statement that is bound next.
REMINDER = b"#"
# A BEGIN that comes with the first statement of its transaction, and gets no reply.
DEFERRED = b"!"
# Makes the implicit commit of the request that follows a step of its own.
LATE = b"+"
# From the server.
READY, ERROR, NOTICE, COMPLETE, ROW, COLUMNS, NOTIFY = (bytes([each]) for each in b"ZENCDTA")
KEY, PARAMETER, PARAMETER_TYPES, COPY_IN = (bytes([each]) for each in b"KStG")
# The reply to an `EXECUTE` that has got as many rows as it asked for.
SUSPENDED = b"s"
# The transaction status in `READY`.
IDLE, IN_TRANSACTION, FAILED = b"I", b"T", b"E"
# The codes that replace the protocol version in a first message.
CANCEL_CODE, SSL_CODE, GSS_CODE = (struct.pack("!HH", 1234, each) for each in (5678, 5679, 5680))
VERSION = struct.pack("!HH", 3, 0)

Message = tuple[bytes, bytes]
Row = tuple[bytes | None, ...]


class Parse(NamedTuple):
    """A Parse message, which prepares a statement. A type that is 0 or missing is inferred."""

    name: bytes
    sql: bytes
    types: tuple[int, ...] = ()

    @classmethod
    def of(cls, body: bytes) -> Parse:
        name, sql, rest = body.split(b"\0", 2)
        return cls(name, sql, numbers(rest, "I"))

    def body(self) -> bytes:
        types = struct.pack(f"!H{len(self.types)}I", len(self.types), *self.types)
        return b"%b\0%b\0%b" % (self.name, self.sql, types)


class Bind(NamedTuple):
    """A Bind message: the parameter `values` for statement `name`, and which are binary."""

    name: bytes
    values: Row
    formats: tuple[int, ...]

    @classmethod
    def of(cls, body: bytes) -> Bind:
        _, name, rest = body.split(b"\0", 2)
        formats = numbers(rest, "H")
        values = row_of(rest[2 + 2 * len(formats) :])
        return cls(name, values, formats if len(formats) > 1 else (formats or (0,)) * len(values))


def message(kind: bytes, body: bytes = b"") -> bytes:
    """Frame `body` as a message with the type byte `kind`, which is b"" for a startup packet."""
    return kind + (len(body) + 4).to_bytes(4) + body


def joined(found: Iterable[Message]) -> bytes:
    """Encode the messages `found`, each a kind and a body, as one byte string."""
    return b"".join(message(*each) for each in found)


def messages(data: bytes | bytearray) -> Iterator[Message]:
    """Yield the kind and the body of each complete message in `data`."""
    at, size = 0, len(data)
    while at + 5 <= size and (end := at + 1 + int.from_bytes(data[at + 1 : at + 5])) <= size:
        yield bytes(data[at : at + 1]), bytes(data[at + 5 : end])
        at = max(end, at + 5)


def length(found: Iterable[Message]) -> int:
    """Return the size of the messages `found` on the wire, in bytes."""
    return sum(len(body) + 5 for _, body in found)


def is_first(data: bytes) -> bool:
    """Return whether `data` begins with a message without a type byte, such as a startup packet."""
    return data[:1] == b"\0"


def numbers(data: bytes, form: str) -> tuple[int, ...]:
    """Unpack a 16-bit count from `data`; return that many items of the `struct` code `form`."""
    return struct.unpack_from(f"!{int.from_bytes(data[:2])}{form}", data, 2)


def row_of(data: bytes) -> Row:
    """Return the column values in `data`, the body of a DataRow message. NULL is None."""
    found, at = [], 2
    for _ in range(int.from_bytes(data[:2])):
        size = int.from_bytes(data[at : at + 4], signed=True)
        found.append(None if size < 0 else data[at + 4 : at + 4 + size])
        at += 4 + max(size, 0)
    return tuple(found)


def columns_of(body: bytes) -> list[tuple[int, int, int]]:
    """Parse the `body` of a RowDescription message.

    Return for each column: the offset in `body` of its table's OID, its type OID, and its format.
    """
    found, at = [], 2
    for _ in range(int.from_bytes(body[:2])):
        at = body.index(0, at) + 1
        found.append((at, *struct.unpack_from("!6xI6xH", body, at)))
        at += 18
    return found


def fields_of(body: bytes) -> dict[bytes, bytes]:
    """Return the fields of an `ERROR` or a `NOTICE`: b"C" is its SQLSTATE, and b"M" its text."""
    return {each[:1]: each[1:] for each in body.split(b"\0") if each}


def startup_parameters(packet: bytes) -> dict[bytes, bytes]:
    """Return the parameters in a startup packet."""
    words = packet[8:].split(b"\0")
    return {name: value for name, value in zip(words[::2], words[1::2], strict=False) if name}


def query(sql: bytes) -> bytes:
    """Return a Query message for `sql`, in the simple query protocol."""
    return message(QUERY, sql + b"\0")


def execution(name: bytes, values: Sequence[bytes | None] = ()) -> bytes:
    """Return the messages that run the statement `name` on `values`, all in text format."""
    sized = (b"\xff" * 4 if each is None else len(each).to_bytes(4) + each for each in values)
    body = b"\0%b\0\0\0%b%b\0\0" % (name, len(values).to_bytes(2), b"".join(sized))
    return joined([(BIND, body), (DESCRIBE, b"P\0"), (EXECUTE, bytes(5))])


def pid_of(end: End) -> int:
    """Return the process id that a program sees for the backend of the connection `end`."""
    return 10_000 + crc32(f"{end.client} {end.number}".encode()) % 4_000_000
