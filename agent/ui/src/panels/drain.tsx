// Drains and restores an instance or a whole node.
import { useState } from "preact/hooks";
import { json, request } from "../api/client";
import { useAction, useQuery } from "../api/query";
import { nodeUrl } from "../api/reads";
import type { Check, Drain, DrainCaller, Service } from "../api/types";
import { Copy, Field, Form, WriteButton } from "../components/controls";
import { Dialog, DialogButtons, dialog } from "../components/dialog";
import { Loaded, Notice } from "../components/layout";
import { Table, numeric } from "../components/table";
import { Status } from "../components/text";
import { count, meshctl, nameList } from "../format";

/** Without an instance, the whole node. */
interface Target {
  node: string;
  instance?: Service;
}

const permissionFor = ({ node, instance }: Target) =>
  instance ? `service:write:${instance.Service}` : `node:write:${node}`;

export const isMaintenance = (check: Check) => check.Type === "maintenance";

function callerNames(drain: Drain, wanted: (caller: DrainCaller) => boolean) {
  const callers = drain.Evidence?.Callers.filter(wanted) ?? [];
  const names = new Set(callers.map(({ Name, Node }) => (Node ? `${Name} on ${Node}` : Name)));
  return names.size > 0 ? nameList([...names]) : "";
}

function waitingFor(drain: Drain) {
  const { Evidence: evidence } = drain;
  if (!drain.Published) return "Waiting for the servers to publish the drain.";
  if (!evidence)
    return drain.Requests + drain.Connections > 0 ? "Waiting for calls to finish." : "No call is open now.";
  const callers = callerNames(drain, (caller) => caller.Active && !caller.Direct && !caller.Member);
  if (callers) return `Waiting for calls from ${callers} to stop.`;
  if (evidence.Unattributed > 0) return "Waiting for the connections of a replaced agent process.";
  return `Waiting for ${evidence.QuietPeriod} without a call.`;
}

function Progress({ drain }: { drain: Drain }) {
  if (!drain.Published || !drain.Evidence?.Finished) return <Notice tone="warn">{waitingFor(drain)}</Notice>;
  const { Callers: callers, Unchecked: unchecked } = drain.Evidence;
  const isComplete = unchecked.length === 0 && !callers.some((caller) => caller.Active || caller.Direct);
  return (
    <Notice tone="good">
      All calls {isComplete ? "" : "from other services in the mesh "}have finished.
    </Notice>
  );
}

/** The callers that a drain does not stop or await, and those that the agent cannot see. */
function Caveats({ drain }: { drain: Drain }) {
  const pinned = drain.Instances.filter((row) => row.DialedDirectly).map((row) => row.ID);
  const direct = callerNames(drain, (caller) => caller.Direct && !caller.Member && caller.Active);
  const earlier = callerNames(drain, (caller) => caller.Direct && !caller.Member && !caller.Active);
  const memberHosts = callerNames(drain, (caller) => caller.Direct && caller.Member);
  const members = callerNames(drain, (caller) => !caller.Direct && caller.Member && caller.Active);
  const unchecked = drain.Evidence?.Unchecked.map((spot) => `${spot.Instance} (${spot.Reason})`) ?? [];
  return (
    <>
      <Notice tone="warn">
        {!drain.Evidence &&
          "This node runs an older release, which sees neither short calls nor connections that bypass the mesh."}
      </Notice>
      <Notice tone="warn">
        {pinned.length > 0 &&
          !drain.Evidence?.Finished &&
          `Because of dialed_directly, captured callers will not leave ${nameList(pinned)}.`}
      </Notice>
      <Notice tone="warn">
        {direct && `A drain does not stop these clients, which bypass the mesh: ${direct}.`}
      </Notice>
      <Notice tone="warn">
        {earlier &&
          `These clients bypassed the mesh earlier, and a drain does not stop them if they still do: ${earlier}.`}
      </Notice>
      <Notice tone="warn">
        {memberHosts &&
          `These hosts have bypassed the mesh, but are not awaited, because they run the same service and its members cannot be distinguished from other clients there: ${memberHosts}.`}
      </Notice>
      <Notice tone="warn">
        {unchecked.length > 0 &&
          `Clients that bypass the mesh could not be checked for ${nameList(unchecked)}.`}
      </Notice>
      {members && <p class="muted">Connections from the service's own members are not awaited: {members}.</p>}
    </>
  );
}

const Instances = ({ drain }: { drain: Drain }) => (
  <div class="card">
    <Table<Drain["Instances"][number]>
      label="Affected instances"
      rows={drain.Instances}
      rowKey={(row) => row.ID}
      columns={[
        { title: "Instance", value: (row) => row.ID },
        { title: "Checks", width: 96, cell: (row) => <Status state={row.Status} /> },
        numeric("Healthy elsewhere", (row) => row.HealthyElsewhere, count, 140),
        numeric("Requests", (row) => row.Requests, count, 90),
        numeric("Connections", (row) => row.Connections, count, 110),
      ]}
    />
  </div>
);

interface DrainFormProps extends Target {
  drain: Drain;
  /** False if the latest request for `drain` failed. */
  isCurrent: boolean;
}

function DrainForm({ node, instance, drain, isCurrent }: DrainFormProps) {
  const service = instance?.ID;
  // The button changes only after the user's own request, never between a look and a click.
  const [{ Drained: drained, LastOf: lastOf }, setShown] = useState(drain);
  const [reason, setReason] = useState("");
  const { busy, error, run } = useAction();
  const command = drained ? "undrain" : "drain";
  const force = !drained && lastOf.length > 0;
  async function submit() {
    const path = nodeUrl(`mesh/${command}`, node, { service, force, reason: !drained && reason });
    try {
      await request(path, { method: "POST" });
    } finally {
      setShown(await json<Drain>(nodeUrl("mesh/drain", node, { service })));
    }
  }
  return (
    <Form onSubmit={() => run(submit)}>
      {drain.Drained ? (
        isCurrent && <Progress drain={drain} />
      ) : (
        <p>Callers will send new calls elsewhere. Open calls continue.</p>
      )}
      <Notice>
        {force && `This leaves ${nameList(lastOf)} without a healthy instance, so calls will fail.`}
      </Notice>
      <Caveats drain={drain} />
      {drain.Instances.length > 0 && <Instances drain={drain} />}
      {drained ? (
        <p class="muted">Restoring runs the health checks again first.</p>
      ) : (
        <Field label="Reason" value={reason} onChange={setReason} />
      )}
      <Copy text={meshctl(command, [service], { node })} />
      <Notice>{error}</Notice>
      <DialogButtons cancel={drained ? "Done" : "Cancel"}>
        <WriteButton
          kind={force ? "danger" : "primary"}
          needs={permissionFor({ node, instance })}
          disabled={busy}
        >
          {drained ? "Restore" : force ? "Drain anyway" : "Drain"}
        </WriteButton>
      </DialogButtons>
    </Form>
  );
}

function DrainDialog({ node, instance }: Target) {
  const result = useQuery<Drain>(nodeUrl("mesh/drain", node, { service: instance?.ID }), { every: 1 });
  const isCurrent = !result.error;
  return (
    <Dialog title={`Drain ${instance ? `${instance.ID} on ${node}` : node}`}>
      <Loaded result={result}>{(drain) => <DrainForm {...{ node, instance, drain, isCurrent }} />}</Loaded>
    </Dialog>
  );
}

export const DrainButton = ({ drained, ...target }: Target & { drained: boolean }) => (
  <WriteButton
    kind={target.instance && "small"}
    needs={target.instance ? undefined : permissionFor(target)}
    onClick={() => dialog.set(<DrainDialog {...target} />)}
  >
    {drained ? "Restore" : "Drain"}
    {target.instance ? "…" : " node…"}
  </WriteButton>
);
