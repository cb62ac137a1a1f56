"""Support for third-party libraries: one file for each, with its shims and rules.

Each file lists its `Library` records in `DECLARED`, and this module enters them in the table of
`programs/library.py`. No file imports its library: shims and rules name their targets by strings,
and take effect once something else has imported it.
"""

from happysim.programs.libraries import (
    aiohttp,
    aiosqlite,
    anyio,
    certifi,
    greenlet,
    numpy,
    other_libraries,
    pydantic,
    pyfakefs,
    pytest,
    redis,
    rejected_drivers,
    sqlalchemy,
    time_mocking,
    uvloop,
)
from happysim.programs.libraries.postgres import asyncpg, psycopg, psycopg2, psycopg_pool
from happysim.programs.library import LIBRARIES

MODULES = (
    aiohttp,
    aiosqlite,
    anyio,
    asyncpg,
    certifi,
    greenlet,
    numpy,
    other_libraries,
    psycopg,
    psycopg2,
    psycopg_pool,
    pydantic,
    pyfakefs,
    pytest,
    redis,
    rejected_drivers,
    sqlalchemy,
    time_mocking,
    uvloop,
)
LIBRARIES.update({each.name: each for module in MODULES for each in module.DECLARED})
