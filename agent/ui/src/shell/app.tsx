import { useErrorBoundary, useLayoutEffect, useRef, useState } from "preact/hooks";
import { asApiError, signInProblem, site } from "../api/client";
import { LINK_PROBLEMS, link } from "../api/live";
import { oldestData } from "../api/query";
import { useSummary } from "../api/reads";
import { dialog } from "../components/dialog";
import { Icon } from "../components/icon";
import { Empty, Notice } from "../components/layout";
import { Ago, Status } from "../components/text";
import { href, hrefWith, route } from "../router";
import { SCREENS } from "../screens";
import { clock, useStore } from "../store";
import { Palette } from "./palette";
import { Account } from "./session";

const openPalette = () => dialog.set(dialog.value ?? <Palette />);
addEventListener("keydown", (event) => {
  if (event.key !== "k" || !(event.ctrlKey || event.metaKey)) return;
  event.preventDefault();
  openPalette();
});

function Freshness() {
  useStore(clock);
  const state = useStore(link);
  if (state !== "live") return <Status tone="warn" state={state === "offline" ? "Offline" : "Stale"} />;
  return (
    <span class="inline">
      <span class="muted">
        Updated <Ago time={oldestData()} />
      </span>
      <Status tone="good" state="Live" />
    </span>
  );
}

function Outage({ problem }: { problem: string }) {
  const [noticed] = useState(Date.now);
  const { data, time = noticed } = useSummary("services");
  return (
    <Notice tone="warn">
      <strong>{problem}</strong> Showing cached data from{" "}
      <Ago time={data?.Stale ? time - data.AgeSeconds * 1000 : noticed} />. Changes are disabled until the
      connection returns.
    </Notice>
  );
}

function Content() {
  const { datacenter, screen, name } = useStore(route);
  const [error, resetError] = useErrorBoundary((thrown) => console.error(thrown)) as [unknown, () => void];
  useLayoutEffect(() => route.subscribe(resetError), [resetError]);
  const found = SCREENS.find((each) => each.id === screen);
  if (error)
    return (
      <Empty icon="bad" title="This view could not be displayed">
        {asApiError(error).message}
      </Empty>
    );
  if (datacenter && datacenter !== site.Datacenter)
    return (
      <Empty title={`This link is for datacenter ${datacenter}`}>
        <a href={hrefWith({})}>Open the same view in {site.Datacenter}</a>
      </Empty>
    );
  if (!found) return <Empty title="Page not found" />;
  return name && found.Detail ? <found.Detail name={name} /> : <found.Main />;
}

const DialogHost = () => useStore(dialog);

export function App() {
  const { screen, name } = useStore(route);
  const problem = LINK_PROBLEMS[useStore(link)];
  const expired = useStore(signInProblem);
  const main = useRef<HTMLElement>(null);
  const [menuOpen, setMenuOpen] = useState(false);
  useLayoutEffect(() => {
    setMenuOpen(false);
    main.current?.focus({ preventScroll: true });
    scrollTo(0, 0);
  }, [screen, name]);
  return (
    <>
      <nav class={`sidebar ${menuOpen ? "open" : ""}`} aria-label="Main">
        <div class="brand">
          <img src="icon.svg" alt="" width="24" height="24" />
          meshd
          <span class="tag" title="Datacenter">
            {site.Datacenter}
          </span>
          <button class="button menu" aria-expanded={menuOpen} onClick={() => setMenuOpen(!menuOpen)}>
            <Icon name={menuOpen ? "close" : "menu"} />
            Menu
          </button>
        </div>
        {SCREENS.map(({ id, title, section }) => [
          section && <p key={section}>{section}</p>,
          <a
            key={id}
            href={href(id)}
            aria-current={id === screen && "page"}
            onClick={() => setMenuOpen(false)}
          >
            <Icon name={id} />
            {title}
          </a>,
        ])}
        <footer>
          Agent {site.Node}
          <br />
          Version {site.Version} · <a href="licenses.txt">Licenses</a>
        </footer>
      </nav>
      <header class="topbar">
        <button class="search" onClick={openPalette}>
          <Icon name="search" />
          Search<kbd>Ctrl K</kbd>
        </button>
        <Freshness />
        <Account />
      </header>
      <main ref={main} tabIndex={-1} class="stack">
        {problem && <Outage problem={problem} />}
        <Notice>{expired && `${expired} Sign in again to continue.`}</Notice>
        <Content key={`${screen}/${name}`} />
      </main>
      <DialogHost />
    </>
  );
}
