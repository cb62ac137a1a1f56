"""The local step: runs one handler or client script on frozen values, and returns its effects."""
