"""Builds calls, transactions and faults from records, pairing invocations with completions."""
