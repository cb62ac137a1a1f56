"""A FastAPI app that can sell one seat twice. `happysim try fastapi_app:app` finds the race.

The app does not import happysim. To fix it, hold an `asyncio.Lock` from the check to the update.
"""

import asyncio

from fastapi import FastAPI, HTTPException

app = FastAPI()
sold: list[str] = []


@app.post("/seats/{seat}")
async def book(seat: str) -> str:
    if seat in sold:
        raise HTTPException(409, "already sold")
    await asyncio.sleep(0.01)  # the call to the payment provider
    sold.append(seat)
    return "booked"
