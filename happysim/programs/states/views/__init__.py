"""The read-only views through which properties read a program, and the log of those reads."""
