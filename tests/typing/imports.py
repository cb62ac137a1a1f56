"""Static types of the other ways to import the package. See `nodes.py` for how this is checked."""

# pyright: reportUnnecessaryTypeIgnoreComment=true, reportWildcardImportFromLibrary=false
# ruff: noqa: F403, F405
from typing import assert_type

import happysimulator
from happysimulator.faults import Crash as AliasedCrash
from happysimulator.networks import ordered as aliased_ordered
from happysimulator.objects import Register as AliasedRegister
from happysimulator.protocols.crdt import ORSet as AliasedSet

from happysim import *


class Voter(happysimulator.Node):
    term: int = happysimulator.durable(0)


def aliases(crash: AliasedCrash) -> None:
    assert_type(crash, Crash)
    assert_type(AliasedRegister(), Register)
    assert_type(happysimulator.World.of(Voter("a"), network=aliased_ordered()), World)
    happysimulator.smt()
    assert_type(AliasedSet.__name__, str)
    Voter("a", term="one")  # type: ignore[arg-type]
    happysimulator.Nod()  # type: ignore[attr-defined]
