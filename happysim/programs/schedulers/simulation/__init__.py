"""The scheduler of a simulation in virtual time."""
