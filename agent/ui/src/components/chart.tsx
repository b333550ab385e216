import { useEffect, useRef, useState } from "preact/hooks";
import uPlot from "uplot";
import type { Rates, Traffic } from "../api/types";
import { timeOfDay } from "../format";
import { Store, useStore } from "../store";

export interface ChartSpec {
  title: string;
  format: (value: number) => string;
  /** The top of the axis if all values are zero. */
  idleMax: number;
  /** Zero means that nothing was measured. */
  zeroIsGap?: boolean;
  lines: { field: keyof Rates; label: string; color: string }[];
}

const HEIGHT = 124;
const darkQuery = matchMedia("(prefers-color-scheme: dark)");
const dark = new Store(darkQuery.matches);
darkQuery.addEventListener("change", () => dark.set(darkQuery.matches));

function createPlot(element: HTMLElement, spec: ChartSpec, onCursor: (index: number) => void) {
  const style = getComputedStyle(element);
  const color = (name: string) => style.getPropertyValue(`--${name}`).trim();
  const axis = { stroke: color("muted"), font: `11px ${style.fontFamily}`, ticks: { show: false } };
  return new uPlot(
    {
      width: element.clientWidth,
      height: HEIGHT,
      padding: [8, 16, 0, 0],
      legend: { show: false },
      cursor: { y: false, drag: { x: false }, sync: { key: "traffic" } },
      scales: { y: { range: (_, __, max) => [0, max * 1.15 || spec.idleMax] } },
      axes: [
        {
          ...axis,
          size: 24,
          space: 48,
          incrs: [60, 120, 300, 600, 900, 1800],
          grid: { show: false },
          values: (_, ticks) => ticks.map((tick) => timeOfDay(tick * 1000).slice(0, 5)),
        },
        {
          ...axis,
          size: 56,
          space: 24,
          grid: { stroke: color("line"), width: 1 },
          values: (_, ticks) => ticks.map((tick) => (tick ? spec.format(tick) : "0")),
        },
      ],
      series: [
        {},
        ...spec.lines.map((line, i) => ({
          stroke: color(line.color),
          width: 1.5,
          points: { show: (plot: uPlot) => plot.data[0].length < 5 },
          ...(i ? { dash: [4, 3] } : { fill: `color-mix(in srgb, ${color(line.color)} 11%, transparent)` }),
        })),
      ],
      hooks: { setCursor: [(plot) => onCursor(plot.cursor.idx ?? -1)] },
    },
    [[]],
    element,
  );
}

/** The axis spans `seconds`, so the time before the last election shows as a gap. */
export function Chart({ spec, traffic, seconds }: { spec: ChartSpec; traffic: Traffic; seconds: number }) {
  const frame = useRef<HTMLDivElement>(null);
  const plot = useRef<uPlot | null>(null);
  const [cursor, setCursor] = useState(-1);
  const theme = useStore(dark);

  useEffect(() => {
    const element = frame.current;
    if (!element) return;
    const created = (plot.current = createPlot(element, spec, setCursor));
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
    const times = traffic.Series.map((step) => Date.parse(step.Time) / 1000);
    const end = times.at(-1) ?? Date.parse(traffic.To) / 1000;
    plot.current?.setData([
      times,
      ...spec.lines.map(({ field }) =>
        traffic.Series.map((step) => step[field] || (spec.zeroIsGap ? null : 0)),
      ),
    ]);
    plot.current?.setScale("x", { min: end - seconds + traffic.StepSeconds, max: end });
  }, [spec, theme, traffic, seconds]);

  const step = traffic.Series[cursor];
  return (
    <figure class="card chart">
      <figcaption>
        <span class="muted">
          {spec.title}
          {step && ` at ${timeOfDay(step.Time)}`}
        </span>
        <div class="inline">
          {spec.lines.map((line) => (
            <span key={line.field} class="series" style={{ "--tone": `var(--${line.color})` }}>
              <strong>{spec.format((step ?? traffic.Total)[line.field])}</strong> {line.label}
            </span>
          ))}
        </div>
      </figcaption>
      <div ref={frame} class="plot" style={{ height: `${HEIGHT}px` }} />
    </figure>
  );
}
