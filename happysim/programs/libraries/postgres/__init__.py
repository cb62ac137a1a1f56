"""PostgreSQL's drivers, in a program whose world has a `postgres_server`.

- `psycopg`, `psycopg2`, `asyncpg`, `psycopg_pool`: how each waits, and how its objects are hashed.
- `libpq`: emulates the socket calls of the C library below both versions of psycopg.
- `link`: the emulated connection. A hash of its traffic replaces a driver's hidden state in C.
"""
