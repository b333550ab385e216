// Parts that the service and node screens share.
import { directAddress } from "../api/reads";
import type { Check, Counts, Health, Instance, Summary } from "../api/types";
import { Choice, Filter } from "../components/controls";
import { Dialog, dialog } from "../components/dialog";
import { Card, Empty, Notice } from "../components/layout";
import { Table, type Column } from "../components/table";
import { Facts, HealthBar, NodeLink, ServiceLink, Status, Tags } from "../components/text";
import { NONE, SEVERITY, count, hostPort, pairs, plural, worst, worstFirst } from "../format";
import { DrainButton, isMaintenance } from "./drain";
import { Checks } from "./findings";

export const statusColumn: Column<Pick<Counts, "Status">> = {
  title: "Health",
  width: 110,
  value: (row) => SEVERITY[row.Status ?? "unknown"],
  cell: (row) => <Status state={row.Status ?? "unknown"} />,
};

/** A service is known to be healthy only if its traffic was taken into account. */
export function serviceState(row: Counts, summary?: Summary): string {
  const isSpare = row.Passing > 0 && row.Passing + (row.Drained ?? 0) === row.Instances && !row.Problem;
  if (row.Drained && isSpare) return "draining";
  return row.Status === "passing" && !summary?.TrafficKnown ? "traffic unknown" : (row.Status ?? "unknown");
}

export const TrafficUnknown = ({ summary }: { summary?: Summary }) => (
  <Notice tone="neutral">
    {!!summary?.Services.length &&
      !summary.TrafficKnown &&
      "Traffic is unknown, so a service that passes its checks may still be failing its callers."}
  </Notice>
);

export const problemColumn: Column<Counts> = {
  title: "Problem",
  width: 240,
  value: (row) => row.Problem ?? "",
};
export const instancesColumn = (rows: Counts[]): Column<Counts> => ({
  title: "Passing checks",
  width: rows.some((row) => row.Drained) ? 260 : 190,
  value: (row) => row.Instances,
  cell: (row) => (row.Status ? <HealthBar counts={row} /> : <span class="muted">Requires node:read</span>),
});

export function HealthFilter({ label, rows = [] }: { label: string; rows?: Counts[] }) {
  const total = (status: Health) => count(rows.filter((row) => row.Status === status).length);
  return (
    <div class="toolbar">
      <Filter label={label} />
      <Choice
        param="status"
        label="Health"
        options={{
          "": `All ${count(rows.length)}`,
          critical: `Critical ${total("critical")}`,
          warning: `Warning ${total("warning")}`,
          passing: `Passing ${total("passing")}`,
        }}
      />
    </div>
  );
}

/** Moves each sidecar that an agent serves into the row of its instance. */
function instanceRows(instances: Instance[], sidecars: Instance[]) {
  const keyOf = (each: Instance, id = each.Service.ID) => `${id} on ${each.Node.Node}`;
  const byKey = new Map(sidecars.map((each) => [keyOf(each), each]));
  const rows = instances.map((each) => {
    const direct = directAddress(each);
    const sidecar = direct && byKey.get(keyOf(each, `${each.Service.ID}-sidecar-proxy`));
    return {
      ...each,
      key: keyOf(each),
      Status: worst(each.Checks),
      Checks: [...each.Checks, ...(sidecar?.Checks.filter((check) => check.ServiceID) ?? [])],
      direct,
      sidecar,
      allocation: /^_nomad-task-([0-9a-f-]{36})-/.exec(each.Service.ID)?.[1],
    };
  });
  const moved = new Set(rows.map((row) => row.sidecar && keyOf(row.sidecar)));
  return rows
    .filter((row) => !moved.has(row.key))
    .sort((a, b) => SEVERITY[a.Status] - SEVERITY[b.Status] || (a.key < b.key ? -1 : 1));
}
type InstanceRow = ReturnType<typeof instanceRows>[number];

const directPortColumn: Column<InstanceRow> = {
  title: "Direct port",
  width: 150,
  value: (row) => row.direct?.Port ?? 0,
  cell: ({ direct, sidecar }) =>
    direct ? (
      <span class="inline" title={hostPort(direct.Address, direct.Port)}>
        {direct.Port} <Status state={sidecar ? worst(sidecar.Checks) : "unknown"} />
      </span>
    ) : (
      NONE
    ),
};
const allocationColumn: Column<InstanceRow> = {
  title: "Allocation",
  width: 96,
  value: (row) => row.allocation?.slice(0, 8) ?? NONE,
};

const showChecks = ({ key, direct, sidecar, allocation, Checks: checks }: InstanceRow) =>
  dialog.set(
    <Dialog title={`Checks of ${key}`}>
      {(direct ?? allocation) && (
        <div class="card">
          <Facts
            facts={{
              "Direct port": direct && hostPort(direct.Address, direct.Port),
              Sidecar: sidecar?.Service.Service,
              "Nomad allocation": allocation,
            }}
          />
        </div>
      )}
      <div class="card">
        <Checks checks={checks} />
      </div>
    </Dialog>,
  );

interface InstanceTableProps {
  instances: Instance[];
  /** Where to find the instances' sidecars, if not among `instances`. */
  sidecars?: Instance[];
  linkTo: "Node" | "Service";
}

export function InstanceTable({ instances, sidecars = instances, linkTo }: InstanceTableProps) {
  const rows = instanceRows(instances, sidecars);
  const optional = [
    ...(rows.some((row) => row.direct) ? [directPortColumn] : []),
    ...(rows.some((row) => row.allocation) ? [allocationColumn] : []),
  ];
  return (
    <Table
      label="Instances"
      rows={rows}
      rowKey={(row) => row.key}
      empty={
        <Empty icon="services" title="No instances">
          None is registered, or your token lacks service:read or node:read.
        </Empty>
      }
      columns={[
        {
          ...statusColumn,
          title: "Check status",
          cell: (row) => <Status state={row.Checks.some(isMaintenance) ? "drained" : row.Status} />,
        },
        linkTo === "Node"
          ? { title: "Node", value: (row) => row.Node.Node, cell: (row) => <NodeLink name={row.Node.Node} /> }
          : {
              title: "Service",
              value: (row) => row.Service.Service,
              cell: (row) => <ServiceLink name={row.Service.Service} />,
            },
        { title: "Instance ID", value: (row) => row.Service.ID },
        {
          title: "Address",
          value: (row) => hostPort(row.Service.Address || row.Node.Address, row.Service.Port),
        },
        ...optional,
        {
          title: "Tags and metadata",
          width: optional.length ? 120 : 220,
          cell: (row) => <Tags tags={[...(row.Service.Tags ?? []), ...pairs(row.Service.Meta)]} />,
        },
        {
          title: "Checks",
          width: 110,
          right: true,
          cell: (row) =>
            row.Checks.length ? (
              <button class="button small" onClick={() => showChecks(row)}>
                {plural(row.Checks.length, "check")}
              </button>
            ) : (
              NONE
            ),
        },
        {
          title: "Actions",
          width: 96,
          right: true,
          cell: ({ Node, Service, Checks: checks }) =>
            !!Node.Version && (
              <DrainButton
                node={Node.Node}
                instance={Service}
                drained={checks.some((check) => check.ServiceID && isMaintenance(check))}
              />
            ),
        },
      ]}
    />
  );
}

export function FailingChecks({ checks }: { checks: Check[] }) {
  const shown = 10;
  const failing = [
    ...new Map(
      checks
        .filter((check) => check.Status !== "passing")
        .map((check) => [`${check.Node}/${check.CheckID}`, check]),
    ).values(),
  ];
  return failing.length ? (
    <Card title="Failing checks" note={failing.length > shown && `${shown} of ${count(failing.length)}`}>
      <Checks checks={worstFirst(failing).slice(0, shown)} />
    </Card>
  ) : null;
}
