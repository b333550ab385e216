import { useMemo } from "preact/hooks";
import { useGatewayCertificates, type GatewayCertificate } from "../api/gateways";
import { link } from "../api/live";
import type { Result } from "../api/query";
import {
  useAuthority,
  useAutopilot,
  useCertificates,
  useCurrentTraffic,
  useFlows,
  useHistory,
  useSummary,
} from "../api/reads";
import { useRollout, type RolloutResult } from "../api/rollout";
import type { Authority, Autopilot, Certificates, Counts, Rates, Rollout } from "../api/types";
import { Icon } from "../components/icon";
import { Card, Empty, Loaded, Page } from "../components/layout";
import { Table } from "../components/table";
import { Ago, PairLinks, ServiceLink, Status, pairText, toneOf, type Tone } from "../components/text";
import { NONE, SEVERITY, count, plural, span, worstFirst, timeOfDay } from "../format";
import { CanaryNotices } from "../panels/canary";
import { Period, TrafficCharts } from "../panels/charts";
import { Checks } from "../panels/findings";
import { ExplainLink, OmittedFlows, requestText, stillDenied } from "../panels/flows";
import { certificateState, expiresAt, mostUrgentFirst } from "../panels/gateway-certificates";
import { Problems } from "../panels/problems";
import { failingFirst, rateColumns } from "../panels/rates";
import { Timeline } from "../panels/timeline";
import { usePeriod } from "../period";
import { href } from "../router";
import { useStore } from "../store";
import { FailingPeers } from "./peers";

const ITEMS_SHOWN = 6;
const DAY_SECONDS = 86400;
type Reading = [tone: Tone, value: string, detail: string];

function Tile<T>({
  title,
  to,
  result,
  read,
}: {
  title: string;
  to: string;
  result: Result<T>;
  read: (data: T) => Reading;
}) {
  const missing = !result.error
    ? "Loading…"
    : result.error.status === 403
      ? "Permission required"
      : "Unavailable";
  const [tone, value, detail]: Reading =
    result.data && !result.error ? read(result.data) : ["neutral", NONE, missing];
  // Cached data cannot vouch for the present.
  const isStale = useStore(link) !== "live" && (tone === "good" || tone === "neutral") && value !== NONE;
  return (
    <a class={`card tile ${tone}`} href={to}>
      <span class="muted">{title}</span>
      <strong>{value}</strong>
      {isStale ? <Status state="last known state" /> : <Status tone={tone} state={detail} />}
    </a>
  );
}

function readHealth(all: Counts[], isComplete = true): Reading {
  const states = all.flatMap((row) => row.Status ?? []).sort((a, b) => SEVERITY[a] - SEVERITY[b]);
  if (!states[0]) return ["neutral", count(all.length), all.length ? "Requires node:read" : "None visible"];
  const failing = states.filter((state) => state !== "passing").length;
  const value = `${count(states.length - failing)} of ${count(states.length)}`;
  if (failing)
    return [toneOf(states[0]), value, `${isComplete ? "" : "At least "}${count(failing)} unhealthy`];
  return isComplete ? ["good", value, "All healthy"] : ["neutral", value, "Traffic unknown"];
}

function readQuorum({ Healthy, FailureTolerance, Servers }: Autopilot): Reading {
  return [
    !Healthy ? "bad" : FailureTolerance ? "good" : "neutral",
    `${Servers.filter((server) => server.Healthy).length} of ${Servers.length}`,
    FailureTolerance ? `Tolerates ${plural(FailureTolerance, "failure")}` : "No redundancy",
  ];
}

function readExpiry({ Certificates: all, Omitted }: Certificates, authority?: Authority): Reading {
  const remaining = (time: string) => (Date.parse(time) - Date.now()) / 1000;
  const root = authority?.Roots.find((each) => each.State === "signing");
  if (root && remaining(root.NotAfter) < 30 * DAY_SECONDS)
    return ["bad", span(remaining(root.NotAfter)), "The root CA expires"];
  // A certificate that has been renewed stays in the list until it expires.
  const newest = new Map<string, number>();
  for (const each of all) {
    const holder = `${each.Node}/${each.Service}`;
    if (!each.RevokedAt) newest.set(holder, Math.max(newest.get(holder) ?? 0, remaining(each.ValidBefore)));
  }
  if (!newest.size) return ["neutral", NONE, "None issued"];
  const first = [...newest.values()].reduce((a, b) => Math.min(a, b));
  if (Omitted && first >= DAY_SECONDS) return ["neutral", span(first), `${count(Omitted)} not checked`];
  return first < DAY_SECONDS
    ? ["warn", span(first), "Not yet renewed"]
    : ["good", span(first), "Renews automatically"];
}

/** A gateway certificate that needs attention replaces the reading of the mesh's own, unless that is worse. */
function withGateways(mesh: Reading, { data, error }: Result<GatewayCertificate[]>): Reading {
  const [tone, value] = mesh;
  if (!data || error) return tone === "good" ? ["neutral", value, "Gateways not checked"] : mesh;
  const [first] = mostUrgentFirst(data.filter((each) => each.Gateways.length));
  if (!first || first.State === "valid" || tone === "bad") return mesh;
  const [gatewayTone, state] = certificateState(first);
  const seconds = (expiresAt(first) - Date.now()) / 1000;
  return [gatewayTone, seconds > 0 ? span(seconds) : NONE, `Gateway: ${state}`];
}

function readRollout({ Applied, Nodes }: Rollout, { time = 0, checkAgain }: RolloutResult): Reading {
  const state = Applied < Nodes ? `${plural(Nodes - Applied, "node")} behind` : "All nodes current";
  const value = `${count(Applied)} of ${count(Nodes)}`;
  return [
    Applied < Nodes ? "warn" : "good",
    value,
    checkAgain ? `${state} at ${timeOfDay(time).slice(0, 5)}` : state,
  ];
}

const shownOf = (total = 0) => total > ITEMS_SHOWN && `${ITEMS_SHOWN} of ${count(total)}`;

function DeniedCalls({ since }: { since: string }) {
  const flows = useFlows({ since });
  const denied = useMemo(() => stillDenied(flows.data?.Flows ?? []), [flows.data]);
  return (
    <Card
      title="Denied calls"
      note={shownOf(denied.length)}
      actions={<a href={href("graph", { since })}>View graph</a>}
    >
      <OmittedFlows total={flows.data?.LeftOut} />
      <Loaded result={flows}>
        {() =>
          denied.length ? (
            <ul class="list">
              {denied.slice(0, ITEMS_SHOWN).map((flow) => (
                <li key={pairText(flow) + requestText(flow)} class="inline">
                  <Icon name="bad" />
                  <div class="grow">
                    <PairLinks pair={flow} />
                    <p class="muted">
                      <code>{requestText(flow)}</code> · {plural(flow.Count, "call")} ·{" "}
                      <Ago time={flow.LastSeen} />
                    </p>
                  </div>
                  <ExplainLink flow={flow} />
                </li>
              ))}
            </ul>
          ) : (
            <Empty icon="good" title="No calls are being denied" />
          )
        }
      </Loaded>
    </Card>
  );
}

export function OverviewScreen() {
  const { since, params } = usePeriod();
  const summary = useSummary();
  const traffic = useCurrentTraffic(params);
  const authority = useAuthority().data;
  const rollout = useRollout();
  const gatewayCertificates = useGatewayCertificates();
  const top = failingFirst(traffic.data?.Services ?? []).slice(0, ITEMS_SHOWN);
  return (
    <Page
      title="Overview"
      note={summary.data?.Filtered && "Limited to what your token can read"}
      command="meshctl problems"
      actions={<Period />}
    >
      <Problems />
      <FailingPeers />
      <CanaryNotices />
      <div class="tiles">
        <Tile
          title="Healthy services"
          to={href("services")}
          result={summary}
          read={(data) => readHealth(data.Services, !!data.TrafficKnown)}
        />
        <Tile
          title="Healthy nodes"
          to={href("nodes")}
          result={summary}
          read={(data) => readHealth(data.Nodes)}
        />
        <Tile title="Server quorum" to={href("cluster")} result={useAutopilot()} read={readQuorum} />
        <Tile
          title="Policy rollout"
          to={href("cluster")}
          result={rollout}
          read={(data) => readRollout(data, rollout)}
        />
        <Tile
          title="Next certificate expiry"
          to={href("cluster", { tab: "certificates" })}
          result={useCertificates()}
          read={(data) => withGateways(readExpiry(data, authority), gatewayCertificates)}
        />
      </div>
      <TrafficCharts result={traffic} />
      <div class="columns">
        <div class="stack">
          {top.length > 0 && (
            <Card
              title="Top services"
              note="By errors, then traffic"
              actions={<a href={href("traffic", params)}>View traffic</a>}
            >
              <Table
                label="Top services"
                rows={top}
                rowKey={(row) => row.Destination}
                columns={[
                  { title: "Service", cell: (row) => <ServiceLink name={row.Destination} /> },
                  ...rateColumns((row: Rates) => row, top).filter(
                    (column) => !["Median", "p99", "Error replies"].includes(column.title),
                  ),
                ]}
              />
            </Card>
          )}
          <Card
            title="Failing checks"
            note={shownOf(summary.data?.FailingTotal)}
            actions={<a href={href("services")}>View services</a>}
          >
            <Loaded result={summary}>
              {({ Failing, Filtered }) =>
                Failing.length ? (
                  <Checks checks={worstFirst(Failing).slice(0, ITEMS_SHOWN)} />
                ) : (
                  <Empty icon={Filtered ? "access" : "good"} title="No failing checks">
                    {Filtered && "Checks that your token cannot read may be failing."}
                  </Empty>
                )
              }
            </Loaded>
          </Card>
          <DeniedCalls since={since} />
        </div>
        <Card title="Latest policy and route changes" actions={<a href={href("history")}>View history</a>}>
          <Loaded result={useHistory({ undoable: true, limit: 8 })}>
            {({ Entries }) => <Timeline entries={Entries} expand />}
          </Loaded>
        </Card>
      </div>
    </Page>
  );
}
