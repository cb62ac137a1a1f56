"""Designs whose nodes retry each call forever. Each has a variant with a bug."""

from __future__ import annotations

from contextlib import suppress
from typing import Any

from happysim import Faults, Host, Node, World, always, durable, remote

FAULTS = Faults(crashes=1, drops=1)


class Retrying(Node):
    async def call(self, host: Host, to: str, request: Any) -> Any:
        while True:
            try:
                return await host.call(to, request, timeout=10)
            except TimeoutError:
                await host.sleep(1)


# -- A payment with an idempotency key. The bug: the key does not survive a crash. -----------------


class Bank(Node):
    is_buggy: bool
    charges: int = durable(0)
    saved_keys: frozenset[str] = durable(frozenset())
    cached_keys: frozenset[str] = frozenset()

    @remote
    def charge(self, host: Host, key: str) -> None:
        if key not in (self.cached_keys if self.is_buggy else self.saved_keys):
            self.charges += 1
            self.saved_keys |= {key}
            self.cached_keys |= {key}


class Shop(Retrying):
    @remote
    async def order(self, host: Host, key: str) -> None:
        await self.call(host, "bank", Bank.charge(key))


class Buyer(Retrying):
    async def on_start(self, host: Host) -> None:
        await self.call(host, "shop", Shop.order(self.name))


def payments(is_buggy: bool = False) -> World:
    return World.of(Bank("bank", is_buggy), Shop("shop"), Buyer("a"), Buyer("b"), faults=FAULTS)


@always(payments)
def each_order_is_charged_once(world: World) -> bool:
    bank = world["bank"]
    return bool(bank.charges == len(bank.saved_keys))


# -- A name that a majority grants. The bug: grants of several attempts are added up. --------------

REGISTRARS = ("r1", "r2", "r3")


class Registrar(Node):
    owner: str | None = durable(None)

    @remote
    def grant(self, host: Host) -> bool:
        self.owner = self.owner or host.sender
        return self.owner == host.sender


class Applicant(Node):
    is_buggy: bool
    has_name: bool = False

    async def on_start(self, host: Host) -> None:
        grants = 0
        while grants < 2:
            if not self.is_buggy:
                grants = 0
            with suppress(TimeoutError):
                answers = await host.call_all(REGISTRARS, Registrar.grant(), quorum=2, timeout=10)
                grants += sum(answers.values())
        self.has_name = True


def names(is_buggy: bool = False) -> World:
    applicants = Applicant("a", is_buggy), Applicant("b", is_buggy)
    return World.of(*map(Registrar, REGISTRARS), *applicants, faults=FAULTS)


@always(names)
def one_node_has_the_name(world: World) -> bool:
    return not all(applicant.has_name for applicant in world.nodes(Applicant))


# -- A backup that is sent three versions in turn. The bug: it takes a late copy of an old one. ----


class Backup(Node):
    is_buggy: bool
    version: int = durable(0)

    @remote
    def store(self, host: Host, version: int) -> None:
        if self.is_buggy or version > self.version:
            self.version = version


class Primary(Retrying):
    saved: int = durable(0)

    async def on_start(self, host: Host) -> None:
        while self.saved < 3:
            await self.call(host, "backup", Backup.store(self.saved + 1))
            self.saved += 1


def backups(is_buggy: bool = False) -> World:
    return World.of(Backup("backup", is_buggy), Primary("primary"), faults=FAULTS)


@always(backups)
def saved_versions_stay(world: World) -> bool:
    return bool(world["backup"].version >= world["primary"].saved)


PROPERTIES = (each_order_is_charged_once, one_node_has_the_name, saved_versions_stay)
