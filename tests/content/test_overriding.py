"""`overriding` restores an attribute however its block ends."""

from dataclasses import dataclass
from types import SimpleNamespace

import pytest

from happysim.content.overriding import overriding


@dataclass(frozen=True)
class FrozenError(Exception):
    pass


def test_the_value_at_the_start_of_the_block_is_restored_after_an_exception():
    owner = SimpleNamespace(mode="at creation")
    block = overriding(owner, "mode", "inside")
    owner.mode = "outside"
    with pytest.raises(FrozenError), block:  # noqa: PT012
        assert owner.mode == "inside"
        raise FrozenError
    assert owner.mode == "outside"
