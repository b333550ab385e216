import { useRef } from "preact/hooks";
import { useFlows, useSummary, useTraffic } from "../api/reads";
import type { Flow, Pair, Rates, Summary, Traffic } from "../api/types";
import { Filter } from "../components/controls";
import { Icon } from "../components/icon";
import { Card, Empty, Loaded, NoMatches, Notice, Page } from "../components/layout";
import { Facts, HealthBar, ServiceLink, Status, isConcrete, pairText } from "../components/text";
import { count, errorsOf, latency, meshctl, rate, search } from "../format";
import { Breakdown } from "../panels/breakdown";
import { serviceState } from "../panels/catalog";
import { NoTraffic, Period } from "../panels/charts";
import { Explanation } from "../panels/explanation";
import { Checks } from "../panels/findings";
import { ExplainLink, FlowTable, OmittedFlows, callOf, stillDenied } from "../panels/flows";
import { GraphCanvas, type Edge } from "../panels/graph-canvas";
import { RelatedProblems, aboutPair, aboutService } from "../panels/problems";
import { ErrorShare } from "../panels/rates";
import { usePeriod } from "../period";
import { href, hrefWith, setParams, useParams } from "../router";

const SERVICES_MAX = 100;
const EDGES_MAX = 300;

function collectEdges(traffic: Traffic | undefined, flows: Flow[] | undefined): Edge[] {
  const edges = new Map<string, Edge>();
  const add = (pair: Pair, fields: Partial<Edge>) =>
    edges.set(pairText(pair), {
      Source: pair.Source,
      Destination: pair.Destination,
      ...edges.get(pairText(pair)),
      ...fields,
    });
  for (const rates of traffic?.Pairs ?? []) add(rates, { rates, denied: rates.Denied > 0 });
  // Flows also show whether a denied call has succeeded since.
  for (const flow of flows ?? []) add(flow, { flow, denied: false });
  for (const flow of stillDenied(flows ?? [])) add(flow, { flow, denied: true });
  return [...edges.values()];
}

/** Limits the graph's size. Edges in `drawn` stay, and denied edges come next. */
function limitEdges(edges: Edge[], drawn: Set<string>): Edge[] {
  const priority = (edge: Edge) => (drawn.has(pairText(edge)) ? 0 : edge.denied ? 1 : 2);
  const names = new Set<string>();
  const kept = edges
    .toSorted((a, b) => priority(a) - priority(b))
    .filter(({ Source, Destination }) => {
      if (names.size + Number(!names.has(Source)) + Number(!names.has(Destination)) > SERVICES_MAX)
        return false;
      names.add(Source).add(Destination);
      return true;
    });
  return kept.slice(0, EDGES_MAX).sort((a, b) => (pairText(a) < pairText(b) ? -1 : 1));
}

const RateFacts = ({ rates }: { rates?: Rates }) =>
  rates ? (
    <Facts
      facts={{ Rate: rate(rates), Errors: <ErrorShare share={errorsOf(rates)} />, p99: latency(rates.P99) }}
    />
  ) : null;

const EdgeDetails = ({ edge }: { edge: Edge }) => (
  <>
    <RateFacts rates={edge.rates} />
    <RelatedProblems about={aboutPair(edge)} expand={false} />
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
      <RelatedProblems about={aboutService(name)} expand={false} />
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

export function GraphScreen() {
  const { since } = usePeriod();
  const { service, selected = "", q = "", hide = "" } = useParams();
  const traffic = useTraffic({ since, service });
  const flows = useFlows({ since, service });
  const summary = useSummary("services").data;
  const hidden = hide.split(/[\s,]+/).filter(Boolean);
  const isShown = (pair: Pair) => !hidden.some((word) => pairText(pair).includes(word));
  const all = collectEdges(traffic.data, flows.data?.Flows).filter(isShown);
  const drawn = useRef(new Set<string>());
  // Waiting for both sources avoids a second layout.
  const settled = [traffic, flows].every((result) => result.data ?? result.error);
  const edges = settled ? limitEdges(all, drawn.current) : [];
  drawn.current = new Set(edges.map(pairText));
  const edge = edges.find((each) => pairText(each) === selected);
  const isSelected = (pair: Pair) =>
    !selected || [pairText(pair), pair.Source, pair.Destination].includes(selected);

  return (
    <Page
      title="Graph"
      note={service ? `Neighbors of ${service}` : "All services with traffic"}
      command={meshctl("graph", [], { since, service })}
      actions={<Period />}
    >
      <div class="toolbar">
        <Filter label="Find services" />
        <Filter label="Hide services" param="hide" />
        {service && (
          <a class="button" href={hrefWith({ service: "" })}>
            Show the whole mesh
          </a>
        )}
      </div>
      <Notice tone="neutral">
        {settled &&
          edges.length < all.length &&
          `Showing ${edges.length} of ${count(all.length)} service pairs. Hide services, or select one and show only its neighbors.`}
      </Notice>
      <div class="graph">
        <div class="card">
          <Loaded<unknown> result={!settled ? {} : traffic.data || !flows.data ? traffic : flows}>
            {() =>
              edges.length ? (
                <GraphCanvas
                  key={service}
                  edges={edges}
                  summary={summary}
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
        {selected && edges.some(isSelected) && (
          <Card
            title={selected}
            actions={
              <button class="close" aria-label="Close details" onClick={() => setParams({ selected: "" })}>
                <Icon name="close" />
              </button>
            }
          >
            {edge ? (
              <EdgeDetails edge={edge} />
            ) : (
              <NodeDetails name={selected} traffic={traffic.data} summary={summary} />
            )}
          </Card>
        )}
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
