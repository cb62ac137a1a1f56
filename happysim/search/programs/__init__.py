"""The parts of a search that only scenarios with programs need."""
