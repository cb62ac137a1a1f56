// The explorer: asks the server for a path through a scenario, and shows the enabled steps.
"use strict";
let here = { start: "", path: null, at: 0 }, shown = null, busy = false, running = Promise.resolve();

// The URL is /#TOKEN&start=NAME&property=NAME&at=NUMBER&step=CHOICE&step=CHOICE...
// All of it is in the fragment, which browsers do not send, and which can be very long.
const token = () => location.hash.slice(1).split("&")[0];

function addressOf({ start, path, at }) {
  const query = new URLSearchParams();
  if (shown.starts.length > 1) query.set("start", start);
  if (byId("property").selectedIndex > 0) query.set("property", byId("property").value);
  query.set("at", at);
  for (const step of path) query.append("step", step);
  return `#${token()}&${query}`;
}

// Without `at` or `step`, the path is null, for which the server shows its first path.
function placeIn(query) {
  const steps = query.getAll("step"), at = query.get("at") ?? String(steps.length);
  if (!/^\d+$/.test(at) || Number(at) > steps.length)
    throw new Error(`at=${at} is not a number from 0 to ${steps.length}, the length of the path`);
  const hasPath = ["at", "step", "start"].some((name) => query.has(name));
  return { start: query.get("start") ?? "", path: hasPath ? steps : null, at: Number(at) };
}

// Shows the place in the URL. If its path is invalid, the URL is left as it is, to be corrected.
async function openAddress(hash) {
  const query = new URLSearchParams(hash.slice(1)), property = query.get("property");
  try {
    await load(placeIn(query), property);
    history.replaceState(null, "", addressOf(here));
    if (property !== null && property !== byId("property").value)
      say(`The URL names the property ${property}, which this scenario does not have.`, true);
  } catch (error) {
    await load({ start: "", path: [], at: 0 }, property);
    say(`The path in this URL cannot be followed, so this is the initial state.\n${error.message}`, true);
  }
}

async function ask(what, body) {
  const headers = { "Content-Type": "application/json", "X-Happysim-Token": token() };
  const answer = await fetch(what, { method: "POST", headers, body: JSON.stringify(body) });
  if (answer.status === 403) throw new Error(await answer.text());
  const data = await answer.json();
  if (data.error) throw new Error(data.error);
  return data;
}

function say(text, isWrong) {
  byId("said").hidden = !text;
  byId("said").textContent = text;
  byId("said").className = isWrong ? "wrong" : "";
}

// Input is ignored while a request is running, so that a key that is held down sends one request.
const once = (work) => (busy ? running : (running = perform(work)));

async function perform(work) {
  busy = true;
  document.body.classList.add("busy");
  try {
    await work();
  } catch (error) {
    say(error instanceof TypeError ? "The server is not responding. Is `happysim explore` still running?" : error.message, true);
  } finally {
    busy = false;
    document.body.classList.remove("busy");
  }
}

const go = (place) => once(() => show(place));

// Another path is a new entry in the browser's history; another step of the same path is not.
async function show(place) {
  const route = () => JSON.stringify([here.start, here.path]), before = route();
  await load({ ...here, ...place }, byId("property").value);
  history[route() === before ? "replaceState" : "pushState"](null, "", addressOf(here));
}

async function load(place, property) {
  shown = await ask("look", place);
  here = { start: shown.start, path: shown.path, at: shown.at };
  say("");
  document.body.classList.remove("empty");
  byId("title").textContent = document.title = shown.run.title;
  byId("outdated").hidden = !shown.outdated;
  byId("outdated").textContent = shown.outdated;
  byId("back").disabled = here.at === 0;
  byId("on").disabled = here.at === here.path.length;
  showStarts();
  showProperties(property);
  showChoices();
  showRun();
}

const selectedProperty = () => shown.properties[byId("property").selectedIndex];

// Returns the properties that the path violates, and the selected one if it is reached. That one is first.
function findings() {
  const selected = selectedProperty();
  const others = shown.properties.filter((each) => each !== selected && !each.is_wanted);
  return [selected, ...others].filter((each) => each?.report);
}

// The report and the cycle are those of the first finding.
function showRun() {
  const { run, at } = shown, finding = findings()[0] ?? {};
  openRun(run, finding, (number) => go({ at: number }), true);
  selectStep(at);
  showState(run, at, finding.report);
}

function showStarts() {
  const list = byId("start");
  list.hidden = shown.starts.length < 2;
  list.replaceChildren(...shown.starts.map((name) => new Option(name, name)));
  list.value = shown.start;
}

function showProperties(chosen) {
  const list = byId("property");
  list.replaceChildren(...shown.properties.map((each) => new Option(each.name, each.name)));
  if (shown.properties.some((each) => each.name === chosen)) list.value = chosen;
  list.hidden = byId("find").hidden = byId("keep").hidden = !shown.properties.length;
  const prop = selectedProperty();
  byId("verdict").hidden = !prop;
  if (!prop) return;
  byId("find").firstChild.data = prop.is_wanted ? "Find a witness" : "Find a violation";
  const named = findings().length ? findings() : [prop];
  fill(byId("verdict"), named.map(verdictLine));
}

function verdictLine({ name, is_wanted, at, reason, promise, lasso }) {
  const line = (style, text, detail) => make("div", { class: style }, `${name}: ${text}${detail && `: ${detail}`}`);
  const done = is_wanted ? "reached" : "violated";
  if (at === null) return line("dim", `not ${done} on this path`, promise);
  if (lasso) return line("wrong", "liveness violated", reason);
  return line(is_wanted ? "well" : "wrong", `${done} at step ${at}`, reason);
}

function showChoices() {
  const free = shown.choices.filter((each) => !each.fault);
  const faults = shown.choices.filter((each) => each.fault);
  const next = free.length === 1 ? "1 enabled step" : `${free.length || "No"} enabled steps`;
  byId("count").textContent = shown.ended || `${next}${faults.length && !free.length ? " except faults" : ""}`;
  byId("choices").replaceChildren(...free.map(button));
  const [summary, list] = byId("faults").children;
  byId("faults").hidden = !faults.length;
  summary.textContent = `Faults (${faults.length})`;
  list.replaceChildren(...faults.map(button));
}

function button(step) {
  const each = { notes: [], sends: [], breaks: [], ...step };
  const made = make("button", { class: "choice", type: "button" }, each.label);
  const add = (text, style = "") => text && made.append(make("small", { class: style }, text));
  add(each.notes.join(", "));
  add(each.sends.length ? `sends ${each.sends.join(", ")}` : "");
  add(each.notes.length || each.sends.length || each.raises ? "" : "changes no field, sends nothing");
  add(each.raises, "wrong");
  for (const { name, is_wanted, reason } of each.breaks)
    add(`${is_wanted ? "reaches" : "violates"} ${name}${reason && `: ${reason.split("\n")[0]}`}`, is_wanted ? "well" : "wrong");
  made.classList.toggle("fault", each.fault);
  made.classList.toggle("breaks", Boolean(each.raises) || each.breaks.some((one) => !one.is_wanted));
  made.addEventListener("click", () => take(each.choice));
  return made;
}

async function take(choice) {
  const path = [...here.path.slice(0, here.at), choice];
  await go({ path, at: path.length });
  byId("choices").querySelector("button")?.focus();
}

const find = () => once(async () => {
  say("Searching…");
  const found = await ask("find", aboutProperty(here.path.slice(0, here.at)));
  if (found.path) await show({ start: found.start, path: found.path, at: found.path.length });
  say(found.said ?? "");
});

// The header speaks of the whole path, so that is saved, whichever step is selected.
const keep = () => once(async () => say((await ask("keep", aboutProperty(here.path))).said));

const aboutProperty = (path) => ({ start: here.start, path, property: byId("property").value });

function move(by) {
  const buttons = [...document.querySelectorAll(".choice")].filter((each) => each.checkVisibility());
  const at = buttons.indexOf(document.activeElement);
  buttons[Math.min(Math.max(at + by, 0), buttons.length - 1)]?.focus();
}

const KEYS = {
  ArrowLeft: () => here.at > 0 && go({ at: here.at - 1 }),
  ArrowRight: () => here.at < here.path.length && go({ at: here.at + 1 }),
  ArrowUp: () => move(-1),
  ArrowDown: () => move(1),
  Home: () => go({ at: 0 }),
  End: () => go({ at: here.path.length }),
  v: find,
  s: keep,
};
addEventListener("keydown", (event) => {
  if (event.ctrlKey || event.metaKey || event.altKey || event.target.tagName === "SELECT") return;
  const act = KEYS[event.key];
  if (!act) return;
  event.preventDefault();
  act();
});
byId("back").addEventListener("click", KEYS.ArrowLeft);
byId("on").addEventListener("click", KEYS.ArrowRight);
byId("find").addEventListener("click", find);
byId("keep").addEventListener("click", keep);
byId("property").addEventListener("change", () => {
  showProperties(byId("property").value);
  showRun();
  history.replaceState(null, "", addressOf(here));
});
byId("start").addEventListener("change", () => go({ start: byId("start").value, path: [], at: 0 }));
addEventListener("resize", () => shown && showRun());
// Unlike other input, a change of the URL waits for the running request and is never dropped.
addEventListener("hashchange", async () => {
  const hash = location.hash;
  while (busy) await running;
  once(() => openAddress(hash));
});
once(() => openAddress(location.hash));
