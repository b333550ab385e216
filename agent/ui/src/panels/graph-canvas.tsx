// Draws the service graph. The layout depends only on which edges exist, so new figures move nothing.
import { useMemo, useRef, useState } from "preact/hooks";
import type { Counts, Flow, Pair, Rates, Summary } from "../api/types";
import { Icon } from "../components/icon";
import { pairText, toneOf, type Tone } from "../components/text";
import { callsOf, errorsOf, rate, remoteName } from "../format";
import { serviceState } from "./catalog";
import { NAME_LENGTH_MAX, NODE_HEIGHT, layOut } from "./graph-layout";
import { HIGH_ERROR_RATE, errorTone } from "./rates";

export interface Edge extends Pair {
  rates?: Rates;
  denied?: boolean;
  /** A recorded call to explain: a denied one, if there is any. */
  flow?: Flow;
}

interface Props {
  edges: Edge[];
  summary?: Summary;
  /** A node's name, or an edge's pairText(). */
  selected: string;
  find: string;
  onSelect: (id: string) => void;
}

const FITTED = { x: 0, y: 0, zoom: 1 };
const PAN_KEYS: Partial<Record<string, [number, number]>> = {
  ArrowLeft: [60, 0],
  ArrowRight: [-60, 0],
  ArrowUp: [0, 60],
  ArrowDown: [0, -60],
};

function describe({ denied, rates }: Edge): [Tone, string] {
  if (denied) return ["bad", "denied"];
  const share = (rates && errorsOf(rates)) ?? 0;
  if (share >= HIGH_ERROR_RATE) return [errorTone(share), `${Math.round(share * 100)}% errors`];
  return ["neutral", rates ? rate(rates) : "no rate"];
}

function healthText({ Passing, Instances }: Counts, state: string): string {
  if (Passing < Instances || state === "passing") return `${Passing} of ${Instances} healthy`;
  return state === "traffic unknown" ? state : "has a problem";
}

function useViewport() {
  const svg = useRef<SVGSVGElement>(null);
  const [view, setView] = useState(FITTED);
  const matrix = () => svg.current?.getScreenCTM() ?? new DOMMatrix();
  const pan = (dx: number, dy: number) =>
    setView((old) => ({ ...old, x: old.x + dx / matrix().a, y: old.y + dy / matrix().a }));
  const zoomBy = (factor: number, center = { x: 0, y: 0 }) =>
    setView((old) => {
      const zoom = Math.min(16, Math.max(0.5, old.zoom * factor));
      return {
        zoom,
        x: center.x - ((center.x - old.x) * zoom) / old.zoom,
        y: center.y - ((center.y - old.y) * zoom) / old.zoom,
      };
    });
  const handlers = {
    onPointerMove(event: PointerEvent) {
      if (event.buttons === 1) pan(event.movementX, event.movementY);
    },
    onWheel(event: WheelEvent) {
      if (!event.ctrlKey && !event.metaKey) return;
      event.preventDefault();
      zoomBy(
        event.deltaY < 0 ? 1.12 : 1 / 1.12,
        new DOMPoint(event.clientX, event.clientY).matrixTransform(matrix().inverse()),
      );
    },
    onKeyDown(event: KeyboardEvent) {
      const step = PAN_KEYS[event.key];
      if (!step) return;
      event.preventDefault();
      pan(...step);
    },
  };
  return { svg, view, zoomBy, handlers, fit: () => setView(FITTED) };
}

export function GraphCanvas({ edges, summary, selected, find, onSelect }: Props) {
  const topology = JSON.stringify(edges.map((edge) => [edge.Source, edge.Destination]));
  const layout = useMemo(() => layOut(JSON.parse(topology) as [string, string][]), [topology]);
  const { svg, view, zoomBy, handlers, fit } = useViewport();
  const health = new Map(summary?.Services.map((each) => [each.Name, each]));
  const isMarked = (name: string) =>
    name === selected || (!!find && name.toLowerCase().includes(find.toLowerCase()));
  const button = (id: string) => ({
    role: "button" as const,
    tabindex: 0,

    "aria-pressed": id === selected,
    onClick: () => onSelect(id),
    onKeyDown(event: KeyboardEvent) {
      if (event.key !== "Enter" && event.key !== " ") return;
      event.preventDefault();
      onSelect(id);
    },
  });

  const drawn = edges.flatMap((edge, i) => {
    const place = layout.edges[i];
    const id = pairText(edge);
    const [tone, text] = describe(edge);
    const marked = id === selected || isMarked(edge.Source) || isMarked(edge.Destination);
    const thickness = 1.1 + Math.log10(1 + (edge.rates ? callsOf(edge.rates) : 0)) * 0.8;
    return place ? { ...place, id, tone, text, marked, thickness, denied: edge.denied } : [];
  });
  type Drawn = (typeof drawn)[number];

  // In a dense graph, edges pass behind nodes unless they need attention.
  const isRaised = (edge: Drawn) => layout.dense && (edge.marked || edge.tone !== "neutral");

  const drawWire = ({ id, tone, marked, path, thickness, denied }: Drawn) => (
    <g
      key={id}
      class={`wire ${tone} ${denied ? "denied" : ""} ${marked ? "marked" : ""}`}
      onClick={() => onSelect(id)}
    >
      <path class="hit" d={path} />
      <path d={path} stroke-width={thickness} marker-end={`url(#arrow-${tone})`} />
    </g>
  );

  function drawLabel({ id, tone, text, marked, label }: Drawn) {
    const quiet = !marked && tone === "neutral" && (layout.dense || !!selected || !!find);
    const half = text.length * 2.8 + 6;
    return (
      <g
        key={id}
        class={`edge ${tone} ${quiet ? "quiet" : ""}`}
        transform={`translate(${label.x} ${label.y})`}
        {...button(id)}
      >
        <title>
          {id}: {text}
        </title>
        <rect x={-half} y={-9} width={2 * half} height={18} rx={9} />
        <text y={4}>{text}</text>
      </g>
    );
  }

  const neighbors = new Set(
    edges
      .map((edge) => [edge.Source, edge.Destination])
      .filter((_, i) => drawn[i]?.marked)
      .flat(),
  );

  function drawNode([name, { x, y }]: [string, { x: number; y: number }]) {
    const counts = health.get(name);
    const state = counts ? serviceState(counts, summary) : "";
    const tone = toneOf(state);
    const remote = remoteName(name);
    const kind = name.startsWith("node/") ? "host processes" : "no health data";
    const text = counts?.Status ? healthText(counts, state) : remote ? "in another cluster" : kind;
    return (
      <g
        key={name}
        class={`vertex ${tone} ${isMarked(name) ? "marked" : neighbors.has(name) ? "neighbor" : ""}`}
        transform={`translate(${x - layout.nodeWidth / 2} ${y - NODE_HEIGHT / 2})`}
        {...button(name)}
      >
        <title>
          {name}: {text}
        </title>
        <rect width={layout.nodeWidth} height={NODE_HEIGHT} rx={9} />
        <Icon name={counts ? tone : remote ? "peers" : "nodes"} x={10} y={16} />
        <text class="name" x={34} y={21}>
          {name.length > NAME_LENGTH_MAX ? `${name.slice(0, 15)}…${name.slice(-12)}` : name}
        </text>
        <text x={34} y={37}>
          {text}
        </text>
      </g>
    );
  }

  const [width, height] = [Math.max(layout.width, 900), Math.max(layout.height, 420)];
  return (
    <div class={`canvas ${selected || find ? "focused" : ""} ${layout.dense ? "dense" : ""}`}>
      <svg
        ref={svg}
        role="group"
        aria-label="Service graph"
        viewBox={`${-width / 2} ${-height / 2} ${width} ${height}`}
        {...handlers}
      >
        <defs>
          {["neutral", "warn", "bad"].map((tone) => (
            <marker
              key={tone}
              id={`arrow-${tone}`}
              class={tone}
              markerUnits="userSpaceOnUse"
              markerWidth="8"
              markerHeight="8"
              refX="1"
              refY="4"
              orient="auto"
            >
              <path d="M0 0l8 4-8 4z" />
            </marker>
          ))}
        </defs>
        <g
          class="viewport"
          transform={`translate(${view.x} ${view.y}) scale(${view.zoom}) translate(${-layout.width / 2} ${-layout.height / 2})`}
        >
          {drawn.filter((edge) => !isRaised(edge)).map(drawWire)}
          {[...layout.nodes].map(drawNode)}
          <g pointer-events="none">{drawn.filter(isRaised).map(drawWire)}</g>
          {drawn.map(drawLabel)}
        </g>
      </svg>
      <div class="legend">
        <span class="series neutral">Traffic</span>
        <span class="series warn">Errors</span>
        <span class="series bad">Failing</span>
        <span class="series bad denied">Denied</span>
        <span class="note right">Drag to pan, Ctrl + scroll to zoom</span>
        <div class="segments">
          <button aria-label="Zoom out" onClick={() => zoomBy(1 / 1.4)}>
            −
          </button>
          <button onClick={fit}>Fit</button>
          <button aria-label="Zoom in" onClick={() => zoomBy(1.4)}>
            +
          </button>
        </div>
      </div>
    </div>
  );
}
