import { useNodeOf, useTraffic } from "../api/reads";
import type { Pair, Rates } from "../api/types";
import { Filter, ParamForm, Period, Tabs } from "../components/controls";
import { Card, Page } from "../components/layout";
import { Table, numeric } from "../components/table";
import { Status, pairText } from "../components/text";
import { NONE, bytes, meshctl, number, search } from "../format";
import { ExplainLink, callOf } from "../panels/flows";
import { Overhead, TrafficCharts, pairColumn, rateColumns } from "../panels/rates";
import { Tap } from "../panels/tap";
import { href, useParams } from "../router";

function Top() {
  const { since = "5m", q } = useParams();
  const traffic = useTraffic({ since });
  return (
    <>
      <TrafficCharts result={traffic} />
      {!!traffic.data?.Pairs.length && (
        <Card
          title="Service pairs"
          note="Whole mesh, busiest first"
          actions={<Filter label="Filter by service" />}
        >
          <Table<Rates & Pair>
            label="Pairs"
            rows={search(traffic.data.Pairs, q, pairText)}
            rowKey={pairText}
            columns={[
              pairColumn,
              ...rateColumns((row: Rates) => row),
              {
                title: "Denied",
                width: 100,
                right: true,
                value: (row) => row.Denied,
                cell: (row) => (row.Denied ? <Status tone="bad" state={`${number(row.Denied)}/s`} /> : NONE),
              },
              numeric(
                "Throughput",
                (row) => row.Sent + row.Received,
                (value) => `${bytes(value)}/s`,
                110,
              ),
              {
                title: "Actions",
                width: 140,
                right: true,
                cell: (row) => (
                  <>
                    <a class="button small" href={href("traffic", { tab: "tap", ...callOf(row) })}>
                      Tap
                    </a>{" "}
                    <ExplainLink flow={row} />
                  </>
                ),
              },
            ]}
          />
        </Card>
      )}
    </>
  );
}

export function TrafficScreen() {
  const { tab, since = "5m", source, destination, method, path, status, service, node: chosen } = useParams();
  const fallback = useNodeOf(destination ?? source ?? "");
  const node = chosen ?? fallback;
  const nodeField = { label: "Node", suggest: "nodes", placeholder: fallback } as const;
  const serviceField = (label: string) => ({ label, suggest: "services", placeholder: "Any" }) as const;
  const command =
    tab === "tap"
      ? meshctl("tap", [], { node, from: source, to: destination, method, path, status })
      : tab
        ? meshctl("tax", [], { node, service })
        : meshctl("top --all", [], { for: since });
  return (
    <Page title="Traffic" command={command} actions={!tab && <Period />}>
      <Tabs tabs={{ "": "Top", tap: "Tap", overhead: "Overhead" }} />
      {!tab && <Top />}
      {tab === "tap" && (
        <>
          <ParamForm
            submit="Apply"
            fields={{
              node: nodeField,
              source: serviceField("Source"),
              destination: serviceField("Destination"),
              method: { label: "Method", placeholder: "Any" },
              path: { label: "Path prefix", placeholder: "/" },
              status: { label: "Status", placeholder: "503 or 5xx" },
            }}
          />
          {node && <Tap node={node} filter={{ source, destination, method, path, status }} />}
        </>
      )}
      {tab === "overhead" && (
        <>
          <ParamForm submit="Apply" fields={{ node: nodeField, service: serviceField("Service") }} />
          {node && <Overhead node={node} service={service} />}
        </>
      )}
    </Page>
  );
}
