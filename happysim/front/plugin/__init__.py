"""The parts of the pytest plugin. `front/pytest_plugin.py` imports each only when it is needed."""
