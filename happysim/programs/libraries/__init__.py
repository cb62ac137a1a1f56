"""Support for third-party libraries."""
