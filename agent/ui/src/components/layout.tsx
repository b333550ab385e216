// Pages, cards, and the loading, empty, denied and stale states.
import type { ComponentChildren } from "preact";
import { useEffect } from "preact/hooks";
import { site } from "../api/client";
import type { Result } from "../api/query";
import { Copy } from "./controls";
import { Icon, type IconName } from "./icon";
import { Ago, type Tone } from "./text";

interface Section {
  title: string;
  note?: ComponentChildren;
  actions?: ComponentChildren;
  children?: ComponentChildren;
}

export function Page({ title, note, actions, command, children }: Section & { command: string }) {
  useEffect(() => {
    document.title = `${title} · ${site.Datacenter} · meshd`;
  }, [title]);
  return (
    <>
      <div class="page-head">
        <h1>{title}</h1>
        <span class="note">{note}</span>
        <Copy text={command} />
        {actions}
      </div>
      {children}
    </>
  );
}

export const Card = ({ title, note, actions, children }: Section) => (
  <section class="card">
    <header>
      <h2>{title}</h2>
      <span class="note">{note}</span>
      {actions}
    </header>
    {children}
  </section>
);

export const Empty = ({
  icon = "neutral",
  title,
  children,
}: {
  icon?: IconName;
  title: string;
  children?: ComponentChildren;
}) => (
  <div class="empty">
    <Icon name={icon} />
    <strong>{title}</strong>
    {children && <p>{children}</p>}
  </div>
);

export const NoMatches = () => <Empty icon="search" title="Nothing matches the filter" />;

/** Renders nothing without content. */
export const Notice = ({ tone = "bad", children }: { tone?: Tone; children: ComponentChildren }) =>
  children ? (
    <div class={`notice ${tone}`} role={tone === "bad" ? "alert" : undefined}>
      <Icon name={tone} />
      <div>{children}</div>
    </div>
  ) : null;

export const Loading = () => (
  <div class="loading" role="status" aria-label="Loading">
    <span />
    <span />
    <span />
  </div>
);

const FAILURES: Partial<Record<number, string>> = {
  400: "Invalid request",
  403: "Permission denied",
  404: "Not found",
};

export function Loaded<T>({
  result,
  children,
}: {
  result: Result<T>;
  children: (data: T) => ComponentChildren;
}) {
  const { data, error, time = 0 } = result;
  if (data !== undefined)
    return (
      <>
        {error && (
          <Notice tone="warn">
            Last updated <Ago time={time} />. {error.message}
          </Notice>
        )}
        {children(data)}
      </>
    );
  if (!error) return <Loading />;
  return (
    <Empty icon={error.status === 403 ? "access" : "warn"} title={FAILURES[error.status] ?? "Unavailable"}>
      {error.message}
    </Empty>
  );
}
