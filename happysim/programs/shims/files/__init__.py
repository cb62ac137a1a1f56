"""The virtual disk of a program, and the shims that redirect file operations to it."""
