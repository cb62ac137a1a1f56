"""Hazard: a known bug in a protocol, and the properties that catch it."""

from __future__ import annotations

from dataclasses import dataclass

from happysim.spec.property import Property, PropertyError


@dataclass(frozen=True)
class Hazard:
    """A known bug in a protocol, with the properties that catch it.

    `happysim list --hazards` prints these.

    Args:
        number: Its number in the catalogue.
        protocol: The name of the protocol.
        mistake: A one-line description of the bug.
        caught_by: One or more `must_break` properties over a variant with the bug. Each should be a
            property that the correct protocol satisfies.

    Raises:
        PropertyError: If no property is given, or one is not `must_break`.
    """

    number: int
    protocol: str
    mistake: str
    caught_by: tuple[Property, ...]

    def __init__(self, number: int, protocol: str, mistake: str, *caught_by: Property) -> None:
        vars(self).update(number=number, protocol=protocol, mistake=mistake, caught_by=caught_by)
        if not caught_by:
            raise PropertyError(f"hazard {number}: nothing catches it; name a property")
        for prop in caught_by:
            if not isinstance(prop, Property) or not prop.must_break:
                raise PropertyError(f"hazard {number}: {prop!r} is not a must_break property")
