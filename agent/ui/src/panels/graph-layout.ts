import { graphlib, layout } from "@dagrejs/dagre";

export const NAME_LENGTH_MAX = 28;
export const NODE_HEIGHT = 48;

interface Point {
  x: number;
  y: number;
}

export interface Layout {
  width: number;
  height: number;
  nodeWidth: number;
  nodes: Map<string, Point>;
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

/** Places callers to the left of the services that they call. Edges keep their order. */
export function layOut(links: [string, string][]): Layout {
  const graph = new graphlib.Graph();
  const size = {
    rankdir: "LR",
    nodesep: links.length > 40 ? 12 : 44,
    edgesep: links.length > 40 ? 6 : 32,
    ranksep: 120,
    marginx: 20,
    marginy: 28,
    width: 0,
    height: 0,
  };
  graph.setGraph(size);
  const nodeWidth =
    44 + 8 * Math.min(NAME_LENGTH_MAX, Math.max(12, ...links.flat().map((name) => name.length)));
  // Dagre uses IDs as object keys, where a service named "constructor" would clash.
  const id = (name: string) => `service ${name}`;
  const nodes = new Map(
    links.flat().map((name) => [name, { x: 0, y: 0, width: nodeWidth, height: NODE_HEIGHT }]),
  );
  for (const [name, node] of nodes) graph.setNode(id(name), node);
  const routes = links.map(([source, destination]) => {
    const edge = { points: [] as Point[] };
    if (source !== destination) graph.setEdge(id(source), id(destination), edge);
    return { edge, from: nodes.get(source) as Point, to: nodes.get(destination) as Point };
  });
  layout(graph as Parameters<typeof layout>[0]);

  const labels: Point[] = [];
  const edges = routes.map(({ edge, from, to }) => {
    if (from === to) {
      const top = from.y - NODE_HEIGHT / 2;
      return { path: `M${from.x - 50},${top}c0,-20 100,-20 100,0`, label: { x: from.x, y: top - 14 } };
    }
    const side = (Math.sign(to.x - from.x) * nodeWidth) / 2;
    // Every second point lies in a column of nodes, which the edge must cross in a straight line.
    const lanes = edge.points
      .slice(1, -1)
      .filter((_, i) => i % 2)
      .flatMap(({ x, y }) => [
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
  return { width: size.width, height: size.height, nodeWidth, nodes, edges };
}
