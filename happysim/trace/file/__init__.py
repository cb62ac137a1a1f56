"""The trace file: its format, writer and parser, and how the names in it are resolved safely."""
