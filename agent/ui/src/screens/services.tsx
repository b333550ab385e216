import { useMemo } from "preact/hooks";
import { site } from "../api/client";
import { useGateway, type Gateway } from "../api/gateways";
import { aboutService } from "../api/problems";
import { useProtection } from "../api/protect";
import type { Result } from "../api/query";
import {
  useCurrentTraffic,
  useInstances,
  useNodeOf,
  useNodeQuery,
  useSidecars,
  useSummary,
  useTraffic,
} from "../api/reads";
import type { Counts, Diagnosis, Instance, Pair, Rates, Traffic } from "../api/types";
import { Copy, ParamForm, Tabs, WriteButton } from "../components/controls";
import { dialog } from "../components/dialog";
import { Card, Empty, Loaded, Loading, Notice, Page } from "../components/layout";
import { Table, type Column } from "../components/table";
import { ServiceLink, Status, Tags, isConcrete, pairText } from "../components/text";
import { NONE, isPerson, meshctl, plural, sameName, search, worst } from "../format";
import { Breakdown } from "../panels/breakdown";
import {
  FailingChecks,
  HealthFilter,
  InstanceTable,
  TrafficUnknown,
  instancesColumn,
  problemColumn,
  serviceState,
  statusColumn,
} from "../panels/catalog";
import { Period, TrafficCharts } from "../panels/charts";
import { Findings } from "../panels/findings";
import { GatewayPanels } from "../panels/gateway";
import { IntentionDialog, IntentionTable } from "../panels/intentions";
import { RelatedProblems } from "../panels/problems";
import { Protect, ProtectionLink } from "../panels/protect";
import { ProtectionStatus, protectionState } from "../panels/protection-state";
import { Overhead, PairProblem, failingFirst, rateColumns } from "../panels/rates";
import { Routing } from "../panels/routing";
import { HistoryCard } from "../panels/timeline";
import { usePeriod } from "../period";
import { href, useParams } from "../router";

const tagsColumn: Column<{ Tags: string[] }> = { title: "Tags", cell: (row) => <Tags tags={row.Tags} /> };

/** Services without a port have no state. */
function useProtectionColumn(): Column<Counts> {
  const { data, error } = useProtection();
  const rows = useMemo(() => new Map(data?.Services.map((row) => [row.Service.toLowerCase(), row])), [data]);
  const rowOf = (service: Counts) => rows.get(service.Name.toLowerCase());
  return {
    title: "Protection",
    width: 108,
    value: (service) => protectionState(rowOf(service)),
    cell: (service) => ((rowOf(service) ?? error) ? <ProtectionStatus row={rowOf(service)} /> : NONE),
  };
}

export function ServicesScreen() {
  const { q, status } = useParams();
  const summary = useSummary("services");
  const protectionColumn = useProtectionColumn();
  const { data, error } = useTraffic({ since: "1m" });
  const traffic = error ? undefined : data;
  const rates = useMemo(() => new Map(traffic?.Services.map((row) => [row.Destination, row])), [traffic]);
  return (
    <Page
      title="Services"
      note={
        summary.data?.Filtered
          ? "Limited to what your token can read"
          : "Health, and inbound traffic over the last minute"
      }
      command="meshctl services list"
    >
      <TrafficUnknown summary={summary.data} />
      <HealthFilter label="Filter by name or tag" rows={summary.data?.Services} />
      <div class="card">
        <Loaded result={summary}>
          {({ Services, Filtered }) => (
            <Table
              label="Services"
              rowKey={(row) => row.Name}
              rows={search(
                Services.filter((row) => !status || row.Status === status),
                q,
                (row) => `${row.Name} ${row.Tags.join(" ")}`,
              )}
              empty={
                !Services.length &&
                (Filtered ? (
                  <Empty icon="access" title="Permission denied">
                    Listing services requires service:read.
                  </Empty>
                ) : (
                  <Empty icon="services" title="No services yet">
                    Register one with <code>meshctl services register FILE</code>.
                  </Empty>
                ))
              }
              columns={[
                {
                  ...statusColumn,
                  width: summary.data?.TrafficKnown ? 104 : 156,
                  cell: (row) => <Status state={serviceState(row, summary.data)} />,
                },
                {
                  title: "Service",
                  value: (row) => row.Name,
                  cell: (row) => <ServiceLink name={row.Name} />,
                },
                instancesColumn(Services),
                protectionColumn,
                ...(Services.some((row) => row.Problem) ? [problemColumn] : []),
                ...(Services.some((row) => row.Tags.length) ? [tagsColumn] : []),
                ...rateColumns((row: Counts) => rates.get(row.Name), Services).filter(
                  // The problem column takes the room of the lesser figures.
                  ({ title }) =>
                    title !== "Median" && !(Services.some((row) => row.Problem) && /p99|replies/.test(title)),
                ),
              ]}
            />
          )}
        </Loaded>
      </div>
    </Page>
  );
}

function Neighbors({ title, result, end }: { title: string; result: Result<Traffic>; end: keyof Pair }) {
  const { params } = usePeriod();
  return (
    <Card title={title}>
      <Loaded result={result}>
        {({ Pairs, Filtered }) => (
          <Table
            label={title}
            rows={failingFirst(Pairs)}
            rowKey={pairText}
            empty={<Empty title={Filtered ? "No calls that you can read" : "No calls in this period"} />}
            columns={[
              {
                title: "Service",
                value: (row) => row[end],
                cell: (row) => (
                  <span class="inline">
                    <ServiceLink name={row[end]} />
                    {row.Denied > 0 ? <Status state="denied" /> : <PairProblem pair={row} />}
                  </span>
                ),
              },
              ...rateColumns((row: Rates) => row, Pairs),
              {
                title: "Actions",
                width: 84,
                right: true,
                cell: (row) =>
                  isConcrete(row[end]) && (
                    <a
                      class="button small"
                      href={href("traffic", { ...params, source: row.Source, destination: row.Destination })}
                    >
                      Details
                    </a>
                  ),
              },
            ]}
          />
        )}
      </Loaded>
    </Card>
  );
}

/** The address at which callers reach the main port. */
function MeshAddress({ instances = [] }: { instances?: Instance[] }) {
  const service = instances.find((each) => each.Service.Port && !each.Service.Kind)?.Service;
  if (!service || !/^[a-z\d-]{1,63}$/i.test(service.Service)) return null;
  const isReserved = /^(addr|connect|ingress|node|query|service|virtual)$/i.test(service.Service);
  const host = `${service.Service}${isReserved ? ".virtual" : ""}.${site.Domain}`;
  return <Copy text={`${host}:${service.Ports?.[0]?.MeshPort ?? service.Port}`} />;
}

interface SummaryProps {
  name: string;
  instances: Result<Instance[]>;
  gateway?: Result<Gateway>;
}

function ServiceSummary({ name, instances, gateway }: SummaryProps) {
  const { params } = usePeriod();
  const inbound = useCurrentTraffic({ ...params, destination: name });
  const outbound = useCurrentTraffic({ ...params, source: name });
  const isCalled = !gateway?.data?.dedicated;
  const sidecars = useSidecars(name, instances.data).data ?? [];
  const all = [...(instances.data ?? []), ...sidecars];
  const parent = instances.data?.find((each) => each.Service.Kind === "connect-proxy")?.Service.Proxy
    ?.DestinationServiceName;
  return (
    <>
      <Notice tone="neutral">
        {parent && (
          <>
            This is the sidecar of <ServiceLink name={parent} />.
          </>
        )}
      </Notice>
      <FailingChecks checks={all.flatMap((each) => each.Checks)} />
      {isCalled && <TrafficCharts result={inbound} service={name} />}
      {isCalled && inbound.data?.Pairs.length !== 0 && !inbound.error && <Breakdown destination={name} />}
      {gateway && (
        <Loaded result={gateway}>{(data) => <GatewayPanels gateway={data} traffic={!isCalled} />}</Loaded>
      )}
      <Card title="Instances" actions={isCalled && <MeshAddress instances={instances.data} />}>
        <Loaded result={instances}>
          {(data) => <InstanceTable instances={data} sidecars={sidecars} linkTo="Node" />}
        </Loaded>
      </Card>
      {isCalled && (
        <>
          <Neighbors title="Callers" result={inbound} end="Source" />
          <Neighbors title="Upstreams" result={outbound} end="Destination" />
        </>
      )}
    </>
  );
}

/** Callers' agents measure the overhead, so the default is a node of the busiest caller. */
function ServiceOverhead({ name }: { name: string }) {
  const caller = useTraffic({ since: "1h", destination: name }).data?.Pairs.find(
    (pair) => isConcrete(pair.Source) && !isPerson(pair.Source),
  );
  const fallback = useNodeOf(caller?.Source ?? name);
  const { node = fallback } = useParams();
  return (
    <>
      <ParamForm
        submit="Show"
        fields={{ node: { label: "Node", suggest: "nodes", placeholder: fallback } }}
      />
      {node ? <Overhead node={node} service={name} /> : <Loading />}
    </>
  );
}

/** Library mode is not in the catalog, so this shows what `explain` reports on one of the service's nodes. */
function LibraryMode({ name, node }: { name: string; node: string }) {
  const result = useNodeQuery<Diagnosis>("mesh/explain", node, 30, { source: name, destination: name });
  const findings = result.data?.Findings.filter((each) => each.Check === "library");
  return (
    <Card title="Workload API and xDS" note={node}>
      <Loaded result={result}>
        {() =>
          findings?.length ? (
            <Findings findings={findings} />
          ) : (
            <Empty title="Library mode is off">
              No instance on this node sets <code>library_mode</code>.
            </Empty>
          )
        }
      </Loaded>
    </Card>
  );
}

function ServiceHealth({ name, instances }: { name: string; instances: Instance[] }) {
  const { data, error } = useSummary("services");
  const row = data?.Services.find((each) => sameName(each.Name, name));
  const checks = worst(instances.flatMap((each) => each.Checks));
  const state = row && !error ? serviceState(row, data) : checks === "passing" ? "traffic unknown" : checks;
  if (!row && !instances.length) return null;
  const healthy = instances.filter((each) => worst(each.Checks) === "passing").length;
  const total = plural(instances.length, "instance");
  return (
    <>
      {(data ?? error) && <Status state={state} />}
      {instances.length > 0 &&
        (checks === "passing" && state !== "passing"
          ? " · No failing checks"
          : ` · ${healthy} of ${total} healthy`)}
    </>
  );
}

export function ServiceScreen({ name }: { name: string }) {
  const { tab = "" } = useParams();
  const instances = useInstances(name);
  const gateway = useGateway(name, instances.data);
  const isGateway = !!gateway?.data?.dedicated;
  const ownNode = useNodeOf(name);
  const { node = ownNode } = useParams();
  const dashboard = site.DashboardURL.replaceAll("{{Service.Name}}", encodeURIComponent(name)).replaceAll(
    "{{Datacenter}}",
    encodeURIComponent(site.Datacenter),
  );
  const commands: Partial<Record<string, string>> = {
    routing: isGateway ? meshctl("config list") : meshctl("routes show", [name]),
    intentions: meshctl("intentions list"),
    protection: meshctl("protect --dry-run", [name]),
    overhead: meshctl("tax", [], { service: name }),
    library: meshctl("explain", [name, name], { node }),
    history: meshctl("history", [], { service: name }),
  };
  return (
    <Page
      title={name}
      command={commands[tab] ?? meshctl("services show", [name])}
      note={
        instances.data && (
          <>
            <ServiceHealth name={name} instances={instances.data} />
            <ProtectionLink service={name} />
          </>
        )
      }
      actions={
        <>
          {/^https?:/i.test(dashboard) && (
            <a class="button" href={dashboard} target="_blank" rel="noreferrer">
              Dashboard ↗
            </a>
          )}
          <a class="button" href={href("graph", { service: name })}>
            Graph
          </a>
          <a
            class="button"
            href={href("traffic", { tab: "tap", [isGateway ? "source" : "destination"]: name })}
          >
            Tap
          </a>
          {!tab && <Period />}
        </>
      }
    >
      <Tabs
        tabs={{
          "": "Summary",
          routing: "Routing",
          intentions: "Intentions",
          protection: "Protection",
          overhead: "Overhead",
          library: "Library mode",
          history: "History",
        }}
      />
      {(!tab || tab === "routing") && <RelatedProblems about={aboutService(name)} />}
      {!tab && <ServiceSummary name={name} instances={instances} gateway={gateway} />}
      {tab === "routing" && gateway && (
        <Loaded result={gateway}>{(data) => <GatewayPanels gateway={data} />}</Loaded>
      )}
      {tab === "routing" && !isGateway && <Routing service={name} />}
      {tab === "intentions" && (
        <Card
          title="Intentions"
          actions={
            <WriteButton
              kind="small"
              needs={`intention:write:${name}`}
              onClick={() => dialog.set(<IntentionDialog destination={name} />)}
            >
              New intention
            </WriteButton>
          }
        >
          <IntentionTable service={name} />
        </Card>
      )}
      {tab === "protection" && <Protect service={name} />}
      {tab === "overhead" && <ServiceOverhead name={name} />}
      {tab === "library" && (
        <>
          <ParamForm
            submit="Show"
            fields={{ node: { label: "Node", suggest: "nodes", placeholder: ownNode } }}
          />
          {node ? <LibraryMode name={name} node={node} /> : <Loading />}
        </>
      )}
      {tab === "history" && <HistoryCard filter={{ service: name }} />}
    </Page>
  );
}
