// The evidence for protecting a service: its callers, and direct connection attempts from another host.
import { useEffect, useState } from "preact/hooks";
import { asApiError } from "../api/client";
import { verifyPorts, type PlannedCaller, type PortProbe, type ServicePlan } from "../api/protect";
import type { Result } from "../api/query";
import { Card, Empty, Loaded, Notice } from "../components/layout";
import { usePaging } from "../components/paging";
import { Ago, NodeLink, Status, type Tone } from "../components/text";
import { dateTime, plural } from "../format";
import { ListNotice } from "./record";

const NEEDS: Partial<Record<string, [Tone, string]>> = {
  nothing: ["neutral", "no action needed"],
  rule: ["neutral", "needs a rule"],
  restart: ["warn", "needs a restart"],
  capture: ["warn", "needs capture"],
  adopt: ["warn", "needs adopting"],
  exception: ["warn", "needs an exception"],
  identify: ["warn", "unidentified"],
};

function Caller({ caller }: { caller: PlannedCaller }) {
  const [tone, need] = NEEDS[caller.Need] ?? ["warn", caller.Need];
  return (
    <li>
      <div class="toolbar">
        <strong>{caller.Name}</strong>
        <Status state={need} tone={tone} />
        <span class="note right">
          {caller.Direct
            ? `${plural(caller.Count, "direct connection")}${caller.Open ? `, ${caller.Open} open` : ""}`
            : `${plural(caller.Count, "call")} through the mesh`}
          {" · "}
          <Ago time={caller.LastSeen} />
        </span>
      </div>
      {caller.Advice && <p class="sentence">{caller.Advice}</p>}
    </li>
  );
}

export function Callers({ plan }: { plan: ServicePlan }) {
  const isReady = (caller: PlannedCaller) => Number(caller.Need === "nothing" || caller.Need === "rule");
  const [shown, more] = usePaging(plan.Callers.toSorted((a, b) => isReady(a) - isReady(b)));
  const isKnown = !!plan.Since && !plan.Gaps.length;
  return (
    <Card
      title="Callers"
      note={
        plan.Since ? (
          <>
            Observed since {dateTime(plan.Since)} (<Ago time={plan.Since} />)
          </>
        ) : (
          "Direct connections are not observed yet"
        )
      }
    >
      <ListNotice title="Callers may be missing" items={plan.Gaps} />
      {shown.length ? (
        <ul class="list callers">
          {shown.map((caller, i) => (
            <Caller key={i} caller={caller} />
          ))}
          {more && <li>{more}</li>}
        </ul>
      ) : isKnown ? (
        <Empty title="No calls in this period">A job that runs less often has not been seen yet.</Empty>
      ) : (
        <Empty icon="warn" title="The callers are unknown" />
      )}
    </Card>
  );
}

function verdictOf(probes: PortProbe[]): [Tone, string] {
  if (probes.some((probe) => probe.Result === "accepted"))
    return ["bad", "Not protected: a direct connection was accepted."];
  if (probes.length && probes.every((probe) => probe.Result === "refused"))
    return ["good", "Verified: each test connection from another host was refused."];
  return [
    "warn",
    probes.length ? "Not verified: some ports could not be tested." : "Not verified: no port was tested.",
  ];
}

const PROBE_TONES: Record<PortProbe["Result"], Tone> = { refused: "good", accepted: "bad", unknown: "warn" };

function Probes({ probes }: { probes: PortProbe[] }) {
  const [tone, text] = verdictOf(probes);
  const isRefused = (probe: PortProbe) => Number(probe.Result === "refused");
  const [shown, more] = usePaging(probes.toSorted((a, b) => isRefused(a) - isRefused(b)));
  return (
    <>
      <Notice tone={tone}>{text}</Notice>
      <ul class="list">
        {shown.map((probe) => (
          <li key={`${probe.Node} ${probe.Address}`}>
            <div class="toolbar">
              <Status state={probe.Result} tone={PROBE_TONES[probe.Result]} />
              <code>{probe.Address}</code>
              <span>
                on <NodeLink name={probe.Node} />
                {probe.From && `, from ${probe.From}`}
              </span>
            </div>
            {probe.Why && <p class="sentence muted">{probe.Why}</p>}
          </li>
        ))}
        {more && <li>{more}</li>}
      </ul>
    </>
  );
}

/** Tries the connections once, when it is first rendered. */
export function Verification({ service }: { service: string }) {
  const [result, setResult] = useState<Result<PortProbe[]>>({});
  useEffect(() => {
    verifyPorts(service).then(
      (data) => setResult({ data }),
      (error: unknown) => setResult({ error: asApiError(error) }),
    );
  }, [service]);
  return (
    <Card title="Verification" note="Direct connections to the service's ports">
      {result.error ? (
        <Notice tone="warn">Not verified: {result.error.message}</Notice>
      ) : (
        <Loaded result={result}>{(probes) => <Probes probes={probes} />}</Loaded>
      )}
    </Card>
  );
}
