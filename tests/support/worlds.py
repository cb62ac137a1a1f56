"""Helpers to inspect a world in tests."""

from __future__ import annotations

from typing import Any

from happysim import World


def answers(world: World, client: str) -> list[Any]:
    """Return the results that `client` has received so far, in order."""
    return [call.result for call in world.history.of(client) if call.done]
