import { useEffect, useRef, useState } from "preact/hooks";
import { aboutPair, aboutService, useProblems } from "../api/problems";
import { useCurrentTraffic, useFlows, useSummary } from "../api/reads";
import type { Pair, Rates, Summary, Traffic } from "../api/types";
import { Filter } from "../components/controls";
import { Icon } from "../components/icon";
import { Card, Empty, Loaded, NoMatches, Notice, Page } from "../components/layout";
import { Facts, HealthBar, ServiceLink, Status, isConcrete, pairText } from "../components/text";
import {
  currentErrorsOf,
  errorsOf,
  latency,
  meshctl,
  nameList,
  percent,
  plural,
  rate,
  responseTime,
  search,
} from "../format";
import { Breakdown } from "../panels/breakdown";
import { serviceState } from "../panels/catalog";
import { NoTraffic, Period } from "../panels/charts";
import { Explanation } from "../panels/explanation";
import { Checks } from "../panels/findings";
import { ExplainLink, FlowTable, OmittedFlows, callOf } from "../panels/flows";
import { GraphCanvas } from "../panels/graph-canvas";
import {
  ANY_TAG,
  EDGES_MAX,
  GROUP_PREFIX,
  SERVICES_MAX,
  collectEdges,
  endsOf,
  groupEdges,
  groupsOf,
  isFailing,
  limitEdges,
  tagPrefixes,
  type Edge,
} from "../panels/graph-edges";
import { CallList } from "../panels/graph-list";
import { RelatedProblems } from "../panels/problems";
import { ErrorShare, Measured } from "../panels/rates";
import { usePeriod } from "../period";
import { href, hrefWith, setParams, useParams } from "../router";
import { phone, useStore } from "../store";

function select(selected: string) {
  setParams({ selected });
  // On a phone, the details appear above the list.
  if (phone.value) scrollTo(0, 0);
}

const RateFacts = ({ rates }: { rates?: Rates }) =>
  rates ? (
    <Facts
      facts={{
        Rate: rate(rates),
        "Errors now": rates.recent && <ErrorShare share={errorsOf(rates.recent)} />,
        [rates.recent ? "In period" : "Errors"]: (
          <ErrorShare share={errorsOf(rates)} current={currentErrorsOf(rates)} />
        ),
        "Error replies": rates.Requests ? undefined : (
          <Measured value={(rates.recent ?? rates).ErrorReplies} format={percent} />
        ),
        "Response time": <Measured value={(rates.recent ?? rates).Mean} format={responseTime} />,
        p99: rates.Requests ? latency(rates.P99) : undefined,
      }}
    />
  ) : null;

const EdgeDetails = ({ edge }: { edge: Edge }) => (
  <>
    <RateFacts rates={edge.rates} />
    <RelatedProblems about={aboutPair(edge)} />
    {isConcrete(edge.Source) && isConcrete(edge.Destination) && (
      <>
        <div class="padded inline">
          <a
            class="button small"
            href={href("traffic", { tab: "tap", source: edge.Source, destination: edge.Destination })}
          >
            Tap requests
          </a>
          <a
            class="button small"
            href={href("traffic", { source: edge.Source, destination: edge.Destination })}
          >
            Charts
          </a>
          <ExplainLink flow={edge.flow ?? edge} />
        </div>
        <Explanation call={callOf(edge.flow ?? edge)} />
      </>
    )}
  </>
);

function NodeDetails({ name, traffic, summary }: { name: string; traffic?: Traffic; summary?: Summary }) {
  const counts = summary?.Services.find((each) => each.Name === name);
  return (
    <>
      <RateFacts rates={traffic?.Services.find((each) => each.Destination === name)} />
      <Facts
        facts={{
          Health: counts && <Status state={serviceState(counts, summary)} />,
          "Passing checks": counts && <HealthBar counts={counts} />,
          Details: <ServiceLink name={name} />,
        }}
      />
      <RelatedProblems about={aboutService(name)} />
      {isConcrete(name) && (
        <div class="padded">
          <a class="button small" href={hrefWith({ service: name, selected: "" })}>
            Show only neighbors
          </a>
        </div>
      )}
      <Checks checks={summary?.Failing.filter((check) => check.ServiceName === name) ?? []} />
    </>
  );
}

function GroupBy({ summary }: { summary?: Summary }) {
  const { group = "", expand } = useParams();
  const prefixes = new Set([...tagPrefixes(summary), group].filter((each) => each && each !== ANY_TAG));
  return (
    <>
      <select
        aria-label="Grouping"
        value={group}
        onChange={(event) => setParams({ group: event.currentTarget.value, expand: "", selected: "" })}
      >
        <option value="">No grouping</option>
        <option value={ANY_TAG}>Group by tag</option>
        {[...prefixes].map((prefix) => (
          <option key={prefix} value={prefix}>
            Group by {prefix}…
          </option>
        ))}
      </select>
      {expand && (
        <a class="button" href={hrefWith({ expand: "", selected: "" })}>
          Collapse {expand}
        </a>
      )}
    </>
  );
}

function useFullScreen() {
  const area = useRef<HTMLDivElement>(null);
  const [active, setActive] = useState(false);
  useEffect(() => {
    const update = () => setActive(!!document.fullscreenElement);
    document.addEventListener("fullscreenchange", update);
    return () => document.removeEventListener("fullscreenchange", update);
  }, []);
  const toggle = () => void (active ? document.exitFullscreen() : area.current?.requestFullscreen());
  return { area, active, toggle };
}

function Omitted({ all, drawn }: { all: Edge[]; drawn: Edge[] }) {
  const [shown, names] = [new Set(drawn), endsOf(drawn)];
  const omitted = all.filter((edge) => !shown.has(edge));
  const services = [...endsOf(omitted)].filter((name) => !names.has(name)).sort();
  const failing = omitted.filter(isFailing).map(pairText).sort();
  return omitted.length ? (
    <Notice tone={failing.length ? "warn" : "neutral"}>
      The graph is limited to {SERVICES_MAX} services and {EDGES_MAX} service pairs. It omits{" "}
      {plural(omitted.length, "pair")}
      {services.length > 0 && ` and ${plural(services.length, "service")}: ${nameList(services)}`}.
      {failing.length > 0 && ` Failing but not drawn: ${nameList(failing)}.`} Group or hide services, or show
      only the neighbors of one.
    </Notice>
  ) : null;
}

export function GraphScreen() {
  const { since } = usePeriod();
  const { service, selected = "", q = "", hide = "", group = "", expand = "" } = useParams();
  const traffic = useCurrentTraffic({ since, service });
  const problems = useProblems();
  const flows = useFlows({ since, service });
  const catalog = useSummary("services");
  const summary = catalog.data;
  const asList = useStore(phone);
  const fullScreen = useFullScreen();
  const hidden = hide.split(/[\s,]+/).filter(Boolean);
  const isShown = (pair: Pair) => !hidden.some((word) => pairText(pair).includes(word));
  const calls = collectEdges(
    traffic.data,
    flows.data?.Flows,
    problems.error ? undefined : problems.data,
  ).filter(isShown);
  const groups = new Map([...groupsOf(summary, asList ? "" : group)].filter(([, name]) => name !== expand));
  const all = groupEdges(calls, groups);
  const drawn = useRef(new Set<string>());
  // Waiting for all sources avoids a second layout.
  const settled = [traffic, flows, ...(group ? [catalog] : [])].every(
    (result) => result.data ?? result.error,
  );
  const edges = settled ? limitEdges(all, drawn.current) : [];
  drawn.current = new Set(edges.map(pairText));
  const edge = calls.find((each) => pairText(each) === selected);
  function isSelected(pair: Pair) {
    const [Source, Destination] = [
      groups.get(pair.Source) ?? pair.Source,
      groups.get(pair.Destination) ?? pair.Destination,
    ];
    const ids = [
      pairText(pair),
      pair.Source,
      pair.Destination,
      pairText({ Source, Destination }),
      Source,
      Destination,
    ];
    return !selected || ids.includes(selected);
  }
  const selectedCalls = selected ? calls.filter(isSelected) : [];
  const isGroup = selected.startsWith(GROUP_PREFIX) && endsOf(all).has(selected);

  return (
    <Page
      title="Graph"
      note={service ? `Neighbors of ${service}` : "All services with traffic"}
      command={meshctl("graph", [], { since, service })}
      actions={<Period />}
    >
      <div class="graph-area" ref={fullScreen.area}>
        <div class="toolbar">
          <Filter label="Find services" />
          <Filter label="Hide services" param="hide" />
          {!asList && <GroupBy summary={summary} />}
          {service && (
            <a class="button" href={hrefWith({ service: "" })}>
              Show the whole mesh
            </a>
          )}
          {!asList && document.fullscreenEnabled && (
            <button class="button full-screen" onClick={fullScreen.toggle}>
              {fullScreen.active ? "Exit full screen" : "Full screen"}
            </button>
          )}
        </div>
        {settled && !asList && <Omitted all={all} drawn={edges} />}
        <div class="graph">
          <div class="card">
            <Loaded<unknown> result={!settled ? {} : traffic.data || !flows.data ? traffic : flows}>
              {() =>
                edges.length && asList ? (
                  <CallList edges={search(calls, q, pairText)} onSelect={select} />
                ) : edges.length ? (
                  <GraphCanvas
                    key={service}
                    edges={edges}
                    summary={summary}
                    problems={problems.data?.Problems}
                    groups={groups}
                    selected={selected}
                    find={q}
                    onSelect={(id) => setParams({ selected: id !== selected && id })}
                  />
                ) : hide ? (
                  <NoMatches />
                ) : (
                  <NoTraffic traffic={traffic.data} />
                )
              }
            </Loaded>
          </div>
          {selectedCalls.length > 0 && (
            <Card
              title={selected}
              actions={
                <button class="close" aria-label="Close details" onClick={() => setParams({ selected: "" })}>
                  <Icon name="close" />
                </button>
              }
            >
              {edge && <EdgeDetails edge={edge} />}
              {isGroup && (
                <div class="padded">
                  <a class="button small" href={hrefWith({ expand: selected, selected: "" })}>
                    Expand group
                  </a>
                </div>
              )}
              {endsOf(selectedCalls).has(selected) && (
                <NodeDetails name={selected} traffic={traffic.data} summary={summary} />
              )}
              {!edge && <CallList key={selected} edges={selectedCalls} onSelect={select} />}
            </Card>
          )}
        </div>
      </div>
      {edge && isConcrete(edge.Source) && isConcrete(edge.Destination) && (
        <Breakdown source={edge.Source} destination={edge.Destination} />
      )}
      <Card title="Flows" note={selected}>
        <OmittedFlows total={flows.data?.LeftOut} />
        <Loaded result={flows}>
          {({ Flows }) => (
            <FlowTable
              flows={search(Flows.filter(isShown).filter(isSelected), q, pairText)}
              empty={!Flows.length && <Empty title="No calls were recorded in this period" />}
            />
          )}
        </Loaded>
      </Card>
    </Page>
  );
}
