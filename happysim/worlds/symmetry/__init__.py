"""Symmetry reduction, and the check that it is sound."""
