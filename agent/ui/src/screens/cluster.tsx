import { useAuthority, useAutopilot, useCertificates, useOperator } from "../api/reads";
import { useRollout } from "../api/rollout";
import type { Cluster, Migration } from "../api/types";
import { Filter, Tabs } from "../components/controls";
import { Card, Empty, Loaded, Notice, Page } from "../components/layout";
import { Table, numeric } from "../components/table";
import { Ago, Facts, NodeLink, Status } from "../components/text";
import { NONE, bytes, count, plural, search } from "../format";
import { GatewayCertificates } from "../panels/gateway-certificates";
import { RolloutNotice } from "../panels/review";
import { useParams } from "../router";

function Raft() {
  const cluster = useOperator<Cluster>("mesh/cluster", { every: 3 });
  const autopilot = useAutopilot().data;
  const isHealthy = (name: string) => autopilot?.Servers.find((server) => server.Name === name)?.Healthy;
  return (
    <>
      <Card title="Raft peers">
        <Loaded result={cluster}>
          {(data) => (
            <>
              <Facts
                facts={{
                  "Failure tolerance": autopilot && plural(autopilot.FailureTolerance, "server"),
                  Term: count(data.Term),
                  "Commit index": count(data.CommitIndex),
                  "Key/value storage": `${bytes(data.KVBytes)} of ${bytes(data.KVBytesMax)}`,
                  Domain: data.Domain,
                  "Cluster ID": data.ClusterID,
                }}
              />
              <Table<Cluster["Servers"][number]>
                label="Servers"
                rows={data.Servers}
                columns={[
                  {
                    title: "Health",
                    width: 110,
                    cell: (row) =>
                      autopilot && <Status state={isHealthy(row.Name) ? "passing" : "critical"} />,
                  },
                  { title: "Server", value: (row) => row.Name, cell: (row) => <NodeLink name={row.Name} /> },
                  { title: "Role", width: 110, value: (row) => row.Role },
                  { title: "Address", value: (row) => row.Address },
                  { title: "Problem", value: (row) => row.Trouble || NONE },
                  numeric("Entries behind", (row) => row.Lag, count, 130),
                ]}
              />
            </>
          )}
        </Loaded>
      </Card>
      <PolicyRollout />
    </>
  );
}

function PolicyRollout() {
  const rollout = useRollout();
  return (
    <Card title="Policy rollout">
      <Loaded result={rollout}>{() => <RolloutNotice result={rollout} />}</Loaded>
    </Card>
  );
}

function CertificateAuthority() {
  const { q } = useParams();
  const certificates = useCertificates();
  return (
    <>
      <GatewayCertificates />
      <Card title="Root certificates">
        <Loaded result={useAuthority()}>
          {({ Roots, Behind }) => (
            <>
              <Notice tone="warn">
                {Behind.length > 0 &&
                  `Not yet using the active root: ${Behind.slice(0, 20)
                    .map((node) => node.Name)
                    .join(", ")} (${plural(Behind.length, "node")}).`}
              </Notice>
              <Table<(typeof Roots)[number]>
                label="Roots"
                rows={Roots}
                columns={[
                  { title: "State", width: 110, cell: (root) => <Status state={root.State} /> },
                  { title: "Subject", value: (root) => root.Subject },
                  numeric("Nodes", (root) => root.Nodes, count),
                  numeric("Services", (root) => root.Services, count),
                  { title: "Expires", width: 130, right: true, cell: (root) => <Ago time={root.NotAfter} /> },
                ]}
              />
            </>
          )}
        </Loaded>
      </Card>
      <Card
        title="Issued certificates"
        note={!!certificates.data?.Omitted && `${count(certificates.data.Omitted)} more not listed`}
        actions={<Filter label="Filter by node, service or serial" />}
      >
        <Loaded result={certificates}>
          {(data) => (
            <Table
              label="Certificates"
              rows={search(data.Certificates, q, (row) => `${row.Node} ${row.Service} ${row.SerialNumber}`)}
              columns={[
                {
                  title: "State",
                  width: 110,
                  cell: (row) => <Status state={row.RevokedAt ? "revoked" : "active"} />,
                },
                { title: "Node", value: (row) => row.Node },
                { title: "Service", value: (row) => row.Service || "(the node itself)" },
                { title: "Serial number", width: 290, cell: (row) => <code>{row.SerialNumber}</code> },
                {
                  title: "Expires",
                  width: 130,
                  right: true,
                  value: (row) => row.ValidBefore,
                  cell: (row) => <Ago time={row.ValidBefore} />,
                },
              ]}
            />
          )}
        </Loaded>
      </Card>
    </>
  );
}

function ConsulMigration() {
  const ago = (time?: string) => time && <Ago time={time} />;
  return (
    <Card title="Migration from Consul">
      <Loaded result={useOperator<Migration>("mesh/migration", { every: 5 })}>
        {(data) =>
          data.Phase === "none" ? (
            <Empty icon="cluster" title="No migration has been started">
              To copy a Consul datacenter, use <code>meshctl migrate</code>.
            </Empty>
          ) : (
            <>
              <Notice tone="warn">{data.Problem}</Notice>
              <Facts
                facts={{
                  Phase: <Status state={data.Phase} />,
                  Source: data.Source,
                  "Hosts still on Consul": count(data.ConsulHosts),
                  Started: ago(data.StartedAt),
                  "Last synchronized": ago(data.SyncedAt),
                  Completed: ago(data.CompletedAt),
                }}
              />
              <Table<[string, number]>
                label="Copied objects"
                rows={Object.entries(data.Counts)}
                empty={<Empty title="Nothing has been copied yet" />}
                columns={[
                  { title: "Kind", value: ([kind]) => kind },
                  numeric("Copied", ([, total]) => total, count),
                ]}
              />
            </>
          )
        }
      </Loaded>
    </Card>
  );
}

export function ClusterScreen() {
  const { tab = "" } = useParams();
  const commands: Partial<Record<string, string>> = {
    certificates: "meshctl certificates list",
    migration: "meshctl migrate status",
  };
  return (
    <Page title="Cluster" command={commands[tab] ?? "meshctl cluster status"}>
      <Tabs tabs={{ "": "Servers", certificates: "Certificates", migration: "Migration" }} />
      {!tab && <Raft />}
      {tab === "certificates" && <CertificateAuthority />}
      {tab === "migration" && <ConsulMigration />}
    </Page>
  );
}
