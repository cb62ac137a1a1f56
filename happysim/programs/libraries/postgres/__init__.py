"""PostgreSQL's drivers in a program whose world has a `postgres_server`.

- `link`: the emulated connection, and its transcript, which stands for a driver's state in C.
- `libpq`: the socket calls of libpq, which are intercepted below every driver that uses it.
- `psycopg`, `psycopg2`, `asyncpg`: how each driver waits, and how its objects are hashed.
- `versions`: which versions these were written for.
"""
