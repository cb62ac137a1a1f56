"""Rolling upgrades: converts the fields of a node that restarts as another class."""

from __future__ import annotations

from itertools import compress

from happysim.content.freeze import (
    Frozen,
    freeze,
    thaw,
)
from happysim.errors import (
    ProtocolError,
)
from happysim.model.node import Node
from happysim.sandbox.rejecting_sandbox import RejectingSandbox
from happysim.step.node_fields import freeze_fields


def upgrade_defaults(
    name: str, old: type[Node], made_with: tuple[Frozen, ...], kind: type[Node]
) -> tuple[Frozen, ...]:
    """Return the initial fields of the node `name` after an upgrade from class `old` to `kind`.

    A volatile field that both classes have keeps its constructor argument, from `made_with`.
    """
    try:
        made = kind(name)
        fresh = freeze_fields(made, name, f"{kind.__name__}({name!r})")
    except TypeError as error:
        raise ProtocolError(
            f"upgrade of {name}: {kind.__name__}({name!r}) cannot be created: "
            f"{error}; give its fields defaults"
        ) from None
    mine = dict(zip(old.happysim_fields, made_with, strict=True))
    pairs = zip(kind.happysim_fields, fresh, kind.happysim_durable, strict=True)
    return tuple(default if keep else mine.get(field, default) for field, default, keep in pairs)


def migrated_fields(
    old: type[Node],
    fields: tuple[Frozen, ...],
    new: type[Node],
    defaults: tuple[Frozen, ...],
    sandbox: RejectingSandbox,
) -> tuple[Frozen, ...]:
    """Convert the `fields` of a crashed node from the class `old` to the class `new`.

    Durable fields carry over by name, or through `new.migrate`, which runs in `sandbox`. Ghost
    fields of both classes carry over too, and all other fields get their `defaults`.
    """
    old_durable, new_durable = _durable_names(old), _durable_names(new)
    pairs = list(zip(old.happysim_fields, fields, strict=True))
    carried = {name: thaw(value) for name, value in pairs if name in old_durable}
    migrate = getattr(new, "migrate", None)
    if migrate is None:
        carried = {name: each for name, each in carried.items() if name in new_durable}
    else:
        carried = sandbox.run(migrate, carried)
    unknown = sorted(set(carried) - set(new_durable))
    if unknown:
        raise ProtocolError(
            f"{sandbox.where}: it returned {', '.join(unknown)}; the durable fields of "
            f"{new.__name__} are {', '.join(new_durable) or 'none'}"
        )
    ghosts = old.happysim_ghosts & new.happysim_ghosts
    for name, value in pairs:
        if name in ghosts:
            carried[name] = thaw(value)
    return tuple(
        freeze(carried[name], f"{sandbox.where}: {name}") if name in carried else default
        for name, default in zip(new.happysim_fields, defaults, strict=True)
    )


def _durable_names(kind: type[Node]) -> tuple[str, ...]:
    return tuple(compress(kind.happysim_fields, kind.happysim_durable))
