import { url } from "../api/client";
import { useQuery } from "../api/query";
import { usePermitted } from "../api/reads";
import type { Instance, Peering } from "../api/types";
import { Filter } from "../components/controls";
import { Card, Empty, Loaded, Notice, Page } from "../components/layout";
import { Table } from "../components/table";
import { Ago, Facts, ServiceLink, Status, Tags } from "../components/text";
import { NONE, count, meshctl, search } from "../format";
import { href, useParams } from "../router";

const usePeerings = () =>
  usePermitted<Peering[]>("peering:read", url("peerings", { stale: true }), { every: 5, local: true });

const PeerState = ({ peer }: { peer: Peering }) => <Status state={peer.State.toLowerCase()} />;

function linkText(peer: Peering): string {
  if (peer.State === "PENDING") return NONE;
  if (!peer.Reachable) return "Down";
  return peer.RoundTripMillis ? `Up, ${peer.RoundTripMillis} ms` : "Up";
}

const sharedColumn = (title: "Imported" | "Exported") => {
  const value = (peer: Peering) => peer.StreamStatus?.[`${title}Services`]?.length ?? 0;
  return {
    title,
    width: 110,
    right: true,
    value,
    cell: (peer: Peering) => (peer.StreamStatus ? count(value(peer)) : NONE),
  };
};

export function FailingPeers() {
  const failing = usePeerings().data?.filter((peer) => peer.State === "FAILING") ?? [];
  if (!failing.length) return null;
  return (
    <Notice tone="warn">
      Failing peers: <a href={href("peers")}>{failing.map((peer) => peer.Name).join(", ")}</a>
    </Notice>
  );
}

export function PeersScreen() {
  const peerings = usePeerings();
  return (
    <Page title="Peers" command="meshctl peer list">
      <div class="card">
        <Loaded result={peerings}>
          {(peers) => (
            <Table<Peering>
              label="Peers"
              rowKey={(peer) => peer.Name}
              rows={peers}
              empty={
                <Empty icon="peers" title="No peers">
                  To connect another cluster, run <code>meshctl peer token</code> here and{" "}
                  <code>meshctl peer join</code> there.
                </Empty>
              }
              columns={[
                {
                  title: "State",
                  width: 140,
                  value: (peer) => peer.State,
                  cell: (peer) => <PeerState peer={peer} />,
                },
                {
                  title: "Peer",
                  value: (peer) => peer.Name,
                  cell: (peer) => <a href={href("peers", {}, peer.Name)}>{peer.Name}</a>,
                },
                { title: "Mode", value: (peer) => peer.Mode },
                { title: "Network", value: (peer) => peer.Network },
                { title: "Link", value: linkText },
                sharedColumn("Imported"),
                sharedColumn("Exported"),
              ]}
            />
          )}
        </Loaded>
      </div>
    </Page>
  );
}

const healthOf = ({ Checks }: Instance) =>
  ["critical", "warning"].find((state) => Checks.some((check) => check.Status === state)) ?? "passing";

// Unlike InstanceTable, this has no links: a remote node can have the same name as a local one.
function RemoteInstances({ peer, service }: { peer: string; service: string }) {
  const result = useQuery<Instance[]>(
    url(`health/service/${encodeURIComponent(service)}`, { peer, stale: true }),
    { every: 5, local: true },
  );
  return (
    <Card title={`Instances of ${service}`}>
      <Loaded result={result}>
        {(instances) => (
          <Table<Instance>
            label="Instances"
            rows={instances}
            empty={<Empty title="No instances">The peer exports none, or your token cannot read them.</Empty>}
            columns={[
              {
                title: "Status",
                width: 140,
                value: healthOf,
                cell: (row) => <Status state={healthOf(row)} />,
              },
              { title: "Instance", value: (row) => row.Service.ID },
              { title: "Node", value: (row) => row.Node.Node },
              { title: "Address", value: (row) => row.Service.Address || row.Node.Address },
              { title: "Port", width: 90, value: (row) => row.Service.Port },
              { title: "Tags", cell: (row) => <Tags tags={row.Service.Tags} /> },
            ]}
          />
        )}
      </Loaded>
    </Card>
  );
}

function SharedServices({ peer }: { peer: Peering }) {
  const { q } = useParams();
  const rows = [
    ...(peer.StreamStatus?.ImportedServices ?? []).map((name) => ({
      name: `peer/${peer.Name}/${name}`,
      direction: "Imported",
    })),
    ...(peer.StreamStatus?.ExportedServices ?? []).map((name) => ({ name, direction: "Exported" })),
  ];
  return (
    <Card title="Shared services" actions={<Filter label="Filter by name" />}>
      <Table
        label="Shared services"
        rowKey={(row) => row.name}
        rows={search(rows, q, (row) => row.name)}
        empty={
          !rows.length && (
            <Empty title={peer.StreamStatus ? "No services are shared" : "The leader is unavailable"} />
          )
        }
        columns={[
          { title: "Direction", width: 140, value: (row) => row.direction },
          { title: "Service", value: (row) => row.name, cell: (row) => <ServiceLink name={row.name} /> },
        ]}
      />
    </Card>
  );
}

const timeFact = (time?: string | null) => (time ? <Ago time={time} /> : undefined);

export function PeerScreen({ name }: { name: string }) {
  const { service } = useParams();
  const peerings = usePeerings();
  return (
    <Page title={name} command={meshctl("peer show", [name])}>
      <Loaded result={peerings}>
        {(peers) => {
          const peer = peers.find((each) => each.Name === name.toLowerCase());
          if (!peer) return <Empty icon="peers" title="Peer not found" />;
          return (
            <>
              <Notice>{peer.Error}</Notice>
              <div class="card">
                <Facts
                  facts={{
                    State: <PeerState peer={peer} />,
                    Link: linkText(peer),
                    "Became stale": timeFact(peer.StaleSince),
                    "Token expiry": timeFact(peer.TokenExpiresAt),
                    Mode: peer.Mode,
                    Network: peer.Network,
                    "ACL role": peer.Role,
                    "Trust domain": peer.PeerServerName,
                    Gateways: peer.PeerServerAddresses && <Tags tags={peer.PeerServerAddresses} />,
                  }}
                />
              </div>
              {service && <RemoteInstances peer={peer.Name} service={service} />}
              <SharedServices peer={peer} />
            </>
          );
        }}
      </Loaded>
    </Page>
  );
}
