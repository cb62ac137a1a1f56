"""Timing constraints: at which times the steps of a schedule, or of any run, can happen."""
