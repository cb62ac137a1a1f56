"""Caches a property's results by what it reads, and checks that doing so is sound."""
