import { useEffect, useMemo, useRef, useState } from "preact/hooks";
import uPlot from "uplot";
import type { Rates, Traffic } from "../api/types";
import { NONE, timeOfDay } from "../format";
import { epochSeconds, type TimeRange } from "../period";
import { mediaQuery, useStore } from "../store";

export interface ChartSpec {
  title: string;
  format: (value: number) => string;
  /** The top of the axis if all values are zero. */
  idleMax: number;
  /** Shown if the period has no values. */
  empty: string;
  /** Whether the caption adds the first line's latest value. */
  showsLatest?: boolean;
  /** `value` returns undefined if nothing was measured. */
  lines: { value: (rates: Rates) => number | undefined; label: string; color: string }[];
}

/** A change to the mesh, drawn as a vertical line. */
export interface Marker {
  time: number;
  text: string;
}

interface Props {
  spec: ChartSpec;
  traffic: Traffic;
  range: TimeRange;
  markers: Marker[];
  /** Names the period that the caption's figures cover. */
  period: string;
  isLive: boolean;
  onZoom: (range: TimeRange) => void;
}

const HEIGHT = 124;
const DRAG_PIXELS_MIN = 8;
const HOVER_PIXELS = 5;
const dark = mediaQuery("(prefers-color-scheme: dark)");

/** Shades the periods that were not recorded, and draws the markers. */
function annotate(plot: uPlot, { traffic, markers }: Props, color: (name: string) => string) {
  const { ctx, bbox } = plot;
  const x = (time: number) => plot.valToPos(time, "x", true);
  const unit = devicePixelRatio;
  ctx.save();
  ctx.beginPath();
  ctx.rect(bbox.left, 0, bbox.width, bbox.top + bbox.height);
  ctx.clip();
  ctx.fillStyle = `color-mix(in srgb, ${color("line")} 55%, transparent)`;
  for (const gap of traffic.Gaps ?? []) {
    const left = x(epochSeconds(gap.From));
    ctx.fillRect(left, bbox.top, x(epochSeconds(gap.To)) - left, bbox.height);
  }
  ctx.fillStyle = color("wire");
  for (const { time } of markers) {
    ctx.fillRect(x(time) - unit / 2, bbox.top, unit, bbox.height);
    ctx.beginPath();
    ctx.moveTo(x(time) - 4 * unit, bbox.top - 6 * unit);
    ctx.lineTo(x(time) + 4 * unit, bbox.top - 6 * unit);
    ctx.lineTo(x(time), bbox.top);
    ctx.fill();
  }
  ctx.restore();
}

/** The values between two gaps, which no line reaches. */
function isolatedPoints(plot: uPlot, series: number): number[] | null {
  const has = (index: number) => typeof plot.data[series]?.[index] === "number";
  const found = Array.from(plot.data[0], (_, i) => i).filter((i) => has(i) && !has(i - 1) && !has(i + 1));
  return found.length ? found : null;
}

function axes(spec: ChartSpec, color: (name: string) => string, font: string): uPlot.Axis[] {
  const axis = { stroke: color("muted"), font: `11px ${font}`, ticks: { show: false } };
  return [
    {
      ...axis,
      size: 24,
      space: 56,
      incrs: [15, 30, 60, 120, 300, 600, 900, 1800, 3600, 7200, 10800, 21600, 43200],
      grid: { show: false },
      values: (_, ticks, __, ___, step) =>
        ticks.map((tick) => timeOfDay(tick * 1000).slice(0, step < 60 ? 8 : 5)),
    },
    {
      ...axis,
      size: 56,
      space: 24,
      grid: { stroke: color("line"), width: 1 },
      values: (_, ticks) => ticks.map((tick) => (tick ? spec.format(tick) : "0")),
    },
  ];
}

function createPlot(element: HTMLElement, props: { current: Props }, onCursor: (plot: uPlot) => void) {
  const { spec } = props.current;
  const style = getComputedStyle(element);
  const color = (name: string) => style.getPropertyValue(`--${name}`).trim();
  function zoom(plot: uPlot) {
    const { left, width } = plot.select;
    if (width < DRAG_PIXELS_MIN) return;
    plot.setSelect({ left: 0, top: 0, width: 0, height: 0 }, false);
    props.current.onZoom([plot.posToVal(left, "x"), plot.posToVal(left + width, "x")]);
  }
  return new uPlot(
    {
      width: element.clientWidth,
      height: HEIGHT,
      padding: [8, 16, 0, 0],
      legend: { show: false },
      cursor: {
        y: false,
        drag: { x: true, y: false, setScale: false, dist: DRAG_PIXELS_MIN },
        bind: { dblclick: () => null },
        sync: { key: "traffic" },
      },
      scales: { y: { range: (_, __, max) => [0, max * 1.15 || spec.idleMax] } },
      axes: axes(spec, color, style.fontFamily),
      series: [
        {},
        ...spec.lines.map((line, i) => ({
          stroke: color(line.color),
          width: 1.5,
          points: { show: false, filter: isolatedPoints },
          ...(i ? { dash: [4, 3] } : { fill: `color-mix(in srgb, ${color(line.color)} 11%, transparent)` }),
        })),
      ],
      hooks: {
        drawClear: [(plot) => annotate(plot, props.current, color)],
        setCursor: [onCursor],
        setSelect: [zoom],
      },
    },
    [[]],
    element,
  );
}

/** One point in the middle of each step, and an empty one where steps are missing, which breaks the line. */
function pointsOf({ Series, StepSeconds }: Traffic) {
  const points: { time: number; step?: Traffic["Series"][number] }[] = [];
  for (const step of Series) {
    const time = epochSeconds(step.Time) + StepSeconds / 2;
    const previous = points.at(-1)?.time ?? time;
    if (time - previous > StepSeconds * 1.5) points.push({ time: (previous + time) / 2 });
    points.push({ time, step });
  }
  return points;
}

export function Chart(props: Props) {
  const { spec, traffic, markers, period, isLive } = props;
  const [min, max] = props.range;
  const frame = useRef<HTMLDivElement>(null);
  const plot = useRef<uPlot | null>(null);
  const latest = useRef(props);
  latest.current = props;
  const [cursor, setCursor] = useState(-1);
  const [hovered, setHovered] = useState("");
  const theme = useStore(dark);
  const points = useMemo(() => pointsOf(traffic), [traffic]);

  useEffect(() => {
    const element = frame.current;
    if (!element) return;
    const created = (plot.current = createPlot(element, latest, (each) => {
      const { idx, left = -1 } = each.cursor;
      const isNear = ({ time }: Marker) => Math.abs(each.valToPos(time, "x") - left) <= HOVER_PIXELS;
      setCursor(idx ?? -1);
      setHovered(left < 0 ? "" : (latest.current.markers.findLast(isNear)?.text ?? ""));
    }));
    const observer = new ResizeObserver(() =>
      created.setSize({ width: element.clientWidth, height: HEIGHT }),
    );
    observer.observe(element);
    return () => {
      observer.disconnect();
      created.destroy();
    };
  }, [spec, theme]);

  useEffect(() => {
    plot.current?.setData([
      points.map((point) => point.time),
      ...spec.lines.map(({ value }) => points.map(({ step }) => (step && value(step)) ?? null)),
    ]);
    plot.current?.setScale("x", { min, max });
  }, [spec, theme, points, markers, min, max]);

  const point = points[cursor];
  const rates = point ? point.step : traffic.Total;
  const valueOf = (step?: Rates) => step && spec.lines[0]?.value(step);
  const last = points.at(-1);
  const isCurrent = isLive && !point && last && max - last.time < 2 * traffic.StepSeconds;
  const current = spec.showsLatest && isCurrent ? valueOf(last.step) : undefined;
  const isEmpty = points.every(
    ({ step }) => !step || spec.lines.every(({ value }) => value(step) === undefined),
  );
  return (
    <figure class="card chart">
      <figcaption>
        <p class="note">
          {spec.title}
          {!point ? ` ${period}` : point.step ? ` at ${timeOfDay(point.step.Time)}` : ": not recorded"}
          {hovered && ` · ${hovered}`}
        </p>
        <div class={`inline ${isEmpty ? "blank" : ""}`}>
          {spec.lines.map(({ label, color, value }) => {
            const figure = rates && value(rates);
            return (
              <span key={label} class="series" style={{ "--tone": `var(--${color})` }}>
                <strong>{figure === undefined ? NONE : spec.format(figure)}</strong> {label}
              </span>
            );
          })}
          {current !== undefined && (
            <span class="latest">
              <strong>{spec.format(current)}</strong> latest
            </span>
          )}
        </div>
      </figcaption>
      <div ref={frame} class="plot" style={{ height: `${HEIGHT}px` }} />
      {isEmpty && <p class="unmeasured">{spec.empty}</p>}
    </figure>
  );
}
