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

// Lists the steps of `run`, and returns their rows. Row 0 is the initial state.
function listSteps(run, lasso, choose) {
  const rows = [{ event: "initial state" }, ...run.steps].map((step, number) => {
    const event = make("span", { class: number ? "" : "dim" }, step.event);
    const row = make("div", { class: "row" }, make("span", { class: "number" }, number), event);
    if (step.chose) row.append(make("span", { class: "chose" }, `  ${step.chose}`));
    if (step.notes) row.append(make("span", { class: "dim" }, `  ${step.notes}`));
    for (const text of step.details ?? []) row.append(make("span", { class: "dim" }, `\n  ${text}`));
    if (run.wrong.includes(number)) row.classList.add("wrong");
    else if (step.fault) row.classList.add("fault");
    if (number > run.steps.length - (lasso?.cycle ?? 0)) row.classList.add("repeats");
    row.addEventListener("click", () => choose(number));
    return row;
  });
  fill(byId("steps"), rows);
  byId("lasso").hidden = !lasso;
  byId("lasso").classList.toggle("stall", Boolean(lasso?.stall));
  byId("lasso").textContent = lasso ? lassoText(run.steps.length, lasso) : "";
  return rows;
}

// Sets up one lane for each node, and returns the distance between two lanes.
function placeLanes(columns) {
  const pane = byId("picture");
  const needed = Math.ceil(Math.max(...columns.map((name) => name.length)) * LETTER * 1.1) + 6;
  const room = (pane.clientWidth * 0.45 - GUTTER) / columns.length;
  const pitch = Math.floor(Math.max(NARROWEST, Math.min(Math.max(needed, 52), room)));
  fill(byId("names"), columns.map((name) => make("span", {}, name)));
  byId("names").classList.toggle("narrow", pitch < needed);
  const sizes = { gutter: GUTTER, pitch, lanes: GUTTER + pitch * columns.length + 8 };
  for (const [name, pixels] of Object.entries(sizes)) pane.style.setProperty(`--${name}`, `${pixels}px`);
  return pitch;
}

// Draws `run`, and calls `choose` with the number of a step that is clicked. Returns a function that
// selects a step; with `fades`, the steps after it are pale.
function drawRun(run, lasso, choose) {
  const picture = byId("run"), messages = [], last = run.steps.length;
  const pitch = placeLanes(run.columns), rows = listSteps(run, lasso, choose);
  const tops = rows.map((row) => row.offsetTop), height = byId("steps").offsetHeight;
  const x = (column) => GUTTER + pitch * (column + 0.5);
  const y = (step) => tops[step] + ROW / 2;
  picture.replaceChildren();
  picture.setAttribute("width", x(run.columns.length));
  picture.setAttribute("height", height);

  run.columns.forEach((_, at) => {
    for (let number = 0; number <= last; number++) {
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

  return (chosen, fades = false) => {
    rows.forEach((row, number) => {
      row.classList.toggle("chosen", number === chosen);
      row.classList.toggle("later", fades && number > chosen);
    });
    for (const { line, number, sent } of messages)
      line.classList.toggle("chosen", number === chosen || sent === chosen);
    const covered = byId("names").offsetHeight;
    if (lasso && chosen === last) reveal(byId("picture"), byId("lasso"), covered);
    reveal(byId("picture"), rows[chosen], covered);
  };
}
