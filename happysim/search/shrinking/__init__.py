"""Shrinking of untimed counterexamples."""
