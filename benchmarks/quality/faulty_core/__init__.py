"""The parts of `benchmarks/core_faults.py`."""
