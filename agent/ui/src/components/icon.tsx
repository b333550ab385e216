const RING = "M8 1.75a6.25 6.25 0 1 0 0 12.5 6.25 6.25 0 0 0 0-12.5";

const PATHS = {
  overview: "M2 2h5v7H2zM2 11.5h5V14H2zM9.5 2H14v3H9.5zM9.5 7.5H14V14H9.5z",
  services: "M8 1.5l5.5 3v7l-5.5 3-5.5-3v-7zM2.5 4.7L8 7.8l5.5-3.1M8 7.8v6.5",
  nodes: "M2 2.5h12V7H2zM2 9h12v4.5H2zM4.5 4.75h.5M4.5 11.25h.5",
  peers: `${RING}M1.75 8h12.5M8 1.75c-3.5 3.5-3.5 9 0 12.5 3.5-3.5 3.5-9 0-12.5`,
  apis: "M5.5 2.5C3.5 2.5 4 4 4 6c0 1.3-.7 2-2 2 1.3 0 2 .7 2 2 0 2-.5 3.5 1.5 3.5M10.5 2.5c2 0 1.5 1.5 1.5 3.5 0 1.3.7 2 2 2-1.3 0-2 .7-2 2 0 2 .5 3.5-1.5 3.5",
  graph: "M1.5 6h4v4h-4zM10.5 1.5h4v4h-4zM10.5 10.5h4v4h-4zM5.5 8H8M10.5 3.5H8v9h2.5",
  traffic: "M1.5 8.5H4L6 3l4 10 2-4.5h2.5",
  explain: `${RING}M6.2 6.4A1.8 1.8 0 1 1 8 8.2v.6M8 11.2v.1`,
  history: `${RING}M8 4.5V8l2.5 1.5`,
  intentions: "M8 1.5l5.5 2V8c0 3-2.5 5.3-5.5 6.5C5 13.3 2.5 11 2.5 8V3.5zM5.8 8l1.6 1.5 2.8-3",
  config: "M2 4h12M2 8h12M2 12h12M5 2.5v3M11 6.5v3M7 10.5v3",
  kv: "M1.5 3H6l1.5 2h7v8h-13z",
  file: "M3.5 1.5H9L12.5 5v9.5h-9zM9 1.5V5h3.5",
  cluster: "M8 2l6 3-6 3-6-3zM2 8l6 3 6-3M2 11l6 3 6-3",
  access: "M3 7h10v7H3zM5 7V5a3 3 0 0 1 6 0v2M8 10v1",
  person: "M8 2a2.75 2.75 0 1 0 0 5.5A2.75 2.75 0 0 0 8 2M2.5 14c0-2.8 2.4-4.5 5.5-4.5s5.5 1.7 5.5 4.5",
  search: "M7 2.5a4.5 4.5 0 1 0 0 9 4.5 4.5 0 0 0 0-9M10.5 10.5L14 14",
  good: `${RING}M5.4 8.2l1.8 1.7 3.4-3.7`,
  warn: "M8 2l6.5 11.5h-13zM8 6.5v3M8 11.5v.1",
  bad: `${RING}M5.9 5.9l4.2 4.2M10.1 5.9l-4.2 4.2`,
  neutral: `${RING}M8 7.5V11M8 5v.1`,
  copy: "M5.5 5.5H14V14H5.5zM10.5 3V2H2v8.5h1",
  menu: "M2.5 4h11M2.5 8h11M2.5 12h11",
  close: "M4 4l8 8M12 4l-8 8",
};

export type IconName = keyof typeof PATHS;

export const Icon = ({ name, x, y }: { name: IconName; x?: number; y?: number }) => (
  <svg class={`icon icon-${name}`} x={x} y={y} width="16" height="16" viewBox="0 0 16 16" aria-hidden="true">
    <path d={PATHS[name]} />
  </svg>
);
