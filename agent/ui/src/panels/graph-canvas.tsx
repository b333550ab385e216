// Draws the service graph. The layout depends only on which edges exist, so new figures move nothing.
import { useEffect, useMemo, useRef, useState } from "preact/hooks";
import { aboutService } from "../api/problems";
import type { Counts, Problem, Summary } from "../api/types";
import { Icon, type IconName } from "../components/icon";
import { pairText, toneOf, type Tone } from "../components/text";
import { isPerson, plural, remoteName, sameName } from "../format";
import { serviceState } from "./catalog";
import type { Link, Point } from "./graph-columns";
import {
  GROUP_PREFIX,
  TONE_ORDER,
  describe,
  endsOf,
  isFailing,
  pathsThrough,
  volume,
  worstEdgesFirst,
  worstTone,
  type Edge,
} from "./graph-edges";
import { layOut, placeLabel } from "./graph-layout";

interface Props {
  edges: Edge[];
  summary?: Summary;
  problems?: Problem[];
  /** The group of each service that is drawn as part of one. */
  groups: Map<string, string>;
  /** A node's name, or an edge's pairText(). */
  selected: string;
  find: string;
  onSelect: (id: string) => void;
}

const FAILING_LISTED = 8;
const FITTED = { x: 0, y: 0, zoom: 1 };
const PAN_KEYS: Partial<Record<string, [number, number]>> = {
  ArrowLeft: [60, 0],
  ArrowRight: [-60, 0],
  ArrowUp: [0, 60],
  ArrowDown: [0, -60],
};

const SYMPTOMS: Partial<Record<string, string>> = { errors: "failing", slow: "slow" };
const AFFECTED = "affected";

function healthText({ Name, Passing, Instances }: Counts, state: string, problems: Problem[] = []): string {
  if (Passing < Instances || state === "passing") return `${Passing} of ${Instances} healthy`;
  if (state === "traffic unknown") return state;
  const own = problems.find((problem) => !problem.Denial && sameName(problem.Service ?? "", Name));
  const isDenied = ({ Denial, Callers, Service = "" }: Problem) =>
    Denial && Callers.some((caller) => sameName(caller.Name, Name) && sameName(caller.Via, Service));
  if (!own && problems.some(isDenied)) return "calls denied";
  if (!own && problems.some(aboutService(Name))) return AFFECTED;
  return SYMPTOMS[own?.Kind ?? ""] ?? "has a problem";
}

function describeNode(name: string, { summary, problems, groups }: Props): [Tone, IconName, string] {
  const services = summary?.Services ?? [];
  const tones = services
    .filter((each) => groups.get(each.Name) === name)
    .map((each) => toneOf(serviceState(each, summary)));
  if (tones.length) return [worstTone(tones), "cluster", plural(tones.length, "service")];
  const counts = services.find((each) => each.Name === name);
  if (counts) {
    const state = serviceState(counts, summary);
    return [
      toneOf(state),
      toneOf(state),
      counts.Status ? healthText(counts, state, problems) : "no health data",
    ];
  }
  if (isPerson(name)) return ["neutral", "person", name === "person/*" ? "names hidden by ACLs" : "person"];
  if (remoteName(name)) return ["neutral", "peers", "in another cluster"];
  return ["neutral", "nodes", name.startsWith("node/") ? "host processes" : "no health data"];
}

function shorten(name: string, length: number): string {
  const tail = Math.floor(length * 0.45);
  return name.length > length ? `${name.slice(0, length - tail - 1)}…${name.slice(-tail)}` : name;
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

/** A dense graph is taller than the screen, so its failing calls are also listed above it. */
function FailingCalls({ edges, onSelect }: Pick<Props, "edges" | "onSelect">) {
  const failing = worstEdgesFirst(edges.filter(isFailing));
  return (
    <div class="failing-calls">
      <span class="muted">{plural(failing.length, "failing pair")}</span>
      {failing.slice(0, FAILING_LISTED).map((edge) => (
        <button key={pairText(edge)} class="button small" onClick={() => onSelect(pairText(edge))}>
          <Icon name={describe(edge)[0]} />
          {pairText(edge)}
        </button>
      ))}
    </div>
  );
}

export function GraphCanvas(props: Props) {
  const { edges, selected, find, onSelect } = props;
  const topology = JSON.stringify(edges.map((edge) => [edge.Source, edge.Destination]));
  const layout = useMemo(() => layOut(JSON.parse(topology) as Link[]), [topology]);
  const { dense, nodeWidth, nodeHeight } = layout;
  const { svg, view, zoomBy, handlers, fit } = useViewport();
  const [pointed, setPointed] = useState("");
  // The side panel may cover the selection in a wide graph.
  useEffect(() => {
    const element = dense && svg.current?.querySelector("[aria-pressed=true]");
    if (!element) return;
    const { top, bottom } = element.getBoundingClientRect();
    element.scrollIntoView({
      block: top < 0 || bottom > innerHeight ? "center" : "nearest",
      inline: "nearest",
    });
  }, [svg, dense, selected]);

  const traced = layout.nodes.has(pointed) ? pointed : selected;
  const paths = pathsThrough(edges, traced);
  const isMarked = (name: string) =>
    name === traced || (!!find && name.toLowerCase().includes(find.toLowerCase()));
  const isMarkedEdge = (edge: Edge) =>
    [edge.Source, edge.Destination].some(isMarked) || pairText(edge) === traced;
  const neighbors = endsOf(edges.filter(isMarkedEdge));
  const onPaths = endsOf([...paths]);
  const isFocused = neighbors.size > 0 || !!find;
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
    const [tone, text] = describe(edge);
    const marked = isMarkedEdge(edge);
    const emphasis = marked ? "marked" : paths.has(edge) ? "on-path" : "";
    const weight = Math.log10(1 + volume(edge)) * (dense ? 0.3 : 0.8);
    const thickness = Math.max(tone === "neutral" ? 1 + weight : 2.4, marked ? 2 : 0);
    const denied = edge.denied;
    return place ? { ...place, id: pairText(edge), tone, text, emphasis, thickness, denied } : [];
  });
  type Drawn = (typeof drawn)[number];
  // Emphasized and failing edges are drawn last, on top of the others.
  const layer = ({ emphasis, tone }: Drawn) =>
    (emphasis === "marked" ? 8 : emphasis ? 4 : 0) - TONE_ORDER.indexOf(tone);

  const drawWire = ({ id, tone, text, emphasis, path, thickness, denied }: Drawn) => (
    <g key={id} class={`wire ${tone} ${denied ? "denied" : ""} ${emphasis}`} onClick={() => onSelect(id)}>
      <title>{`${id}: ${text}`}</title>
      <path class="hit" d={path} />
      <path
        d={path}
        stroke-width={thickness}
        marker-end={`url(#arrow-${emphasis && tone === "neutral" ? "traced" : tone})`}
      />
    </g>
  );

  const taken: Point[] = [];
  function drawLabel({ id, tone, text, emphasis, labels }: Drawn) {
    // The side panel lists the other edges of a dense graph.
    if (dense && tone === "neutral" && id !== selected) return null;
    const quiet = isFocused && emphasis !== "marked" && tone === "neutral" && (!!selected || !!find);
    const shown = dense ? text.replace("% errors", "%").replace("some ", "") : text;
    const half = shown.length * 2.8 + 6;
    const { x, y } = placeLabel(labels, taken);
    return (
      <g
        key={id}
        class={`edge ${tone} ${quiet ? "quiet" : ""}`}
        transform={`translate(${x} ${y})`}
        {...button(id)}
      >
        <title>
          {id}: {text}
        </title>
        <rect x={-half} y={-9} width={2 * half} height={18} rx={9} />
        <text y={4}>{shown}</text>
      </g>
    );
  }

  function drawNode([name, { x, y }]: [string, Point]) {
    const [tone, icon, text] = describeNode(name, props);
    const emphasis = isMarked(name)
      ? "marked"
      : neighbors.has(name)
        ? "neighbor"
        : onPaths.has(name)
          ? "on-path"
          : "";
    const isGroup = name.startsWith(GROUP_PREFIX);
    const hasIcon = !dense || isGroup || isPerson(name) || tone === "bad" || tone === "warn";
    const label = shorten(
      isGroup ? name.slice(GROUP_PREFIX.length) : name.replace(/^person\/(?!\*)/, ""),
      layout.nameLength - (dense && hasIcon ? 3 : 0),
    );
    return (
      <g
        key={name}
        class={`vertex ${tone} ${emphasis} ${text === AFFECTED ? "affected" : ""}`}
        transform={`translate(${x - nodeWidth / 2} ${y - nodeHeight / 2})`}
        onPointerMove={() => setPointed(name)}
        onPointerLeave={() => setPointed("")}
        onFocus={() => setPointed(name)}
        onBlur={() => setPointed("")}
        {...button(name)}
      >
        <title>
          {name}: {text}
        </title>
        <rect width={nodeWidth} height={nodeHeight} rx={dense ? 5 : 9} />
        {hasIcon && <Icon name={icon} x={dense ? 4 : 10} y={nodeHeight / 2 - 8} />}
        <text class="name" x={dense ? (hasIcon ? 23 : 5) : 34} y={dense ? 16 : 21}>
          {label}
        </text>
        {!dense && (
          <text x={34} y={37}>
            {text}
          </text>
        )}
      </g>
    );
  }

  const [width, height] = [Math.max(layout.width, 860), Math.max(layout.height, 420)];
  return (
    <div class={`canvas ${isFocused ? "focused" : ""} ${dense ? "dense" : ""}`}>
      {dense && <FailingCalls edges={edges} onSelect={onSelect} />}
      <div class="scroller">
        <svg
          ref={svg}
          role="group"
          aria-label="Service graph"
          viewBox={`${-width / 2} ${-height / 2} ${width} ${height}`}
          style={{ "--width": `${width}px`, "--height": `${height}px` }}
          {...handlers}
        >
          <defs>
            {["neutral", "traced", "warn", "bad"].map((tone) => (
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
            <g aria-hidden="true">{drawn.toSorted((a, b) => layer(a) - layer(b)).map(drawWire)}</g>
            {[...layout.nodes].map(drawNode)}
            {drawn.map(drawLabel)}
          </g>
        </svg>
      </div>
      <div class="legend">
        <span class="series neutral">Traffic</span>
        <span class="series warn">Errors or slow</span>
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
