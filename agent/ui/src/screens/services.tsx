import { useMemo } from "preact/hooks";
import { site } from "../api/client";
import type { Result } from "../api/query";
import { useInstances, useNodeOf, useSummary, useTraffic } from "../api/reads";
import type { Counts, Instance, Pair, Rates, Traffic } from "../api/types";
import { ParamForm, Period, Tabs, WriteButton } from "../components/controls";
import { dialog } from "../components/dialog";
import { Card, Empty, Loaded, Loading, Page } from "../components/layout";
import { Table } from "../components/table";
import { ServiceLink, Status, Tags, isConcrete, pairText, toneOf } from "../components/text";
import { meshctl, plural, search, worst } from "../format";
import { FailingChecks, HealthFilter, InstanceTable, instancesColumn, statusColumn } from "../panels/catalog";
import { IntentionDialog, IntentionTable } from "../panels/intentions";
import { Overhead, TrafficCharts, rateColumns } from "../panels/rates";
import { Routing } from "../panels/routing";
import { HistoryCard } from "../panels/timeline";
import { href, useParams } from "../router";

export function ServicesScreen() {
  const { q, status } = useParams();
  const summary = useSummary("services");
  const traffic = useTraffic({ since: "5m" }).data;
  const rates = useMemo(() => new Map(traffic?.Services.map((row) => [row.Destination, row])), [traffic]);
  return (
    <Page
      title="Services"
      note={
        summary.data?.Filtered
          ? "Limited to what your token can read"
          : "Health, and inbound traffic over the last 5 minutes"
      }
      command="meshctl services list"
    >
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
                statusColumn,
                {
                  title: "Service",
                  value: (row) => row.Name,
                  cell: (row) => <ServiceLink name={row.Name} />,
                },
                instancesColumn,
                { title: "Tags", cell: (row) => <Tags tags={row.Tags} /> },
                ...rateColumns((row: Counts) => rates.get(row.Name)),
              ]}
            />
          )}
        </Loaded>
      </div>
    </Page>
  );
}

function Neighbors({ title, result, end }: { title: string; result: Result<Traffic>; end: keyof Pair }) {
  return (
    <Card title={title}>
      <Loaded result={result}>
        {({ Pairs, Filtered }) => (
          <Table
            label={title}
            rows={Pairs}
            rowKey={pairText}
            empty={<Empty title={Filtered ? "No calls that you can read" : "No calls in this period"} />}
            columns={[
              {
                title: "Service",
                value: (row) => row[end],
                cell: (row) => (
                  <span class="inline">
                    <ServiceLink name={row[end]} />
                    {row.Denied > 0 && <Status state="denied" />}
                  </span>
                ),
              },
              ...rateColumns((row: Rates) => row).filter((column) => column.title !== "Median"),
            ]}
          />
        )}
      </Loaded>
    </Card>
  );
}

function ServiceSummary({ name, instances }: { name: string; instances: Result<Instance[]> }) {
  const { since = "5m" } = useParams();
  const inbound = useTraffic({ since, destination: name });
  return (
    <>
      <FailingChecks checks={instances.data?.flatMap((each) => each.Checks) ?? []} />
      <TrafficCharts result={inbound} />
      <Card title="Instances">
        <Loaded result={instances}>{(data) => <InstanceTable instances={data} linkTo="Node" />}</Loaded>
      </Card>
      <div class="columns">
        <Neighbors title="Callers" result={inbound} end="Source" />
        <Neighbors title="Upstreams" result={useTraffic({ since, source: name })} end="Destination" />
      </div>
    </>
  );
}

/** Callers' agents measure the overhead, so the default is a node of the busiest caller. */
function ServiceOverhead({ name }: { name: string }) {
  const caller = useTraffic({ since: "1h", destination: name }).data?.Pairs.find((pair) =>
    isConcrete(pair.Source),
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

export function ServiceScreen({ name }: { name: string }) {
  const { tab = "" } = useParams();
  const instances = useInstances(name);
  const all = instances.data ?? [];
  const healthy = all.filter((each) => worst(each.Checks) === "passing").length;
  const dashboard = site.DashboardURL.replaceAll("{{Service.Name}}", encodeURIComponent(name)).replaceAll(
    "{{Datacenter}}",
    encodeURIComponent(site.Datacenter),
  );
  const commands: Partial<Record<string, string>> = {
    routing: meshctl("routes show", [name]),
    intentions: meshctl("intentions list"),
    overhead: meshctl("tax", [], { service: name }),
    history: meshctl("history", [], { service: name }),
  };
  return (
    <Page
      title={name}
      command={commands[tab] ?? meshctl("services show", [name])}
      note={
        all.length > 0 && (
          <Status
            tone={toneOf(worst(all.flatMap((each) => each.Checks)))}
            state={`${healthy} of ${plural(all.length, "instance")} healthy`}
          />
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
          <a class="button" href={href("traffic", { tab: "tap", destination: name })}>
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
          overhead: "Overhead",
          history: "History",
        }}
      />
      {!tab && <ServiceSummary name={name} instances={instances} />}
      {tab === "routing" && <Routing service={name} />}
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
      {tab === "overhead" && <ServiceOverhead name={name} />}
      {tab === "history" && <HistoryCard filter={{ service: name }} />}
    </Page>
  );
}
