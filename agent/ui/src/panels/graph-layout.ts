import { graphlib, layout } from "@dagrejs/dagre";
import { inColumns, type Link, type Placement, type Point } from "./graph-columns";

const NODE_HEIGHT = 48;
const DENSE_NODE_HEIGHT = 24;
const LAYERED_EDGES_MAX = 30;
const LAYERED_NODES_MAX = 18;

interface Layout extends Omit<Placement, "crossings"> {
  nodeWidth: number;
  nodeHeight: number;
  /** Longer names are shortened. */
  nameLength: number;
  dense: boolean;
  /** `labels` are the possible positions of an edge's label, best first. */
  edges: { path: string; labels: Point[] }[];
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

function pointsBetween(a: Point, b: Point): Point[] {
  return [0.5, 0.6, 0.4, 0.7, 0.3, 0.76, 0.24].map((t) => ({
    x: a.x + (b.x - a.x) * (1.5 * t * (1 - t) + t ** 3),
    y: a.y + (b.y - a.y) * t * t * (3 - 2 * t),
  }));
}

/** Picks a position that is clear of the labels in `taken`, if possible, and adds it to them. */
export function placeLabel(positions: Point[], taken: Point[]): Point {
  const isClear = ({ x, y }: Point) =>
    taken.every((other) => Math.abs(other.x - x) > 110 || Math.abs(other.y - y) > 26);
  const point = positions.find(isClear) ?? positions[0] ?? { x: 0, y: 0 };
  taken.push(point);
  return point;
}

/** Lays out a small graph, with edges that avoid the nodes. */
function layered(links: Link[], nodeWidth: number): Placement {
  const graph = new graphlib.Graph();
  const size = {
    rankdir: "LR",
    nodesep: links.length > 20 ? 16 : 28,
    edgesep: links.length > 20 ? 12 : 32,
    ranksep: 140,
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

/** Places callers to the left of the services that they call. Edges keep their order. */
export function layOut(links: Link[]): Layout {
  const names = [...new Set(links.flat())];
  const dense = links.length > LAYERED_EDGES_MAX || names.length > LAYERED_NODES_MAX;
  const nameLength = Math.min(
    dense ? 18 : 28,
    Math.max(dense ? 12 : 11, ...names.map((name) => name.length)),
  );
  const nodeWidth = dense ? 12 + 6 * nameLength : 44 + 8 * nameLength;
  const nodeHeight = dense ? DENSE_NODE_HEIGHT : NODE_HEIGHT;
  const { crossings, ...placement } = dense
    ? inColumns(links, nodeWidth, nodeHeight)
    : layered(links, nodeWidth);
  const edges = links.map((link, i) => {
    const [from, to] = link.map((name) => placement.nodes.get(name)) as [Point, Point];
    if (from === to && !dense) {
      const top = from.y - nodeHeight / 2;
      return { path: `M${from.x - 50},${top}c0,-20 100,-20 100,0`, labels: [{ x: from.x, y: top - 14 }] };
    }
    if (from.x === to.x) {
      const x = from.x + nodeWidth / 2;
      const bulge = x + Math.min(40, 22 + Math.abs(to.y - from.y) / 12);
      return {
        path: `M${x},${from.y - 6}C${bulge},${from.y - 6} ${bulge},${to.y + 6} ${x + 7},${to.y + 6}`,
        labels: [0, 28, -28].map((shift) => ({ x: x + 38, y: (from.y + to.y) / 2 + shift })),
      };
    }
    const direction = Math.sign(to.x - from.x);
    const side = (direction * nodeWidth) / 2;
    const lanes = (crossings[i] ?? []).flatMap(({ x, y }) => [
      { x: x - side, y },
      { x: x + side, y },
    ]);
    // Edges fan out along a large node's side. Backward edges are offset from their forward twins.
    const fan = dense ? 0 : 14;
    const port = (node: Point, other: Point) =>
      node.y + (side < 0 ? nodeHeight / 2 - 5 : Math.max(-fan, Math.min(fan, (other.y - node.y) / 8)));
    const start = { x: from.x + side, y: port(from, lanes[0] ?? to) };
    const end = { x: to.x - side - direction * 7, y: port(to, lanes.at(-1) ?? from) };
    const [a = start, b = end] = lanes;
    // A lane is too narrow for a label in a dense graph, so the label goes between two columns.
    const labels = dense
      ? [
          ...pointsBetween(lanes.at(-1) ?? start, end).slice(0, 5),
          ...pointsBetween(start, lanes[0] ?? end).slice(0, 5),
        ]
      : pointsBetween(a, b);
    return { path: curve([start, ...lanes, end]), labels };
  });
  return { ...placement, nodeWidth, nodeHeight, nameLength, dense, edges };
}
