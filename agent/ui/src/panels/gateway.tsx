// A gateway's listeners, routes, certificates and traffic per backend.
import type { Backend, Gateway, LinkedService } from "../api/gateways";
import { POLICY, useReplica, useTraffic } from "../api/reads";
import type { Entry } from "../api/types";
import { Card, Empty, Loaded, Notice } from "../components/layout";
import { Table, type Column } from "../components/table";
import { Ago, ServiceLink, Status } from "../components/text";
import { NONE, percent, sameName } from "../format";
import { usePeriod } from "../period";
import { href } from "../router";
import { readCertificate } from "../x509";
import { TrafficCharts } from "./charts";
import { certificateRows, listenerRows, routeRows, type CertificateRow } from "./gateway-rows";
import { rateColumns } from "./rates";

interface Props {
  gateway: Gateway;
}

const EXPIRY_WARNING_MS = 30 * 86_400_000;

const hostsColumn: Column<{ hosts: string[] }> = {
  title: "Host names",
  value: (row) => row.hosts.join(", ") || "Any",
};

const entryHref = ({ Kind, Name }: Pick<Entry, "Kind" | "Name">) =>
  href("config", { kind: Kind, name: Name });

function Listeners({ gateway }: Props) {
  const { entry } = gateway;
  return (
    <Card
      title="Listeners"
      actions={
        entry && (
          <a class="button small" href={entryHref(entry)}>
            {entry.Kind}
          </a>
        )
      }
    >
      <Table
        label="Listeners"
        rows={listenerRows(gateway)}
        empty={<Empty title="No listeners">Define them in an api-gateway or ingress-gateway entry.</Empty>}
        columns={[
          { title: "Listener", value: (row) => row.name },
          { title: "Address", value: (row) => row.addresses.join(", ") || "No gateway host" },
          { title: "Protocol", value: (row) => row.protocol, width: 140 },
          hostsColumn,
          { title: "TLS", value: (row) => row.tls, width: 110 },
        ]}
      />
    </Card>
  );
}

function BackendLinks({ backends }: { backends: Backend[] }) {
  const weight = ({ Weight = 0 }: Backend) => Weight || 1;
  const total = backends.reduce((sum, each) => sum + weight(each), 0);
  return (
    <span>
      {backends.map((each, i) => (
        <span key={i}>
          {i > 0 && ", "}
          <ServiceLink name={each.Name} />
          {backends.length > 1 && ` ${percent(weight(each) / total)}`}
        </span>
      ))}
    </span>
  );
}

const Routes = ({ gateway }: Props) => (
  <Card title="Gateway routes" note="The most specific match applies">
    <Table
      label="Gateway routes"
      rows={routeRows(gateway)}
      empty={<Empty title="No routes" />}
      columns={[
        { title: "Listener", value: (row) => row.listener, width: 150 },
        hostsColumn,
        { title: "Match", value: (row) => row.match },
        { title: "Backends", cell: (row) => <BackendLinks backends={row.backends} /> },
        {
          title: "Route",
          width: 130,
          cell: ({ entry }) => (entry ? <a href={entryHref(entry)}>{entry.Name}</a> : NONE),
        },
      ]}
    />
  </Card>
);

function Certificates({ gateway }: Props) {
  const rows = certificateRows(gateway);
  const isInline = (row: CertificateRow) => row.source === "inline-certificate";
  const inline = useReplica<(Entry & { Certificate: string })[]>(
    rows.some(isInline) && "config/inline-certificate",
    POLICY,
  );
  function details(row: CertificateRow) {
    const entry = isInline(row) ? inline.data?.find((each) => sameName(each.Name, row.name)) : undefined;
    return entry && readCertificate(entry.Certificate);
  }
  function expiry(row: CertificateRow) {
    if (!isInline(row)) return row.source === "Mesh CA" ? "Renewed automatically" : "Not reported";
    const expires = details(row)?.expires;
    if (!expires) return inline.data ? "Missing or not readable" : NONE;
    const left = expires - Date.now();
    return (
      <span class="inline">
        <Ago time={expires} />
        {left < EXPIRY_WARNING_MS && (
          <Status tone={left < 0 ? "bad" : "warn"} state={left < 0 ? "expired" : "soon"} />
        )}
      </span>
    );
  }
  return rows.length ? (
    <Card title="Certificates">
      <Notice tone="warn">{inline.error?.message}</Notice>
      <Table
        label="Certificates"
        rows={rows}
        columns={[
          { title: "Certificate", value: (row) => row.name },
          { title: "Source", value: (row) => row.source, width: 190 },
          { title: "Listeners", value: (row) => row.listeners.join(", ") },
          { title: "Host names", value: (row) => details(row)?.hosts.join(", ") ?? NONE },
          { title: "Expires", cell: expiry, width: 190 },
        ]}
      />
    </Card>
  ) : null;
}

/** Configured backends are listed even if they receive no calls. */
function BackendTraffic({ gateway }: Props) {
  const { params } = usePeriod();
  const result = useTraffic({ ...params, source: gateway.name });
  const pairs = result.data?.Pairs ?? [];
  const ratesOf = (name: string) => pairs.find((pair) => sameName(pair.Destination, name));
  const configured = routeRows(gateway).flatMap((route) => route.backends.map((each) => each.Name));
  const idle = configured.filter((name) => !ratesOf(name));
  return (
    <>
      <TrafficCharts result={result} service={gateway.name} />
      <Card title="Traffic per backend">
        <Notice tone="neutral">
          {!!result.data?.listeners?.length &&
            "A gateway host runs an older release, whose HTTP requests appear only in the charts."}
        </Notice>
        <Loaded result={result}>
          {() => (
            <Table
              label="Backends"
              rows={[...new Set([...pairs.map((pair) => pair.Destination), ...idle])].sort()}
              empty={<Empty title="No backends" />}
              columns={[
                {
                  title: "Backend",
                  value: (name) => name,
                  cell: (name) => (
                    <span class="inline">
                      <ServiceLink name={name} />
                      {!!ratesOf(name)?.Denied && <Status state="denied" />}
                    </span>
                  ),
                },
                ...rateColumns(ratesOf),
                {
                  title: "Actions",
                  width: 84,
                  right: true,
                  cell: (destination) => (
                    <a
                      class="button small"
                      href={href("traffic", { ...params, source: gateway.name, destination })}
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
    </>
  );
}

/** Calls through a terminating gateway are recorded for the external service, not for the gateway. */
function LinkedServices({ gateway }: Props) {
  const { data, error } = useTraffic(usePeriod().params);
  const ratesOf = (row: LinkedService) =>
    data?.Services.find((each) => sameName(each.Destination, row.Service.Name));
  return (
    <Card title="Linked services" note="Rates include all calls to each service">
      <Notice tone="warn">{error?.message}</Notice>
      <Table
        label="Linked services"
        rows={gateway.linked}
        empty={<Empty title="No linked services">List them in a terminating-gateway entry.</Empty>}
        columns={[
          {
            title: "Service",
            value: (row) => row.Service.Name,
            cell: (row) => <ServiceLink name={row.Service.Name} />,
          },
          {
            title: "TLS",
            width: 110,
            value: (row) => (row.CertFile ? "Mutual TLS" : row.CAFile ? "TLS" : "Off"),
          },
          { title: "Server name", value: ({ SNI = "" }) => SNI || NONE },
          {
            title: "Certificate files",
            value: (row) => [row.CAFile, row.CertFile].filter(Boolean).join(", ") || NONE,
          },
          ...rateColumns(ratesOf),
        ]}
      />
    </Card>
  );
}

/** Without `traffic`, omits the charts and the backends' rates. */
export function GatewayPanels({ gateway, traffic }: Props & { traffic?: boolean }) {
  if (gateway.kind === "terminating-gateway") return <LinkedServices gateway={gateway} />;
  if (gateway.kind === "mesh-gateway")
    return (
      <div class="card">
        <Empty icon="peers" title="Mesh gateway">
          Calls to other clusters are recorded for their callers and destinations. See{" "}
          <a class="button small" href={href("peers")}>
            Peers
          </a>{" "}
          for the state of each link.
        </Empty>
      </div>
    );
  return (
    <>
      {traffic && <BackendTraffic gateway={gateway} />}
      <Listeners gateway={gateway} />
      <Routes gateway={gateway} />
      <Certificates gateway={gateway} />
    </>
  );
}
