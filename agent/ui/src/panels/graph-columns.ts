// Lays out a large graph in a few columns that fit a laptop screen. Edges pass between the boxes, in lanes.

export interface Point {
  x: number;
  y: number;
}

export type Link = [source: string, destination: string];

export interface Placement {
  width: number;
  height: number;
  nodes: Map<string, Point>;
  /** For each edge, where it passes through a column of nodes. */
  crossings: Point[][];
}

/** A box or a lane. */
interface Slot extends Point {
  column: number;
  size: number;
  neighbors: Slot[];
}

interface Vertex extends Slot {
  callers: Vertex[];
  upstreams: Vertex[];
}

const COLUMNS_MAX = 6;
const ROWS_MIN = 12;
const WIDTH = 1020;
const GAP_MIN = 52;
const MARGIN = 24;
const LANE_SIZE = 5;
const MOVES_PER_SERVICE = 400;
/** Reserves the first column for services without callers, where possible. */
const ENTRY_COLUMN_COST = 4;
const SWEEPS = 12;
const ATTEMPTS = 8;

const sum = (values: number[]) => values.reduce((total, value) => total + value, 0);

/** Numbers in [0, 1) from a fixed seed, so that the same edges always give the same picture. */
function seededRandom(): () => number {
  let state = 1;
  return () => (state = (state * 48271) % 0x7fffffff) / 0x7fffffff;
}

/** A call to the next column is best. One within a column, or to the left, is hard to follow. */
const spanCost = (span: number) => (span > 0 ? span - 1 : 6 - 2 * span);

/** Finds short, rightward edges and even columns by simulated annealing. Returns the number of columns. */
function assignColumns(vertices: Vertex[]): number {
  const random = seededRandom();
  const rows = Math.max(ROWS_MIN, Math.ceil(vertices.length / (COLUMNS_MAX - 1)));
  const used = [vertices.length];
  const cost = ({ callers, upstreams }: Vertex, column: number) =>
    callers.reduce((total, each) => total + spanCost(column - each.column), 0) +
    upstreams.reduce((total, each) => total + spanCost(each.column - column), 0) +
    (callers.length && !column ? ENTRY_COLUMN_COST : 0) +
    Math.max(0, (used[column] ?? 0) + 1 - rows) / 2;
  for (let round = MOVES_PER_SERVICE; round > 0; round--) {
    const temperature = 4 * (round / MOVES_PER_SERVICE) ** 2;
    for (const vertex of vertices) {
      const column = Math.floor(random() * COLUMNS_MAX);
      used[vertex.column] = (used[vertex.column] ?? 0) - 1;
      if (random() < Math.exp((cost(vertex, vertex.column) - cost(vertex, column)) / temperature))
        vertex.column = column;
      used[vertex.column] = (used[vertex.column] ?? 0) + 1;
    }
  }
  const occupied = [...new Set(vertices.map((vertex) => vertex.column))].sort((a, b) => a - b);
  for (const vertex of vertices) vertex.column = occupied.indexOf(vertex.column);
  return occupied.length;
}

/** Moves the slots, in order, as close to their `y` as they can be without overlapping. */
function pack(column: Slot[], height: number) {
  const runs: { slots: Slot[]; top: number; size: number }[] = [];
  const clamp = (top: number, size: number) => Math.max(0, Math.min(height - size, top));
  for (const slot of column) {
    let run = { slots: [slot], top: clamp(slot.y - slot.size / 2, slot.size), size: slot.size };
    for (let last = runs.at(-1); last && last.top + last.size > run.top; last = runs.at(-1)) {
      runs.pop();
      const slots = [...last.slots, ...run.slots];
      const top = (last.top * last.slots.length + (run.top - last.size) * run.slots.length) / slots.length;
      run = { slots, top: clamp(top, last.size + run.size), size: last.size + run.size };
    }
    runs.push(run);
  }
  for (const run of runs)
    for (const slot of run.slots) {
      slot.y = run.top + slot.size / 2;
      run.top += slot.size;
    }
}

/** Reduces crossings with the barycenter heuristic: each slot moves toward the mean of its neighbors. */
function arrange(columns: Slot[][], height: number) {
  const spread = (column: Slot[]) => {
    const scale = height / sum(column.map((slot) => slot.size));
    let top = 0;
    for (const slot of column) {
      slot.y = top + (slot.size * scale) / 2;
      top += slot.size * scale;
    }
  };
  columns.forEach(spread);
  for (let sweep = 0; sweep < SWEEPS; sweep++) {
    const direction = sweep % 2 ? -1 : 1;
    for (const column of direction > 0 ? columns : columns.toReversed()) {
      for (const slot of column) {
        // Early sweeps follow one side only, which escapes poor starting orders.
        const behind = slot.neighbors.filter((each) => (slot.column - each.column) * direction > 0);
        const pulling = sweep < SWEEPS / 2 && behind.length ? behind : slot.neighbors;
        if (pulling.length) slot.y = sum(pulling.map((each) => each.y)) / pulling.length;
      }
      column.sort((a, b) => a.y - b.y);
      if (sweep < SWEEPS - 2) spread(column);
      else pack(column, height);
    }
  }
}

function countCrossings(column: Slot[]): number {
  const segments = column.flatMap((from) =>
    from.neighbors.filter((to) => to.column > from.column).map((to) => ({ from: from.y, to: to.y })),
  );
  let count = 0;
  for (const a of segments) for (const b of segments) if (a.from < b.from && a.to > b.to) count++;
  return count;
}

/** Keeps the arrangement with the fewest crossings among several starting orders. */
function untangle(columns: Slot[][], height: number) {
  const random = seededRandom();
  const slots = columns.flat();
  let best = { crossings: Infinity, places: [] as number[] };
  for (let attempt = 0; attempt < ATTEMPTS; attempt++) {
    for (const slot of slots) slot.y = random();
    for (const column of columns) column.sort((a, b) => a.y - b.y);
    arrange(columns, height);
    const crossings = sum(columns.map(countCrossings));
    if (crossings < best.crossings) best = { crossings, places: slots.map((slot) => slot.y) };
  }
  slots.forEach((slot, i) => (slot.y = best.places[i] ?? 0));
}

export function inColumns(links: Link[], nodeWidth: number, nodeHeight: number): Placement {
  const names = new Set(links.flat());
  // Fewer services leave room for more space between them.
  const size = nodeHeight + Math.max(6, Math.min(48, 700 / names.size));
  const nodes = new Map<string, Vertex>();
  for (const name of names)
    nodes.set(name, { x: 0, y: 0, column: 0, size, neighbors: [], callers: [], upstreams: [] });
  const ends = links.map((link) => link.map((name) => nodes.get(name)) as [Vertex, Vertex]);
  for (const [from, to] of ends.filter(([a, b]) => a !== b)) {
    from.upstreams.push(to);
    to.callers.push(from);
  }
  const count = assignColumns([...nodes.values()]);

  // Edges share a lane only if they share an end, so a bundle never suggests a call that does not exist.
  const lanes = new Map<string, Slot>();
  const crossings = ends.map(([from, to], i) => {
    const step = Math.sign(to.column - from.column);
    const [source = "", destination = ""] = links[i] ?? [];
    const bundle = from.upstreams.length > to.callers.length ? `from ${source}` : `to ${destination}`;
    const path: Slot[] = [from];
    for (let column = from.column + step; column !== to.column; column += step) {
      const key = `${column} ${step} ${bundle}`;
      const lane = lanes.get(key) ?? { x: 0, y: 0, column, size: LANE_SIZE, neighbors: [] };
      lanes.set(key, lane);
      path.push(lane);
    }
    [...path.slice(1), to].forEach((slot, at) => {
      const previous = path[at];
      if (!previous || previous === slot || slot.neighbors.includes(previous)) return;
      slot.neighbors.push(previous);
      previous.neighbors.push(slot);
    });
    return path.slice(1);
  });

  const slots = [...nodes.values(), ...lanes.values()];
  const columns = Array.from({ length: count }, (_, i) => slots.filter((slot) => slot.column === i));
  const height = Math.max(420, ...columns.map((column) => sum(column.map((slot) => slot.size))));
  untangle(columns, height);
  const pitch = Math.max(nodeWidth + GAP_MIN, (WIDTH - 2 * MARGIN - nodeWidth) / Math.max(1, count - 1));
  for (const slot of slots) {
    slot.x = MARGIN / 2 + nodeWidth / 2 + slot.column * pitch;
    slot.y = Math.round(slot.y) + MARGIN / 2;
  }
  return { width: 2 * MARGIN + nodeWidth + (count - 1) * pitch, height: height + MARGIN, nodes, crossings };
}
