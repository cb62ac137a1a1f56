"""Finds the properties and suites that a module declares, and warns about unused ones."""
