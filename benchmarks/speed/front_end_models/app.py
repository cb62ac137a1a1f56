"""A web app without races, for `happysim try`. `SIZE` adds routes."""

import asyncio

from fastapi import FastAPI

SIZE = 1

app = FastAPI()
app.state.totals = {}


def add_routes(name):
    @app.post(f"/{name}")
    async def add() -> int:
        await asyncio.sleep(0.01)
        app.state.totals[name] = app.state.totals.get(name, 0) + 1
        return app.state.totals[name]

    @app.get(f"/{name}")
    async def total() -> int:
        return app.state.totals.get(name, 0)


for number in range(SIZE):
    add_routes(f"counter{number}")
