"""Interprets the fields of records: column names, times, numbers, values and outcomes."""
