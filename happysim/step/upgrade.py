"""Rolling upgrades: converts the fields of a node that restarts as another class."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from itertools import compress
from typing import Any, Self

from happysim.content.freeze import Frozen, freeze, thaw
from happysim.errors import HappysimError, ProtocolError
from happysim.model.disk import Image
from happysim.model.node import Node
from happysim.sandbox.panics import exception_or_panic
from happysim.sandbox.rejecting_sandbox import RejectingSandbox
from happysim.step.local_step import DOWN, Event, NodeState, Version
from happysim.step.node_fields import freeze_fields
from happysim.step.node_setup import NodeSetup

# More calls than any run makes.
_CALLS_PER_VERSION = 10**9


class NodeUpgrades(NodeSetup):
    """The part of `NodeProcess` for a node that may restart as another class."""

    upgrades: tuple[Self, ...]

    def __post_init__(self: Self) -> None:
        super().__post_init__()
        # A process for each class that the node may restart as; see `Faults.upgrades`.
        self.upgrades = tuple(
            self._process_for(kind) for name, kind in self.faults.upgrades if name == self.name
        )

    @property
    def versions(self) -> tuple[Self, ...]:
        """This process, and that of each class that the node may be upgraded to."""
        return self, *self.upgrades

    def _process_for(self, new_kind: type[Node]) -> Self:
        """Return the process of this node after an upgrade to the class `new_kind`."""
        return replace(
            self,
            kind=new_kind,
            made_with=upgrade_defaults(self.name, self.kind, self.made_with, new_kind),
            site=self.site.copy(),
            faults=replace(self.faults, upgrades=()),
        )

    def at(self, state: NodeState) -> Self:
        """Return the process for the node's class in `state`: itself, unless it was upgraded."""
        return self.upgrades[state.version - 1] if self.upgrades and state.version else self

    def upgraded(self, state: NodeState, number: int) -> NodeState:
        """Return the crashed `state` converted to upgrade `number`, copying durable fields by name.

        Raises `ProtocolError` if the new class's `migrate` raises, or returns a name that is not
        one of its durable fields.
        """
        old = self.at(state)
        new = self.upgrades[number - 1]
        sandbox = new._sandbox_of("migrate")
        after = NodeState(DOWN, (), version=number, full=state.full, network=state.network)
        # The new class may be given a backup from before the upgrade, and migrates that too.
        backups = []
        for backup in state.backups:
            restored = old.disk.holding(state, backup).fields
            fields = migrated_fields(old.kind, restored, new.kind, new.made_with, sandbox)
            backups.append(Image(new.disk.values(fields)))
        fields = migrated_fields(old.kind, state.fields, new.kind, new.made_with, sandbox)
        if self._has_lost_call_numbers(state) and new.kind.happysim_routines is not None:
            fields = _with_fresh_call_numbers(new.kind, fields, number)
        after = after._replace(fields=fields, backups=tuple(dict.fromkeys(backups)))
        return new.disk.tracked(after)

    def _has_lost_call_numbers(self, state: NodeState) -> bool:
        """Return whether an earlier class could make calls, and that of `state` has no record."""
        versions = self.versions[: state.version + 1]
        *earlier, waits = [version.kind.happysim_routines is not None for version in versions]
        return any(earlier) and not waits

    def _upgrades(self, state: NodeState) -> list[Event]:
        return [
            Event("restart", Version(number, upgrade.kind.__name__))
            for number, upgrade in enumerate(self.upgrades, 1)
            if number > state.version
        ]

    def _needs_newer_class(self, state: NodeState, event: Event) -> bool:
        """Return whether the node was upgraded before `state`, or is by `event`."""
        return state.version > 0 or isinstance(event.what, Version)

    def _after_upgrade(self, state: NodeState, event: Event) -> tuple[NodeState, Event]:
        """Return `state` and `event` as the newer class sees them: an upgrade is a restart."""
        if isinstance(event.what, Version):
            return self.upgraded(state, event.what.number), event._replace(what=None)
        return state, event


def _with_fresh_call_numbers(
    kind: type[Node], fields: tuple[Frozen, ...], version: int
) -> tuple[Frozen, ...]:
    """Return the `fields` of the class `kind` with call numbers that no earlier class has used."""
    index = kind.happysim_fields.index("call_numbers")
    numbers = thaw(fields[index])._replace(highest=version * _CALLS_PER_VERSION)
    return (*fields[:index], freeze(numbers), *fields[index + 1 :])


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
        carried = _run_migration(migrate, carried, sandbox)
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


def _run_migration(
    migrate: Callable[[dict[str, Any]], dict[str, Any]],
    fields: dict[str, Any],
    sandbox: RejectingSandbox,
) -> dict[str, Any]:
    """Return `migrate(fields)`, which runs in `sandbox`. Raises `ProtocolError` if that raises."""
    given = ", ".join(fields) or "none"
    try:
        return sandbox.run(migrate, fields)
    except HappysimError:
        raise
    except exception_or_panic() as error:
        raise ProtocolError(
            f"{sandbox.where} raised {type(error).__name__}: {error}; it gets a dict of the old "
            f"class's durable fields, which are {given}"
        ) from error


def _durable_names(kind: type[Node]) -> tuple[str, ...]:
    return tuple(compress(kind.happysim_fields, kind.happysim_durable))
