import { graphlib, layout } from "@dagrejs/dagre";

export const NAME_LENGTH_MAX = 28;
export const NODE_HEIGHT = 48;
const LAYERED_EDGES_MAX = 50;
const PACKED_ROWS = 15;
const PACKED_TIERS_MAX = 8;

interface Point {
  x: number;
  y: number;
}

type Link = [source: string, destination: string];

interface Placement {
  width: number;
  height: number;
  nodes: Map<string, Point>;
  /** For each edge, where it passes through a column of nodes. */
  crossings: Point[][];
}

interface Layout extends Omit<Placement, "crossings"> {
  nodeWidth: number;
  dense: boolean;
  edges: { path: string; label: Point }[];
}

/** A curve that passes horizontally through each point. */
function curve(points: Point[]): string {
  return points
    .map(({ x, y }, i) => {
      const from = points[i - 1];
      if (!from) return `M${x},${y}`;
      const middle = (from.x + x) / 2;
      return `C${middle},${from.y} ${middle},${y} ${x},${y}`;
    })
    .join("");
}

/** Picks a point on the curve from `a` to `b` that is clear of the labels in `taken`, and adds it to them. */
function placeLabel(a: Point, b: Point, taken: Point[]): Point {
  const at = (t: number) => ({
    x: a.x + (b.x - a.x) * (1.5 * t * (1 - t) + t ** 3),
    y: a.y + (b.y - a.y) * t * t * (3 - 2 * t),
  });
  const isClear = ({ x, y }: Point) =>
    taken.every((other) => Math.abs(other.x - x) > 70 || Math.abs(other.y - y) > 26);
  const point = [0.5, 0.6, 0.4, 0.7, 0.3, 0.76, 0.24].map(at).find(isClear) ?? at(0.5);
  taken.push(point);
  return point;
}

/** Lays out a small graph, with edges that avoid the nodes. */
function layered(links: Link[], nodeWidth: number): Placement {
  const graph = new graphlib.Graph();
  const size = {
    rankdir: "LR",
    nodesep: links.length > 20 ? 16 : 44,
    edgesep: links.length > 20 ? 12 : 32,
    ranksep: 120,
    marginx: 20,
    marginy: 28,
    width: 0,
    height: 0,
  };
  graph.setGraph(size);
  // Dagre uses IDs as object keys, where a service named "constructor" would clash.
  const id = (name: string) => `service ${name}`;
  const nodes = new Map(
    links.flat().map((name) => [name, { x: 0, y: 0, width: nodeWidth, height: NODE_HEIGHT }]),
  );
  for (const [name, node] of nodes) graph.setNode(id(name), node);
  const edges = links.map(([source, destination]) => {
    const edge = { points: [] as Point[] };
    if (source !== destination) graph.setEdge(id(source), id(destination), edge);
    return edge;
  });
  layout(graph as Parameters<typeof layout>[0]);
  const crossings = edges.map((edge) => edge.points.slice(1, -1).filter((_, i) => i % 2));
  return { width: size.width, height: size.height, nodes, crossings };
}

/** Groups services by their distance from an entry point. A caller's upstreams stay together. */
function tiersOf(links: Link[]): string[][] {
  const unplaced = new Set(links.flat());
  const tiers: string[][] = [];
  let next = [...unplaced].filter((name) => !links.some(([, destination]) => destination === name));
  while (unplaced.size) {
    const tier = next.filter((name) => unplaced.delete(name));
    if (tier.length) tiers.push(tier);
    // A cycle may have no entry point.
    next = tier.length
      ? tier.flatMap((name) => links.filter(([source]) => source === name).map((link) => link[1]))
      : [...unplaced].slice(0, 1);
  }
  return tiers;
}

/** Packs a large graph into columns. A layered layout would be slow, and too tall to read. */
function packed(links: Link[], nodeWidth: number): Placement {
  const tiers = tiersOf(links);
  const columns = (tiers.length > PACKED_TIERS_MAX ? [tiers.flat()] : tiers).flatMap((tier) => {
    const length = Math.ceil(tier.length / PACKED_ROWS);
    return Array.from({ length }, (_, column) =>
      tier.slice((column * tier.length) / length, ((column + 1) * tier.length) / length),
    );
  });
  const [pitchX, pitchY] = [nodeWidth + 44, NODE_HEIGHT + 10];
  const height = (Math.max(...columns.map((column) => column.length)) + 0.5) * pitchY;
  const nodes = new Map(
    columns.flatMap((column, x) =>
      column.map(
        (name, y) =>
          [name, { x: (x + 0.5) * pitchX, y: height / 2 + (y + 0.5 - column.length / 2) * pitchY }] as const,
      ),
    ),
  );
  return { width: columns.length * pitchX, height, nodes, crossings: [] };
}

/** Places callers to the left of the services that they call. Edges keep their order. */
export function layOut(links: Link[]): Layout {
  const nodeWidth =
    44 + 8 * Math.min(NAME_LENGTH_MAX, Math.max(12, ...links.flat().map((name) => name.length)));
  const dense = links.length > LAYERED_EDGES_MAX;
  const { crossings, ...placement } = (dense ? packed : layered)(links, nodeWidth);
  const labels: Point[] = [];
  const edges = links.map((link, i) => {
    const [from, to] = link.map((name) => placement.nodes.get(name)) as [Point, Point];
    if (from === to) {
      const top = from.y - NODE_HEIGHT / 2;
      return { path: `M${from.x - 50},${top}c0,-20 100,-20 100,0`, label: { x: from.x, y: top - 14 } };
    }
    if (from.x === to.x) {
      const x = from.x + nodeWidth / 2;
      return {
        path: `M${x},${from.y}C${x + 40},${from.y} ${x + 40},${to.y} ${x + 7},${to.y}`,
        label: { x: x + 30, y: (from.y + to.y) / 2 },
      };
    }
    const side = (Math.sign(to.x - from.x) * nodeWidth) / 2;
    const lanes = (crossings[i] ?? []).flatMap(({ x, y }) => [
      { x: x - side, y },
      { x: x + side, y },
    ]);
    // Edges fan out along a node's side. Backward edges are offset from their forward twins.
    const port = (node: Point, other: Point) =>
      node.y + (side < 0 ? 19 : Math.max(-14, Math.min(14, (other.y - node.y) / 8)));
    const start = { x: from.x + side, y: port(from, lanes[0] ?? to) };
    const end = { x: to.x - side * 1.1, y: port(to, lanes.at(-1) ?? from) };
    const [a = start, b = end] = lanes;
    return { path: curve([start, ...lanes, end]), label: placeLabel(a, b, labels) };
  });
  return { ...placement, nodeWidth, dense, edges };
}
