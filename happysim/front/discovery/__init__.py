"""Finds property files, imports them, and expands their pytest marks without pytest."""
