// Shows the state after one step of a run as tables of nodes by fields. It needs run.js.
"use strict";
// A column is at least as wide as its longest value, up to this many characters; longer ones wrap.
const WIDEST = 16;
const PADDING = 14;
// If a class has more fields than this, those that change on the path are listed first.
const MANY_FIELDS = 10;

// Groups the nodes of `run` by class. A group has every field that one of its nodes ever shows.
function groupsOf(run) {
  const groups = new Map(), groupOf = new Map(), counts = run.cells.map(() => 0);
  for (const [node, name] of run.classes) {
    if (!groups.has(name)) groups.set(name, { name, nodes: [], fields: new Map(), longest: 0 });
    groups.get(name).nodes.push(node);
    groupOf.set(node, groups.get(name));
  }
  for (const world of run.worlds) for (const line of world) counts[line]++;
  run.cells.forEach(([node, field, value], line) => {
    const group = groupOf.get(node);
    if (!group) return;
    const changes = counts[line] < run.worlds.length;
    group.fields.set(field, changes || Boolean(group.fields.get(field)));
    group.longest = Math.max(group.longest, value.length, node.length);
  });
  return [...groups.values()].filter((group) => group.fields.size);
}

// Returns a function from a node and a field to its value in `world`.
function valuesOf(run, world) {
  const cells = world.map((line) => run.cells[line]);
  const values = new Map(cells.map(([node, field, value]) => [`${node} ${field}`, value]));
  return (node, field) => values.get(`${node} ${field}`);
}

// Returns the cell of a value. Below a changed one are its `edits`, or else the whole old value.
function valueCell(now, was, edits) {
  if (now === was) return make("td", {}, now ?? "");
  const cell = make("td", { class: "changed" }, make("div", { class: "new" }, now ?? ""));
  if (edits.length) cell.append(...edits.map((text) => make("div", { class: "edit" }, text)));
  else if (was !== undefined) cell.append(make("div", { class: "was" }, was));
  return cell;
}

// Returns the tables of a group: several if its nodes do not fit side by side in `width` pixels.
function tablesOf(group, cellOf, width) {
  const pixels = (characters) => characters * LETTER + PADDING;
  const first = pixels(Math.max(group.name.length, ...[...group.fields.keys()].map((each) => each.length)));
  const fit = Math.max(1, Math.floor((width - first) / pixels(Math.min(group.longest, WIDEST))));
  const size = Math.ceil(group.nodes.length / Math.ceil(group.nodes.length / fit));
  const tables = [], fields = [...group.fields];
  if (fields.length > MANY_FIELDS) fields.sort((one, other) => other[1] - one[1]);
  for (let at = 0; at < group.nodes.length; at += size) {
    const nodes = group.nodes.slice(at, at + size);
    const head = make("tr", {}, make("td", {}, group.name), ...nodes.map((node) => make("th", { scope: "col" }, node)));
    const rows = fields.map(([field, changes]) => make(
      "tr", { class: changes ? "" : "constant" }, make("th", { scope: "row" }, field),
      ...nodes.map((node) => cellOf(node, field)),
    ));
    const style = [...group.fields.values()].includes(true) ? "" : "constant";
    const table = make("table", { class: style }, make("thead", {}, head), make("tbody", {}, ...rows));
    // Otherwise long values would squeeze the other columns down to a letter per line.
    if (group.longest > WIDEST) {
      table.classList.add("wide");
      head.firstChild.style.width = `${Math.min(first, width / 2)}px`;
    }
    tables.push(table);
  }
  return tables;
}

// Returns a table of the messages in flight, the remaining faults and the partition.
function networkTable(run, world, before) {
  const known = new Set(before), rows = new Map([["in flight", []]]);
  for (const line of world) {
    const [node, label, value] = run.cells[line];
    if (node !== null) continue;
    if (!rows.has(label)) rows.set(label, []);
    rows.get(label).push(make("div", { class: known.has(line) ? "item" : "item changed" }, value));
  }
  const body = [...rows].map(([label, items]) => {
    const cell = make("td", {});
    fill(cell, items.length ? items : ["none"]);
    return make("tr", {}, make("th", { scope: "row" }, label), cell);
  });
  return make("table", { class: "network" }, make("tbody", {}, ...body));
}

// Shows the state after step `number`, and marks what that step changed.
function showState(run, number) {
  const step = run.steps[number - 1], parent = byId("world");
  // A handler that raises leaves no state behind.
  const raised = number === run.worlds.length;
  const before = run.worlds[Math.max(number - 1, 0)], world = raised ? before : run.worlds[number];
  byId("state").textContent = !step ? "Initial state"
    : raised ? `State before step ${number}, which raised an exception` : `State after step ${number}`;
  byId("step").textContent = step ? `${number}: ${step.choice}` : "";
  const [now, was] = [world, before].map((each) => valuesOf(run, each));
  const editsOf = (node, field) =>
    (step?.edits ?? []).filter((each) => each[0] === node && each[1] === field).map((each) => each[2]);
  const cellOf = (node, field) => valueCell(now(node, field), was(node, field), editsOf(node, field));
  const tables = groupsOf(run).flatMap((group) => tablesOf(group, cellOf, parent.clientWidth));
  fill(parent, [...tables, networkTable(run, world, before)]);
  const changed = parent.querySelectorAll("td.changed");
  for (const cell of changed.length ? [changed[changed.length - 1], changed[0]] : [])
    reveal(parent.closest("aside"), cell, 2 * ROW);
}

byId("changing").addEventListener("change", (event) =>
  byId("world").classList.toggle("only-changing", event.target.checked));
