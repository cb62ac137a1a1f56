"""The `Engine` for Redis and Valkey, in `engine`, and its parts."""
