// A canary's progress and controls, and notices of recent rollbacks.
import { json, url } from "../api/client";
import { useQuery } from "../api/query";
import { POLICY, useReplica } from "../api/reads";
import type { CanaryChange, CanaryFigures, CanaryProgress, Splitter } from "../api/types";
import { WriteButton } from "../components/controls";
import { FormDialog, dialog } from "../components/dialog";
import { Card, Notice } from "../components/layout";
import { Table } from "../components/table";
import { Ago, Status } from "../components/text";
import { NONE, count, latency, percent, sameName } from "../format";
import { href } from "../router";
import { clock, useStore } from "../store";

const NOTICE_MS = 24 * 3600 * 1000;
const LATENCY_FLOOR_MS = 5;
const ABORTED = "aborted manually";

export const useSplitters = () => useReplica<Splitter[]>("config/service-splitter", POLICY);

const canaryPath = (service: string) => `mesh/canaries/${encodeURIComponent(service)}`;
const weightText = (weight: number) => percent(weight / 100);
const latencyText = (ms: number) => `${ms > 0 && ms <= LATENCY_FLOOR_MS ? "<" : ""}${latency(ms / 1000)}`;

interface ActionProps {
  progress: CanaryProgress;
  action: "promote" | "pause" | "resume" | "abort";
  full?: boolean;
  label: string;
  effect: string;
}

function ActionButton({ progress, action, full, label, effect }: ActionProps) {
  // A promotion applies to the step that the user saw. The other actions must not fail because of a new step.
  const params = { action, full, cas: action === "promote" && progress.ModifyIndex };
  const confirm = () =>
    dialog.set(
      <FormDialog
        title={`${label}: canary ${progress.Target} of ${progress.Service}`}
        submit={action === "abort" ? "Roll back" : "Confirm"}
        danger={action === "abort"}
        action={() => json(url(canaryPath(progress.Service), params), { method: "POST" })}
      >
        <p>{effect}</p>
      </FormDialog>,
    );
  return (
    <WriteButton kind="small" needs={`service-splitter:write:${progress.Service}`} onClick={confirm}>
      {label}…
    </WriteButton>
  );
}

function Actions({ progress }: { progress: CanaryProgress }) {
  const { State, Step, Steps, Weight } = progress;
  const last = weightText(Steps.at(-1) ?? Weight);
  const next = Steps[Step];
  const active = State === "running" || State === "paused";
  return (
    <>
      {active && (
        <ActionButton
          progress={progress}
          action="promote"
          label="Promote"
          effect={
            next === undefined
              ? `The rollout finishes at ${last} of requests.`
              : `The canary receives ${weightText(next)} of requests immediately, and the rollout continues.`
          }
        />
      )}
      {active && Step + 1 < Steps.length && (
        <ActionButton
          progress={progress}
          action="promote"
          full
          label="Promote fully"
          effect={`The canary receives ${last} of requests, and is no longer rolled back automatically.`}
        />
      )}
      {State === "running" && (
        <ActionButton
          progress={progress}
          action="pause"
          label="Pause"
          effect={`The canary stays at ${weightText(Weight)}. Clear errors still roll it back.`}
        />
      )}
      {State === "paused" && (
        <ActionButton
          progress={progress}
          action="resume"
          label="Resume"
          effect="The current step restarts."
        />
      )}
      {State !== "rolled-back" && (
        <ActionButton
          progress={progress}
          action="abort"
          label="Abort"
          effect="All requests go to the baseline. To try again, change the canary's version."
        />
      )}
    </>
  );
}

function Figures({ progress: { Canary, Baseline, Target, Weight } }: { progress: CanaryProgress }) {
  if (!Canary || !Baseline) return null;
  const errors = ({ Calls, Failed }: CanaryFigures) =>
    Calls ? `${count(Failed)} (${percent(Failed / Calls)})` : NONE;
  return (
    <Table
      label="Canary and baseline"
      rows={[
        { name: `Canary ${Target}`, weight: Weight, ...Canary },
        { name: "Baseline", weight: 100 - Weight, ...Baseline },
      ]}
      columns={[
        { title: "This step", cell: (row) => row.name },
        { title: "Weight", width: 80, right: true, cell: (row) => weightText(row.weight) },
        { title: "Calls", width: 90, right: true, cell: (row) => count(row.Calls) },
        { title: "Errors", width: 120, right: true, cell: errors },
        { title: "Median", width: 90, right: true, cell: (row) => latencyText(row.MedianMs) },
        { title: "p95", width: 90, right: true, cell: (row) => latencyText(row.P95Ms) },
      ]}
    />
  );
}

const Steps = ({ history }: { history: CanaryChange[] }) => (
  <Table
    label="Canary steps"
    rows={history.toReversed()}
    columns={[
      { title: "Time", width: 120, cell: (step) => <Ago time={step.At} /> },
      { title: "Weight", width: 90, cell: (step) => weightText(step.Weight) },
      { title: "Reason", cell: (step) => step.Reason },
    ]}
  />
);

/** Renders nothing without a canary. Without a leader, it shows only what the splitter stores. */
export function CanaryCard({ service }: { service: string }) {
  const status = useSplitters().data?.find((entry) => sameName(entry.Name, service))?.CanaryStatus;
  const { data, error } = useQuery<CanaryProgress>(!!status && canaryPath(service), {
    watch: POLICY,
    every: 2,
  });
  if (!status) return null;
  const progress = error ? undefined : data;
  const { State, Weight } = progress ?? status;
  const step = progress?.Step ? `, step ${progress.Step} of ${progress.Steps.length}` : "";
  return (
    <Card
      title="Canary"
      note={`Receives ${weightText(Weight)} of requests${step}`}
      actions={
        <>
          <Status state={State.replace("-", " ")} />
          {progress && <Actions progress={progress} />}
        </>
      }
    >
      <Notice tone="warn">{error && `Live figures and controls are unavailable: ${error.message}`}</Notice>
      <Notice tone="neutral">
        {State === "done"
          ? "The rollout has finished. When you remove the canary, enter the final weights in the split."
          : progress?.WaitingFor && `Waiting for ${progress.WaitingFor}.`}
      </Notice>
      {progress && <Figures progress={progress} />}
      <Steps history={status.History} />
    </Card>
  );
}

/** One notice for each canary that was rolled back automatically in the last day. */
export function CanaryNotices() {
  const now = useStore(clock);
  return (
    <>
      {useSplitters().data?.map(({ Name, CanaryStatus: status }) => {
        const last = status?.State === "rolled-back" ? status.History.at(-1) : undefined;
        if (!last || last.Reason === ABORTED || now - Date.parse(last.At) > NOTICE_MS) return null;
        return (
          <Notice key={Name} tone="warn">
            The canary of <a href={href("services", { tab: "routing" }, Name)}>{Name}</a> was rolled back{" "}
            <Ago time={last.At} />: {last.Reason}.
          </Notice>
        );
      })}
    </>
  );
}
