"""Vacuity detection: why a pass may have checked less than it seems to."""
