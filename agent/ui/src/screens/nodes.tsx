import { useMemo } from "preact/hooks";
import { site } from "../api/client";
import { aboutNode } from "../api/problems";
import { useQuery } from "../api/query";
import { CATALOG, useNodeQuery, useReplica, useSummary } from "../api/reads";
import type { CatalogNode, Check, Connection, Counts, Diagnosis, Member, Service } from "../api/types";
import { Filter, Tabs } from "../components/controls";
import { Card, Empty, Loaded, Page } from "../components/layout";
import { Table, numeric } from "../components/table";
import { Facts, NodeLink, Status, Tags, pairText } from "../components/text";
import { NONE, SEVERITY, bytes, count, duration, meshctl, pairs, plural, sameName, search } from "../format";
import {
  FailingChecks,
  HealthFilter,
  InstanceTable,
  instancesColumn,
  problemColumn,
  statusColumn,
} from "../panels/catalog";
import { DrainButton } from "../panels/drain";
import { Findings } from "../panels/findings";
import { AddNodeButton, RemoveNodeButton } from "../panels/host-commands";
import { RelatedProblems } from "../panels/problems";
import { pairColumn } from "../panels/rates";
import { HistoryCard } from "../panels/timeline";
import { href, useParams } from "../router";

const GOSSIP_STATES = ["unknown", "alive", "leaving", "left", "failed"];
const gossipState = (member?: Member) => (member ? (GOSSIP_STATES[member.Status] ?? "unknown") : "no agent");

const nodeState = (row?: Counts & { Maintenance?: boolean }) =>
  row?.Maintenance && !row.Problem ? "drained" : row?.Status;

function useMembers() {
  const { data } = useQuery<Member[]>("agent/members", { every: 5, local: true });
  return useMemo(() => data && new Map(data.map((member) => [member.Name, member])), [data]);
}

export function NodesScreen() {
  const { q, status } = useParams();
  const summary = useSummary("nodes");
  const members = useMembers();
  const version = (row: Counts & { Version?: string }) =>
    members?.get(row.Name)?.Tags.meshd_version ?? (row.Version || NONE);
  const gossip = (row: Counts) => gossipState(members?.get(row.Name));
  return (
    <Page
      title="Nodes"
      note={summary.data?.Filtered && "Limited to what your token can read"}
      command="meshctl nodes"
      actions={<AddNodeButton />}
    >
      <HealthFilter label="Filter by name, address or version" rows={summary.data?.Nodes} />
      <div class="card">
        <Loaded result={summary}>
          {({ Nodes }) => (
            <Table
              label="Nodes"
              rowKey={(row) => row.Name}
              rows={search(
                Nodes.filter((row) => !status || row.Status === status),
                q,
                (row) => `${row.Name} ${row.Address} ${version(row)}`,
              )}
              empty={
                !Nodes.length && (
                  <Empty icon="access" title="No nodes that you can read">
                    Listing nodes requires node:read.
                  </Empty>
                )
              }
              columns={[
                { ...statusColumn, cell: (row) => <Status state={nodeState(row) ?? "unknown"} /> },
                {
                  title: "Node",
                  value: (row) => row.Name,
                  cell: (row) => (
                    <>
                      <NodeLink name={row.Name} />{" "}
                      {row.Name === site.Node && (
                        <span class="tag" title="The agent that serves this page">
                          local
                        </span>
                      )}
                    </>
                  ),
                },
                { title: "Address", value: (row) => row.Address },
                instancesColumn(Nodes),
                ...(Nodes.some((row) => row.Problem) ? [problemColumn] : []),
                { title: "Role", width: 64, value: (row) => (row.Server ? "Server" : "Client") },
                {
                  title: "Gossip",
                  width: 100,
                  value: gossip,
                  cell: (row) => members && <Status state={gossip(row)} />,
                },
                { title: "Version", width: 104, value: version },
              ]}
            />
          )}
        </Loaded>
      </div>
    </Page>
  );
}

function NodeSummary({ name }: { name: string }) {
  const result = useReplica<{ Node: CatalogNode | null; Services: Service[] | null } | null>(
    `catalog/node-services/${encodeURIComponent(name)}`,
    CATALOG,
  );
  const checks = useReplica<Check[]>(`health/node/${encodeURIComponent(name)}`, CATALOG);
  const members = useMembers();
  return (
    <Loaded result={result}>
      {(data) => {
        const node = data?.Node;
        if (!node)
          return <Empty title="Node not found">It is not registered, or your token lacks node:read.</Empty>;
        return (
          <>
            <div class="card">
              <Facts
                facts={{
                  Gossip: members && <Status state={gossipState(members.get(name))} />,
                  Address: node.Address,
                  Version: node.Version,
                  "Node ID": node.ID || undefined,
                  Metadata: pairs(node.Meta).length ? <Tags tags={pairs(node.Meta)} /> : undefined,
                }}
              />
            </div>
            <Loaded result={checks}>
              {(all) => (
                <>
                  <FailingChecks checks={all} />
                  <Card title="Services">
                    <InstanceTable
                      linkTo="Service"
                      instances={(data.Services ?? []).map((service) => ({
                        Node: node,
                        Service: service,
                        Checks: all.filter((check) => !check.ServiceID || check.ServiceID === service.ID),
                      }))}
                    />
                  </Card>
                </>
              )}
            </Loaded>
          </>
        );
      }}
    </Loaded>
  );
}

function Doctor({ name }: { name: string }) {
  const result = useNodeQuery<Diagnosis>("mesh/doctor", name, 30);
  const findings = result.data?.Findings.toSorted((a, b) => SEVERITY[a.Level] - SEVERITY[b.Level]) ?? [];
  return (
    <Card
      title="Findings"
      note={
        result.data &&
        `${plural(findings.filter((each) => each.Level !== "ok").length, "problem")} in ${plural(findings.length, "local check")}`
      }
    >
      <Loaded result={result}>{() => <Findings findings={findings} />}</Loaded>
    </Card>
  );
}

/** Connections that carry HTTP requests report zero. */
const countedBytes = (value: number) => (value ? bytes(value) : NONE);

function OpenConnections({ name }: { name: string }) {
  const { q } = useParams();
  const result = useNodeQuery<{ Total: number; Connections: Connection[] }>("mesh/connections", name, 3);
  return (
    <Card
      title="Open connections"
      note={result.data && count(result.data.Total)}
      actions={<Filter label="Filter by service" />}
    >
      <Loaded result={result}>
        {({ Connections }) => (
          <Table<Connection>
            label="Connections"
            rows={search(Connections, q, pairText)}
            empty={!q && <Empty title="No open connections" />}
            columns={[
              pairColumn,
              {
                title: "Direction",
                width: 100,
                value: (row) => (row.Side === "source" ? "outbound" : "inbound"),
              },
              { title: "Peer node", value: (row) => row.Peer || NONE },
              { title: "Client address", value: (row) => row.From },
              numeric("Sent", (row) => row.Sent, countedBytes),
              numeric("Received", (row) => row.Received, countedBytes),
              { title: "Age", width: 110, right: true, cell: (row) => duration(row.Age) },
            ]}
          />
        )}
      </Loaded>
    </Card>
  );
}

export function NodeScreen({ name }: { name: string }) {
  const { tab = "" } = useParams();
  const { data, error } = useSummary("nodes");
  const row = data?.Nodes.find((each) => sameName(each.Name, name));
  const state = nodeState(row);
  const hasAgent = useMembers()?.has(row?.Name ?? name);
  return (
    <Page
      title={name}
      note={state && !error && <Status state={state} />}
      command={
        ["doctor", "connections", "history"].includes(tab)
          ? meshctl(tab, [], { node: name })
          : "meshctl nodes"
      }
      actions={
        <>
          <a class="button" href={href("traffic", { tab: "tap", node: name })}>
            Tap
          </a>
          {row && hasAgent && <DrainButton node={row.Name} drained={!!row.Maintenance} />}
          {row && hasAgent && <RemoveNodeButton node={row.Name} />}
        </>
      }
    >
      <Tabs tabs={{ "": "Summary", doctor: "Doctor", connections: "Connections", history: "History" }} />
      {(!tab || tab === "doctor") && <RelatedProblems about={aboutNode(name)} />}
      {!tab && <NodeSummary name={name} />}
      {tab === "doctor" && <Doctor name={name} />}
      {tab === "connections" && <OpenConnections name={name} />}
      {tab === "history" && <HistoryCard filter={{ node: name }} />}
    </Page>
  );
}
