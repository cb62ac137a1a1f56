"""The scheduler of one random run, which stores no states."""
