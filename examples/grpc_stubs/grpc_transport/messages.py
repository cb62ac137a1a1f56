"""What travels between a channel and a server, and how diagrams show it."""

from collections.abc import Callable
from dataclasses import dataclass
from typing import Any, NamedTuple

from grpc import StatusCode


class Metadatum(NamedTuple):
    key: str
    value: str | bytes


@dataclass(frozen=True, repr=False)
class Request:
    """A serialized request. Diagrams show `text`."""

    id: str
    port: str
    path: str
    timeout: float | None
    metadata: tuple[Metadatum, ...]
    data: bytes
    text: str

    def __repr__(self) -> str:
        return self.text


@dataclass(frozen=True, repr=False)
class Reply:
    """A status, and the serialized response if that is OK. Diagrams show `text`."""

    code: StatusCode
    details: str = ""
    data: bytes = b""
    text: str = ""

    def __repr__(self) -> str:
        is_ok = self.code is StatusCode.OK
        return f"({self.text})" if is_ok else f"{self.code.name} {self.details!r}"


class HandlerError(Exception):
    """Carries the `Reply` of a handler that has raised, so that the verdict notes the exception."""


EXPIRED = Reply(StatusCode.DEADLINE_EXCEEDED, "Deadline Exceeded")
UNAVAILABLE = Reply(StatusCode.UNAVAILABLE, "the connection failed")


def fields(message: Any) -> str:
    """Return the fields of `message` as text, also those such as `granted=False` that are unset."""
    if not hasattr(message, "DESCRIPTOR"):
        return repr(message)
    declared = message.DESCRIPTOR.fields
    shown = [each for each in declared if not each.has_presence or message.HasField(each.name)]
    return ", ".join(f"{each.name}={_value(each, getattr(message, each.name))}" for each in shown)


def _value(field: Any, value: Any) -> str:
    if field.enum_type and isinstance(value, int) and value in field.enum_type.values_by_number:
        return str(field.enum_type.values_by_number[value].name)
    if isinstance(value, str | bytes | int | float):
        return repr(value)
    if hasattr(value, "DESCRIPTOR"):
        return f"({fields(value)})"
    if hasattr(value, "keys"):
        field = field.message_type.fields_by_name["value"]
        return f"{{{', '.join(f'{key!r}: {_value(field, value[key])}' for key in sorted(value))}}}"
    return f"[{', '.join(_value(field, each) for each in value)}]"


def convert(function: Callable[[Any], Any] | None, value: Any) -> Any:
    """Apply a serializer or deserializer. Without one, gRPC passes bytes."""
    if (
        function
        and getattr(function, "__name__", "") == "SerializeToString"
        and hasattr(value, "DESCRIPTOR")
    ):
        return value.SerializeToString(deterministic=True)  # Otherwise maps vary between processes.
    return function(value) if function else value
