"""Runs models whose handlers wait."""

from happysim import World


def final(*nodes, first=()):
    """Take the steps `first`, and then always the first that is not an action. Return the end."""
    world = World.of(*nodes)
    for step in first:
        world = world.step(step)
    while choices := [choice for choice in world.choices() if not str(choice).startswith("act ")]:
        world = world.step(choices[0])
    return world
