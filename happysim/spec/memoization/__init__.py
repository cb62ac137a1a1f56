"""Memoizes properties, and checks that this is sound: that they are stateless and symmetric."""
