"""Protocols whose handlers wait, each beside a twin with plain handlers."""
