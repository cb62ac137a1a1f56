"""Encodes all interleavings of the local state graphs as one formula, and replays its models."""
