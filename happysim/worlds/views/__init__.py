"""Read-only views of nodes and messages, which properties read."""
