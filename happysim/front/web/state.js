// Shows the state after one step of a run as tables of nodes by fields. It needs run.js.
"use strict";
// A column has room for its longest value up to WIDEST characters. Only longer words than LONG_WORD break.
const WIDEST = 15, LONG_WORD = 40;
const PADDING = 14;

// Splits `text` where a line may end: at spaces, and at the punctuation of longer parts.
const wordsOf = (text) => text.split(/(?<= )/).flatMap((each) =>
  each.length > WIDEST ? each.split(/(?<=\w[(=/]|\D[.,])(?![)\]])|(?<=\w)(?=\[)/) : each);
const wrapped = (text) => wordsOf(text).flatMap((each) =>
  [each.length > LONG_WORD ? make("span", { class: "long" }, each) : each, make("wbr", {})]);
const widthOf = (text) => wordsOf(text).reduce(
  (most, each) => Math.max(most, Math.min(each.length, LONG_WORD)), Math.min(text.length, WIDEST));

function textIn(tag, attributes, text) {
  const made = make(tag, attributes);
  fill(made, wrapped(text ?? ""));
  return made;
}

// Groups the nodes of `run` by class. A group has every field that one of its nodes ever shows.
function groupsOf(run) {
  const groups = new Map(), groupOf = new Map(), counts = run.cells.map(() => 0);
  for (const [node, name] of run.classes) {
    if (!groups.has(name)) groups.set(name, { name, nodes: [], fields: new Map() });
    groups.get(name).nodes.push(node);
    groupOf.set(node, groups.get(name));
  }
  for (const world of run.worlds) for (const line of world) counts[line]++;
  run.cells.forEach(([node, field], line) => {
    const group = groupOf.get(node);
    if (!group) return;
    const changes = counts[line] < run.worlds.length;
    group.fields.set(field, changes || Boolean(group.fields.get(field)));
  });
  return [...groups.values()];
}

// Returns a function from a node and a field to its value in `world`.
function valuesOf(run, world) {
  const cells = world.map((line) => run.cells[line]);
  const values = new Map(cells.map(([node, field, value]) => [`${node} ${field}`, value]));
  return (node, field) => values.get(`${node} ${field}`);
}

// Returns the cell of a value. Below a changed one are its `edits`, or else the whole old value.
function valueCell(now, was, edits) {
  const cell = make("td", {}, textIn("div", { class: now === was ? "value" : "value new" }, now));
  cell.classList.toggle("changed", now !== was);
  if (edits.length) cell.append(...edits.map((text) => textIn("div", { class: "edit" }, text)));
  else if (was !== undefined && now !== was) cell.append(textIn("div", { class: "value was" }, was));
  return cell;
}

// Returns the tables of the `fields` of a group: several if its nodes do not fit into `width` pixels.
function tablesOf(group, fields, cellOf, width) {
  const pixels = (texts) => Math.max(...texts.map(widthOf)) * LETTER + PADDING;
  const style = (some) => ({ class: some.some((field) => group.fields.get(field)) ? "" : "constant" });
  const parts = [], room = width - pixels([group.name, ...fields]);
  let left = -1;
  for (const node of fields.length ? group.nodes : []) {
    const cells = fields.map((field) => cellOf(node, field));
    const needed = pixels([node, ...cells.flatMap((cell) => [...cell.children].map((each) => each.textContent))]);
    cells[0].style.minWidth = `${Math.min(needed, WIDEST * LETTER + PADDING)}px`;
    if (needed > left) parts.push([]), left = room;
    parts.at(-1).push({ node, cells });
    left -= needed;
  }
  return parts.map((columns) => {
    const names = columns.map(({ node }) => textIn("th", { scope: "col" }, node));
    const head = make("thead", {}, make("tr", {}, make("td", {}, group.name), ...names));
    const rows = fields.map((field, row) =>
      make("tr", style([field]), textIn("th", { scope: "row" }, field), ...columns.map(({ cells }) => cells[row])));
    return make("table", style(fields), head, make("tbody", {}, ...rows));
  });
}

// Returns a table of the messages in flight, the remaining faults and the partition. New ones come first.
function networkTable(run, world, before) {
  const known = new Set(before), rows = new Map([["in flight", []]]);
  for (const line of world) {
    const [node, label, value] = run.cells[line];
    if (node !== null) continue;
    if (!rows.has(label)) rows.set(label, []);
    rows.get(label)[known.has(line) ? "push" : "unshift"](textIn("div", { class: known.has(line) ? "item" : "item changed" }, value));
  }
  const body = [...rows].map(([label, items]) => {
    const list = make("div", { class: "value" }), count = items.length > 1 ? ` (${items.length})` : "";
    fill(list, items.length ? items : ["none"]);
    return make("tr", {}, make("th", { scope: "row" }, label + count), make("td", {}, list));
  });
  return make("table", { class: "network" }, make("tbody", {}, ...body));
}

// Shows the state after step `number`, first what it changed, and then what the `report`'s property reads.
function showState(run, number, report) {
  const step = run.steps[number - 1], parent = byId("world");
  // A handler that raises leaves no state behind.
  const raised = number === run.worlds.length;
  const before = run.worlds[Math.max(number - 1, 0)], world = raised ? before : run.worlds[number];
  byId("state").textContent = !step ? "Initial state"
    : raised ? `State before step ${number}, which raised an exception` : `State after step ${number}`;
  byId("step").textContent = step ? `${number}${step.time === null ? "" : `, at ${step.time} s`}: ${step.choice}` : "";
  const [now, was] = [world, before].map((each) => valuesOf(run, each));
  const editsOf = (node, field) =>
    (step?.edits ?? []).filter((each) => each[0] === node && each[1] === field).map((each) => each[2]);
  const changeOf = (node, field) => valueCell(now(node, field), was(node, field), editsOf(node, field));
  const valueOf = (node, field) => valueCell(now(node, field), now(node, field), []);
  const isChanged = (node, field) => now(node, field) !== was(node, field);
  const read = [...report?.fields ?? [], ...run.read], width = parent.clientWidth;
  const changes = [], leading = [], others = [];
  for (const group of groupsOf(run)) {
    const all = [...group.fields.keys()];
    // Each node has a table of its own, so that no other node's value takes room from a change.
    for (const node of group.nodes) {
      const changed = all.filter((field) => isChanged(node, field));
      changes.push(...tablesOf({ ...group, nodes: [node] }, changed, changeOf, width));
    }
    const isLeft = (field) => group.nodes.some((node) => now(node, field) !== undefined && !isChanged(node, field));
    const varying = all.filter((field) => isLeft(field) && group.fields.get(field));
    const constant = all.filter((field) => isLeft(field) && !group.fields.get(field));
    const fields = [...varying, ...constant];
    leading.push(...tablesOf(group, fields.filter((field) => read.includes(field)), valueOf, width));
    others.push(...tablesOf(group, fields.filter((field) => !read.includes(field)), valueOf, width));
  }
  const section = (title, tables) => tables.length ? [make("h3", {}, title), ...tables] : [];
  fill(parent, [
    ...section("Changed", changes),
    ...section("Read by the property", leading),
    ...section("Network and faults", [networkTable(run, world, before)]),
    ...section(changes.length + leading.length ? "Other fields" : "Fields", others),
  ]);
}

byId("changing").addEventListener("change", (event) =>
  byId("world").classList.toggle("only-changing", event.target.checked));
