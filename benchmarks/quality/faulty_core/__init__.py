"""The parts of `benchmarks/quality/core_faults.py`."""
