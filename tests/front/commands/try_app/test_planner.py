"""`happysim try` creates items through the app's routes, and ignores volatile values."""

from __future__ import annotations

import re
import sys

import pytest

from happysim.front.cli import main
from happysim.front.commands.try_app import time_budget
from happysim.front.commands.try_app.example_values import ExampleValues, Style
from happysim.front.commands.try_app.volatile_fields import VolatileFields
from happysim.programs.http_clients import Request

pytest.importorskip("fastapi")

HEAD = """
import asyncio, secrets, sqlite3, time, uuid
from contextlib import closing
from fastapi import Depends, FastAPI, Header, HTTPException, Response
from pydantic import BaseModel, Field, field_validator

app, rows = FastAPI(), {}

def row(key):
    if key not in rows:
        raise HTTPException(404)
    return rows[key]
"""
# The order is declared before the product that it refers to.
SHOP = """
class Order(BaseModel):
    product_id: uuid.UUID

class Product(BaseModel):
    code: str = Field(pattern=r"^[A-Z]{2}-\\d{3}$")
    stock: int = 0

@app.post("/orders")
async def order(body: Order):
    left = row(body.product_id)
    if not left:
        raise HTTPException(409)
    await asyncio.sleep(0.01)
    rows[body.product_id] = left - 1

@app.post("/products")
async def add(body: Product):
    key = uuid.uuid4()
    rows[key] = body.stock
    return {"data": {"id": key}}
"""
LOGIN = """
class User(BaseModel):
    username: str
    password: str = Field(min_length=8)

@app.post("/login")
async def login(body: User):
    if rows.get(body.username) != body.password:
        raise HTTPException(401)
    token = secrets.token_urlsafe()
    rows[token] = 0
    return {"access_token": token}

@app.post("/users")
async def register(body: User):
    rows[body.username] = body.password

@app.post("/points")
async def earn(authorization: str = Header("")):
    token = authorization.removeprefix("Bearer ")
    if token not in rows:
        raise HTTPException(401)
    seen = rows[token]
    await asyncio.sleep(0.01)
    rows[token] = seen + 1
    return seen
"""
# It returns no id, and its validator is not in the schema.
TABLE = """
class Person(BaseModel):
    name: str
    age: int

    @field_validator("age")
    def adult(cls, age):
        assert age >= 18
        return age

def sql(*statement):
    with closing(sqlite3.connect("people.db")) as db, db:
        return db.execute(*statement).fetchall()

@app.post("/new-person")
def add(body: Person):
    sql("create table if not exists people (id, name, age)")
    sql("insert into people values (77, ?, ?)", [body.name, body.age])

@app.get("/everybody")
def everybody():
    return sql("select * from people") if sql("select * from sqlite_master") else []

@app.put("/birthday/{id}")
def birthday(id: int):
    [(age,)] = sql("select age from people where id = ?", [id])
    sql("update people set age = ? where id = ?", [age + 1, id])
"""
STEPS = """
@app.post("/ship")
async def ship():
    row("paid")
    await asyncio.sleep(0.01)
    return rows.pop("paid", None)

@app.post("/pay")
async def pay():
    rows["paid"] = 5
"""
FIELDS = """
class Change(BaseModel):
    title: str | None = None
    colour: str | None = None

@app.post("/notes", status_code=201)
async def add(response: Response):
    rows["n7"] = {}
    response.headers["location"] = "/notes/n7"

@app.get("/notes/{key}")
async def get(key: str):
    return row(key)

@app.patch("/notes/{key}")
async def change(key: str, body: Change):
    changed = row(key) | body.model_dump(exclude_unset=True)
    await asyncio.sleep(0.01)
    rows[key] = changed
"""
SESSION = """
@app.post("/session")
async def session():
    if not (token := rows.get("token")):
        await asyncio.sleep(0.01)
        token = rows["token"] = {}
    return token
"""
LINES = """
@app.post("/count")
def count():
    seen = rows.get("count", 0)
    rows["count"] = seen + 1
    return seen
"""
EVENTS = """
from fastapi.responses import StreamingResponse

@app.get("/events")
async def events():
    async def ticks():
        while True:
            yield "data: tick\\n\\n"
            await asyncio.sleep(5)
    return StreamingResponse(ticks(), media_type="text/event-stream")
"""
UNSYNCED = """
@app.post("/count")
async def count():
    with open("data/count", "ab", 0) as file:
        file.write(b"1")
        return file.tell()
"""
VOLATILE = """
@app.post("/links")
async def link():
    began, code = time.monotonic(), secrets.token_urlsafe(5)
    await asyncio.sleep(0.01)
    rows[code] = {"number": len(rows), "at": time.strftime("%H:%M:%S")}
    return {"code": code, "took": time.monotonic() - began, **rows[code]}

@app.get("/links")
async def links():
    return rows
"""
CLOSED = """
@app.get("/secret")
async def secret():
    raise HTTPException(403, "not for you")
"""


@pytest.fixture
def tried(tmp_path, monkeypatch, capsys):
    def run(routes, *options):
        (tmp_path / "scene_app.py").write_text(HEAD + routes)
        return main(["try", "scene_app:app", "--seconds", "600", *options]), capsys.readouterr().out

    # A few random runs only, so that the result does not depend on the time.
    monkeypatch.setattr(time_budget, "_RUNS", (1,))
    monkeypatch.setattr(time_budget.TimeBudget, "_search", lambda *_, **__: None)
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("COLUMNS", "200")
    monkeypatch.syspath_prepend(tmp_path)
    yield run
    sys.modules.pop("scene_app", None)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("routes", "said"),
    [
        (SHOP, r'POST /orders .*, twice at once:\n  after POST /products {"code": "\w\w-\d{3}"'),
        (
            LOGIN,
            r"POST /points, twice at once:\n  after POST /users .*\n  after POST /login",
        ),
        (
            TABLE,
            r"PUT /birthday/77, twice at once:(.|\n)*,21\]\], expected 200 .*,22\]\]",
        ),
        (STEPS, r"POST /ship, twice at once:\n  after POST /pay\n"),
        (
            FIELDS,
            r'/notes/n7 {"title": "."} and PATCH /notes/n7 {"colour": "."}, at once',
        ),
    ],
    ids=["foreign key", "login", "listing", "earlier write", "different fields"],
)
def test_a_race_is_found_on_an_item_that_the_app_has_created(tried, tmp_path, routes, said) -> None:
    code, text = tried(routes)
    assert code == 1, text
    assert re.search(said, text), text
    assert "not exercised" not in text
    assert not (tmp_path / "people.db").exists()


@pytest.mark.slow
def test_tokens_times_and_durations_are_no_failure(tried) -> None:
    code, text = tried(VOLATILE)
    assert code == 0, text
    assert re.search(r"not compared: .*code", text), text


@pytest.mark.slow
def test_a_random_run_finds_an_answer_that_a_crash_takes_back(tried, monkeypatch) -> None:
    monkeypatch.setattr(time_budget, "_RUNS", (3,))
    code, text = tried(UNSYNCED, "--folder", "data")
    assert code == 1, text
    assert "the request was acknowledged, but its effect was lost" in text


@pytest.mark.slow
@pytest.mark.parametrize("token", ["uuid.uuid4()", "secrets.token_urlsafe()"])
def test_two_tokens_instead_of_one_are_a_failure(tried, token) -> None:
    code, text = tried(SESSION.format(token))
    assert code == 1, text
    assert "the two responses have different ids" in text


@pytest.mark.slow
def test_preemptions_find_a_race_between_two_lines(tried, monkeypatch) -> None:
    monkeypatch.setattr(time_budget, "_RUNS", (1, 6))
    code, text = tried(LINES, "--preemptions", "1")
    assert code == 1, text


@pytest.mark.slow
def test_an_endless_stream_of_events_is_an_answer(tried) -> None:
    code, text = tried(EVENTS)
    assert code == 0, text


def test_a_route_that_only_rejects_does_not_hold(tried) -> None:
    code, text = tried(CLOSED)
    assert code == 3
    assert 'GET /secret, not exercised: it only got 403 {"detail":"not for you"}' in text
    assert "0 passed, 0 failed, 0 inconclusive; 1 route not exercised" in text


def test_a_field_beside_a_volatile_one_is_still_compared() -> None:
    requests, volatile = [Request("GET", "/")], VolatileFields()
    runs = [(f'200 {{"token":"t{each}","left":2}}',) for each in range(4)]
    volatile.learn(requests, runs)
    assert not volatile.difference(requests, runs, ('200 {"token":"new","left":2}',))
    assert volatile.difference(requests, runs, ('200 {"token":"t1","left":1}',))


@pytest.mark.parametrize(
    ("schema", "is_valid"),
    [
        ({"type": "number", "exclusiveMinimum": 0, "exclusiveMaximum": 1}, lambda x: 0 < x < 1),
        ({"type": "integer", "minimum": 11, "multipleOf": 5}, lambda x: x >= 11 and x % 5 == 0),
        ({"type": "integer", "exclusiveMaximum": 0}, lambda x: x < 0),
        ({"anyOf": [{"type": "null"}, {"type": "string"}], "minLength": 3}, lambda x: len(x) >= 3),
        ({"type": "string", "pattern": "^(red|green)$"}, lambda x: x in ("red", "green")),
        ({"type": "string", "pattern": r"^\+?\d{7,15}$"}, re.compile(r"\+?\d{7,15}").fullmatch),
    ],
)
def test_a_made_up_value_fits_its_schema(schema, is_valid) -> None:
    assert is_valid(ExampleValues({}, Style(), 1, lambda *_: None).of(schema))
