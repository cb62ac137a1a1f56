"""The parts of the pytest plugin. `front/pytest_plugin.py` imports most when they are needed."""
