"""Checks that a verdict does not depend on state or servers outside the scenario."""
