// Draws a run as a sequence diagram. The user's text is always set as text, never as HTML.
"use strict";
const ROW = 24, LETTER = 7.4, GUTTER = 52, NARROWEST = 22;
const UP = 0, CUT = 1;
const SHAPES = {
  deliver: "M-4 0a4 4 0 1 0 8 0a4 4 0 1 0-8 0",
  fire: "M0-6L6 0L0 6L-6 0Z",
  act: "M-5-5H5V5H-5Z",
  start: "M-5 0a5 5 0 1 0 10 0a5 5 0 1 0-10 0",
  crash: "M-5-5L5 5M5-5L-5 5",
};
const SHAPE_OF = { invoke: "act", restart: "start", free: "start", fill: "crash", drop: "crash" };
const byId = (id) => document.getElementById(id);
// The run on the page, and the folded steps that the user has opened.
let view = null;
const opened = new Set();

function draw(parent, tag, attributes, text) {
  const made = document.createElementNS("http://www.w3.org/2000/svg", tag);
  for (const [name, value] of Object.entries(attributes)) made.setAttribute(name, value);
  if (text !== undefined) made.textContent = text;
  return parent.appendChild(made);
}

function make(tag, attributes, ...content) {
  const made = document.createElement(tag);
  for (const [name, value] of Object.entries(attributes)) made.setAttribute(name, value);
  made.append(...content);
  return made;
}

function fill(parent, children) {
  parent.replaceChildren();
  for (const child of children) parent.append(child);
}

// Scrolls a pane, and never the page, until `element` is visible below a header of height `covered`.
function reveal(pane, element, covered) {
  const box = element.getBoundingClientRect(), top = pane.getBoundingClientRect().top;
  const above = box.top - top - covered, below = box.bottom - top - pane.clientHeight;
  if (above < 0) pane.scrollTop += above;
  else if (below > 0) pane.scrollTop += Math.min(below, above);
}

function lassoText(count, { cycle, hot, stall }) {
  if (stall) return stall.join("\n");
  if (hot) return `No cycle was found, but the goal was not reached in ${hot} more fair steps.`;
  if (!cycle) return "The run can stay in this state forever.";
  const first = count - cycle + 1;
  const steps = cycle === 1 ? `step ${count} repeats` : `steps ${first} to ${count} repeat`;
  return `Cycle: ${steps} forever.`;
}

// Returns the number of the first step in the row that has the focus, or -1.
const focusedStep = () => Number(document.activeElement?.dataset.step ?? -1);

// Returns the row for the folded steps from `first` to `last`. A click opens them.
function foldRow(first, last, summary) {
  const count = last - first + 1, text = `… ${count} step${count > 1 ? "s" : ""}${summary && `: ${summary}`}`;
  const row = make("button", { class: "row fold", type: "button", title: text, "data-step": first }, text);
  row.addEventListener("click", () => {
    for (let number = first; number <= last; number++) opened.add(number);
    drawRun();
  });
  return row;
}

// Lists the steps, and returns the row of each. Row 0 is the initial state. Folded steps share a row.
function listSteps() {
  const { run, lasso, report, choose } = view, folded = [];
  for (const [first, last, summary] of byId("whole").checked ? [] : report?.folds ?? [])
    for (let from = first, to = first; to <= last + 1; to++) {
      if (to <= last && !opened.has(to)) continue;
      const row = foldRow(from, to - 1, from === first && to > last ? summary : "");
      while (from < to) folded[from++] = row;
      from++;
    }
  const rows = [{ event: "initial state" }, ...run.steps].map((step, number) => {
    if (folded[number]) return folded[number];
    // A brief caption has only a time if its step merely carries a packet.
    const text = step.event.endsWith(" ") ? step.event + step.choice : step.event;
    const event = make("span", { class: number ? "event" : "dim" }, text);
    const row = make("div", { class: "row", role: "button", tabindex: 0, "data-step": number });
    row.append(make("span", { class: "number" }, number), event);
    if (step.chose) row.append(make("span", { class: "chose" }, `  ${step.chose}`));
    if (step.notes) row.append(make("span", { class: "dim notes" }, `  ${step.notes}`));
    for (const text of [...step.details ?? [], ...report?.below[number] ?? []])
      row.append(make("div", { class: "dim" }, `  ${text}`));
    if (report?.is_brief) row.title = `${step.event}\n${step.notes ?? ""}`;
    if (report?.needed.includes(number)) row.classList.add("needed");
    if (run.wrong.includes(number)) row.classList.add("wrong");
    else if (step.fault) row.classList.add("fault");
    if (number > run.steps.length - (lasso?.cycle ?? 0)) row.classList.add("repeats");
    row.addEventListener("click", () => choose(number));
    row.addEventListener("keydown", (event) => {
      if (event.key !== "Enter" && event.key !== " ") return;
      event.preventDefault();
      choose(number);
    });
    return row;
  });
  fill(byId("steps"), new Set(rows));
  return rows;
}

// Sets up one lane for each node, and returns the distance between two lanes.
function placeLanes(columns) {
  const pane = byId("picture");
  const ruler = new OffscreenCanvas(0, 0).getContext("2d");
  ruler.font = `600 13px ${getComputedStyle(pane).fontFamily}`;
  const needed = Math.ceil(Math.max(...columns.map((name) => ruler.measureText(name).width))) + 8;
  const room = (pane.clientWidth * 0.45 - GUTTER) / columns.length;
  const pitch = Math.floor(Math.max(NARROWEST, Math.min(Math.max(needed, 52), room)));
  fill(byId("names"), columns.map((name) => make("span", {}, name)));
  byId("names").classList.toggle("narrow", pitch < needed);
  const sizes = { gutter: GUTTER, pitch, lanes: GUTTER + pitch * columns.length + 8 };
  for (const [name, pixels] of Object.entries(sizes)) pane.style.setProperty(`--${name}`, `${pixels}px`);
  return pitch;
}

// Makes `run` the run on the page, with the `lasso` and the `report` of a property. `choose` gets the
// number of a step that the user picks. With `fades`, the steps after the selected one are pale.
function openRun(run, { lasso, report }, choose, fades = false) {
  if (String(report?.folds) !== String(view?.report?.folds)) opened.clear();
  view = { run, lasso, report, choose, fades };
  byId("steps").classList.toggle("brief", Boolean(report?.is_brief));
  byId("lasso").hidden = !lasso;
  byId("lasso").classList.toggle("stall", Boolean(lasso?.stall));
  byId("lasso").textContent = lasso ? lassoText(run.steps.length, lasso) : "";
  byId("needs").textContent = report?.explanation.join("\n") ?? "";
  byId("notes").textContent = [...report?.notes ?? [], ...run.waiting ?? []].join("\n");
  const faults = run.steps.flatMap((step, at) =>
    step.fault ? new Option(`${at + 1}: ${step.choice.slice(0, 60)}`, at + 1) : []);
  fill(byId("jump"), [new Option(`Jump to a fault (${faults.length})`, ""), ...faults]);
  byId("jump").hidden = !faults.length;
  byId("folding").hidden = !report?.folds.length;
  byId("folding").lastChild.textContent = `Show all ${run.steps.length} steps`;
}

// Selects step `chosen`, opens it if it is folded, and scrolls to it. The focus of a row moves along.
function selectStep(chosen) {
  opened.add(chosen);
  if (!view.rows || view.rows[chosen].matches(".fold")) drawRun();
  markStep(chosen);
  if (focusedStep() >= 0) view.rows[chosen].focus({ preventScroll: true });
  const { run, rows } = view, covered = byId("names").offsetHeight;
  byId("jump").value = run.steps[chosen - 1]?.fault ? chosen : "";
  if (chosen === run.steps.length) byId("picture").scrollTop = byId("picture").scrollHeight;
  reveal(byId("picture"), rows[chosen], covered);
}

function redraw() {
  view.rows = null;
  selectStep(view.chosen);
}

function markStep(chosen) {
  view.chosen = chosen;
  view.rows.forEach((row, number) => {
    row.classList.toggle("chosen", number === chosen);
    row.classList.toggle("later", view.fades && number > chosen);
  });
  for (const { line, number, sent } of view.messages)
    line.classList.toggle("chosen", number === chosen || sent === chosen);
}

// Draws the steps that are not folded. The focus stays on its step.
function drawRun() {
  const { run, lasso } = view, picture = byId("run"), messages = [], last = run.steps.length;
  const focused = focusedStep();
  const pitch = placeLanes(run.columns), rows = listSteps();
  rows[focused]?.focus({ preventScroll: true });
  const tops = rows.map((row) => row.offsetTop), height = byId("steps").offsetHeight;
  const x = (column) => GUTTER + pitch * (column + 0.5);
  const y = (step) => tops[step] + ROW / 2;
  picture.replaceChildren();
  picture.setAttribute("width", x(run.columns.length));
  picture.setAttribute("height", height);

  run.columns.forEach((_, at) => {
    for (let number = 0; number <= last; number++) {
      if (rows[number] === rows[number + 1]) continue;
      const state = (number ? run.steps[number - 1].states : run.states)[at];
      const style = state === UP ? "" : state === CUT ? " cut" : " down";
      const end = number === last ? height : y(number + 1);
      draw(picture, "line", { x1: x(at), x2: x(at), y1: y(number), y2: end, class: "life" + style });
    }
  });

  if (lasso?.cycle) {
    const begin = y(last - lasso.cycle + 1);
    draw(picture, "path", { d: `M18 ${height - 2}H6V${begin}H18m-5-4l5 4l-5 4`, class: "cycle" });
  }

  function drawMessage(step, number) {
    // The step that sent a program's packet is not recorded, so its arrow is level.
    const sent = step.sent ?? number;
    const [fromX, fromY, toX, toY] = [x(step.from), y(sent), x(step.at), y(number)];
    const lost = step.kind === "drop" ? " lost" : step.kind === "duplicate" ? " copied" : "";
    const bend = step.from === step.at ? pitch / 3 : 0;
    const path = `M${fromX} ${fromY}Q${(fromX + toX) / 2 + bend} ${(fromY + toY) / 2} ${toX} ${toY}`;
    messages.push({ line: draw(picture, "path", { d: path, class: "message" + lost }), number, sent });
    if (step.from === step.at || step.kind === "drop") return;
    const angle = (Math.atan2(toY - fromY, toX - fromX) * 180) / Math.PI;
    const place = `translate(${toX} ${toY}) rotate(${angle})`;
    draw(picture, "path", { d: "M-5 0L-13-4V4Z", transform: place, class: lost ? "mark fault" : "mark" });
  }

  run.steps.forEach((step, index) => {
    const number = index + 1;
    if (rows[number].matches(".fold")) return;
    const wrong = run.wrong.includes(number) ? "wrong" : "";
    const style = wrong || (step.fault ? "fault" : "");
    if (step.from !== null) drawMessage(step, number);
    if (step.at === null) {
      const right = x(run.columns.length - 1);
      draw(picture, "line", { x1: x(0), x2: right, y1: y(number), y2: y(number), class: "split" });
    } else if (step.kind !== "duplicate") {
      const raises = run.worlds.length === number;
      const shape = raises ? "crash" : SHAPE_OF[step.kind] ?? step.kind;
      const place = `translate(${x(step.at)} ${y(number)})`;
      const open = shape === "start" ? " open" : "";
      draw(picture, "path", { d: SHAPES[shape] ?? SHAPES.act, transform: place, class: `mark ${style}${open}` });
    }
  });

  Object.assign(view, { rows, messages });
  markStep(view.chosen);
}

byId("jump").addEventListener("change", ({ target }) => target.value && view.choose(Number(target.value)));
byId("whole").addEventListener("change", () => {
  opened.clear();
  redraw();
});
