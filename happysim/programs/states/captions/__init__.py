"""Describes the tasks and threads of a program as text, for counterexamples."""
