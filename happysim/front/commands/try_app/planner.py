"""`Planner`: finds for each route a request that succeeds, and the setup requests that it needs.

Resources ("items") are created through the app's own routes, and their ids go into paths and
foreign keys. Each guess is tested by one run of the app.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass, field, replace
from itertools import count
from typing import Any
from urllib.parse import urlencode

from happysim.front.commands.try_app import resource_ids
from happysim.front.commands.try_app.example_values import Style, words_of
from happysim.front.commands.try_app.routes import Route
from happysim.programs.http_clients import JSON, Answer, Reference, Request

_STYLES = (Style(), Style(True), Style(False, False, 20, 8), Style(True, False, 2000, 12))
# A new resource gets all its fields, because its stock or balance is often optional.
_ITEM_STYLES = (Style(True), Style(), *_STYLES[2:])
_TOKEN_NAMES = ("access_token", "accessToken", "token", "jwt", "access")
_PASSWORD = "password"


@dataclass(frozen=True)
class Plan:
    """A `request` for one route, with its setup requests and the response that it got.

    `answer` is None if the app raised. `scene` is all the setup requests, and `needs` those whose
    responses supply values for `request`. For an update, `halves` are two variants of `request`
    that set different optional fields.
    """

    request: Request
    needs: tuple[Request, ...] = ()
    scene: tuple[Request, ...] = ()
    answer: Answer | None = None
    halves: tuple[Request, ...] = ()

    @property
    def is_success(self) -> bool:
        return self.answer is not None and self.answer.is_success

    @property
    def is_rejected(self) -> bool:
        return self.answer is not None and not self.answer.is_success

    @property
    def steps(self) -> tuple[Request, ...]:
        return (*self.scene, self.request)


def joined(*scenes: Iterable[Request]) -> tuple[Request, ...]:
    """Merge the lists of setup requests `scenes`: no duplicates, in the order of planning."""
    return tuple(sorted({each for scene in scenes for each in scene}, key=lambda each: each.label))


@dataclass
class Planner:
    """Finds by trial and error a request that succeeds for each of an app's `routes`.

    `send` runs the app on some requests, and returns the last response, or None if the app raised.
    If `logs_in`, the planner registers a user and logs in; otherwise the user's headers authorize
    the requests.
    """

    routes: Sequence[Route]
    send: Callable[[tuple[Request, ...]], Answer | None]
    logs_in: bool = True
    plans: dict[Route, Plan] = field(default_factory=dict)
    # By route and item number: a request that has created an item. None if that failed.
    _items: dict[tuple[Route, int], Plan | None] = field(default_factory=dict)
    _answers: dict[tuple[Request, ...], Answer | None] = field(default_factory=dict)
    _labels: Iterator[int] = field(default_factory=lambda: count(1))
    _logins: list[tuple[Plan, Reference] | None] = field(default_factory=list)
    # The route that has given a token, with the request that it accepted.
    _credentials: dict[Route, Plan] = field(default_factory=dict)

    def plan(self, route: Route) -> Plan:
        """Find the request that trials send to `route`, and the setup requests that it needs."""
        # An update without optional fields may change nothing.
        plan = self._best(route, 0, _ITEM_STYLES if route.is_update else _STYLES)
        if route.is_update and plan.is_success:
            plan = replace(plan, halves=route.halves(plan.request))
        if plan.is_rejected and _PASSWORD in plan.request.body and self._login():
            plan = self._credentials.get(route, plan)
        self.plans[route] = plan
        return plan

    def retry(self, route: Route) -> bool:
        """Resend the rejected request of `route` after each successful write to another route.

        For example, `ship` may work only after `pay`. Returns True if the request then succeeds.
        """
        plan = self.plans[route]
        for other, first in self.plans.items():
            if other.method in ("POST", "PUT", "PATCH") and first.is_success:
                step = self._as_step(other, first)
                scene = joined(plan.needs, step.steps)
                tried = replace(plan, scene=scene, answer=self._send((*scene, plan.request)))
                if tried.is_success:
                    self.plans[route] = tried
                    return True
        return False

    def _as_step(self, route: Route, plan: Plan) -> Plan:
        """Return `plan` with its request numbered, so that it can be a setup request."""
        if (known := self._items.get((route, 0))) is None:
            known = self._items[route, 0] = self._labelled(plan)
        return known

    def _labelled(self, plan: Plan) -> Plan:
        return replace(plan, request=plan.request._replace(label=next(self._labels)))

    def _send(self, requests: tuple[Request, ...]) -> Answer | None:
        if requests not in self._answers:
            self._answers[requests] = self.send(requests)
        return self._answers[requests]

    def _best(self, route: Route, item: int, styles: Sequence[Style]) -> Plan:
        """Return the first request for `route` that the app accepts, or else the best rejected one.

        One is generated in each of `styles`, with the example values numbered `item`. A rejection
        by the handler is better than a 401 or a 422.
        """
        rejected = []
        for plan in self._guesses(route, item, styles):
            if not plan.is_rejected:
                return plan
            rejected.append(plan)
        return min(rejected, key=lambda each: _status(each) in ("401", "422"))

    def _guesses(self, route: Route, item: int, styles: Sequence[Style]) -> Iterator[Plan]:
        is_secured = bool(route.operation.get("security"))
        for style in styles:
            plan = self._guess(route, item, style, is_secured)
            if not is_secured and _status(plan) in ("401", "403"):
                plan, is_secured = self._guess(route, item, style, True), True
            yield plan
            if _status(plan) == "401" and _PASSWORD not in plan.request.body:
                return
            # The field may be the name of a new resource, and not a reference to an existing one.
            if plan.needs:
                yield self._guess(route, item, style, is_secured, refers=False)

    def _guess(
        self, route: Route, item: int, style: Style, is_secured: bool, refers: bool = True
    ) -> Plan:
        references: list[Reference] = []
        needs: list[Request] = []
        # By field: its value. By creating route: how many of its items this request uses.
        values: dict[str, Any] = {}
        used: dict[Route, int] = {}

        def add(plan: Plan, value: Any) -> Any:
            needs.extend(plan.steps)
            if not isinstance(value, Reference):
                return value
            references.append(value)
            return f"<<{len(references) - 1}>>"

        def refer(name: str, schema: Any) -> Any:
            if name == "id" and name not in route.parameters and route.method != "POST":
                noun = resource_ids.noun_of(route)
                name = route.parameters[-1] if route.parameters else f"{noun}_id"
            if name not in values and (refers or name in route.parameters):
                found = self._find(name, schema, route, used)
                values[name] = found and add(*found)
            return values.get(name)

        request = route.request(style, item, refer)
        if is_secured and route.given is None and (login := self._login()):
            header = f"Authorization: Bearer {add(*login)}"
            request = request._replace(headers=(*request.headers, header))
        request, scene = request._replace(references=tuple(references)), joined(needs)
        return Plan(request, scene, scene, self._send((*scene, request)))

    def _find(
        self, name: str, schema: Any, route: Route, used: dict[Route, int]
    ) -> tuple[Plan, Any] | None:
        """Create the resource that the field `name` of `route` refers to, such as an account.

        Returns the plan that creates it and its id, or None. `used` counts, by creating route, the
        resources that this request already refers to.
        """
        for creator in resource_ids.creators_of(name, route, self.routes):
            # `PUT /users/{id}` has a `username`, which is not that of another user.
            is_own = route.shape.startswith(f"{creator.shape}/{{}}")
            if is_own and name not in route.parameters and name.lower().endswith("name"):
                return None
            # The two accounts of a transfer are different items.
            plan = self._item(creator, used.get(creator, 0) + 1)
            if plan is not None and (found := self._id_in(plan, creator, name, schema)):
                used[creator] = used.get(creator, 0) + 1
                return found
        return None

    def _item(self, route: Route, item: int) -> Plan | None:
        if (route, item) not in self._items:
            self._items[route, item] = None  # An item cannot depend on itself.
            # Examples would be the same for each item, and fields may have to be unique.
            styles = [each._replace(uses_examples=False) for each in _ITEM_STYLES]
            plan = self._best(route, item, [*styles, *_ITEM_STYLES[:2]])
            self._items[route, item] = self._labelled(plan) if plan.is_success else None
        return self._items[route, item]

    def _id_in(self, plan: Plan, route: Route, name: str, schema: Any) -> tuple[Plan, Any] | None:
        """Find the id of the resource that `plan` creates: in the response, request or a listing.

        The id is for the field `name`, and has to fit `schema`. Returns the plan that reveals the
        id, and the id or a reference to it; or None.
        """
        assert plan.answer is not None
        noun, is_text = resource_ids.noun_of(route), schema.get("type") == "string"
        values, sent = plan.answer.values, resource_ids.fields_of(plan.request)
        if found := resource_ids.find_id(name, noun, schema, values["body"]):
            return plan, Reference(plan.request.label, ("body", *found[0]), found[1], is_text)
        if values["location"]:
            return plan, Reference(plan.request.label, ("location",), values["location"])
        if found := resource_ids.find_id(name, noun, schema, sent):
            return plan, found[1]
        texts = {each for each in sent.values() if isinstance(each, str)}
        if not texts:
            return None
        for listing in self._listings(plan):
            assert listing.answer is not None
            keys, row = resource_ids.find_row(listing.answer.values, texts) or ((), None)
            # A row of a table starts with its id.
            row_id = ((0,), row[0]) if isinstance(row, list) and type(row[0]) is int else None
            if found := row_id or resource_ids.find_id(name, noun, schema, row):
                return listing, Reference(listing.request.label, keys + found[0], found[1], is_text)
        return None

    def _listings(self, created: Plan) -> Iterator[Plan]:
        """Yield a plan for each GET route without parameters that may list a new resource.

        Only those are yielded that succeed after the plan `created` has created the resource.
        """
        for route in self.routes:
            if route.method == "GET" and not route.parameters:
                key = route, -created.request.label
                if key not in self._items:
                    self._items[key] = None
                    plan = self._guess(route, 0, Style(), bool(route.operation.get("security")))
                    scene = joined(plan.scene, created.steps)
                    plan = Plan(plan.request, scene, scene, self._send((*scene, plan.request)))
                    self._items[key] = self._labelled(plan) if plan.is_success else None
                if listing := self._items[key]:
                    yield listing

    def _login(self) -> tuple[Plan, Reference] | None:
        """Register a user and log in. Return the plan for that and a reference to the token.

        Returns None if no login is wanted, or none succeeds.
        """
        if self.logs_in and not self._logins:
            self._logins.append(None)  # Logging in cannot depend on itself.
            self._logins[0] = next(filter(None, map(_with_token, self._login_guesses())), None)
        return self._logins[0] if self._logins else None

    def _login_guesses(self) -> Iterator[Plan]:
        posts = [each for each in self.routes if each.method == "POST" and each.given is None]
        forms = {each: each.request(Style(), 0, lambda *_: None) for each in posts}
        forms = {route: each for route, each in forms.items() if _PASSWORD in each.body}
        for register in forms:
            user = self._item(register, 1)
            if user is None:
                continue
            yield user
            for login, form in forms.items():
                if login is register:
                    continue
                for request in _filled(form, user.request):
                    answer = self._send((*user.steps, request))
                    plan = self._labelled(Plan(request, user.steps, user.steps, answer))
                    if _with_token(plan):
                        self._credentials[login] = Plan(request, user.steps, user.steps, answer)
                    yield plan


def _status(plan: Plan) -> str:
    return "" if plan.answer is None else plan.answer.text[:3]


def _with_token(plan: Plan) -> tuple[Plan, Reference] | None:
    leaves = resource_ids.leaves_of(plan.answer.values) if plan.answer and plan.is_success else ()
    tokens = (each for each in leaves if each[0][-1] in _TOKEN_NAMES)
    return next(((plan, Reference(plan.request.label, *each)) for each in tokens), None)


def _filled(form: Request, registered: Request) -> Iterator[Request]:
    """Yield the login request `form` with the values of the sign-up request `registered`.

    Each name and email address is also tried as `username`, because OAuth 2 uses that field for
    both.
    """
    user = resource_ids.fields_of(registered)
    fields = {name: user.get(name, each) for name, each in resource_ids.fields_of(form).items()}
    names = [each for name, each in user.items() if {"email", "name"} & {*words_of(name)}]
    for each in (fields, *(fields | {"username": name} for name in names if "username" in fields)):
        yield form._replace(body=json.dumps(each) if form.content_type == JSON else urlencode(each))
