"""State compression and the transition cache: each part of a world is a small number."""
