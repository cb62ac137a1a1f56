"""Models and programs with known bugs, each beside its correct variant."""
