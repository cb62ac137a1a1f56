"""The start of a witness."""

from happysim import Simulation


def simulation_of(prop, seed):
    (world,) = prop.scenario.given_worlds.values()
    return Simulation(world, seed=seed, properties=[prop], trace=True)
