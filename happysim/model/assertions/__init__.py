"""Assertion introspection: the text of a failed `assert`, in a property, a handler or a program."""
