// Explains a call: the policy's verdict, how recent calls fared, and a probe of each instance.
import { useEffect, useState } from "preact/hooks";
import { asApiError, json, site, token, url } from "../api/client";
import { tables } from "../api/live";
import { harmsPair, useProblems } from "../api/problems";
import { useQuery, type Result } from "../api/query";
import { POLICY, RECENT_SECONDS, nodeUrl, useCurrentTraffic, useNodeOf, usePermitted } from "../api/reads";
import type { Diagnosis, Finding, ProblemList, Traffic } from "../api/types";
import { WriteButton } from "../components/controls";
import { dialog } from "../components/dialog";
import { Icon } from "../components/icon";
import { Loaded, Notice } from "../components/layout";
import { Ago, toneOf, type Tone } from "../components/text";
import { callsOf, currentErrorsOf, errorsOf, isPerson, percent } from "../format";
import { href } from "../router";
import { useStore } from "../store";
import { Findings } from "./findings";
import { GrantDialog } from "./grant";
import { IntentionDialog } from "./intentions";
import { HIGH_ERROR_RATE, errorTone } from "./rates";

interface Call {
  source: string;
  destination: string;
  method?: string;
  path?: string;
  header?: string;
}

const REASONS_SHOWN = 4;
let requested = "";

/** Makes the next explanation of this pair run the probe. This is not in the URL: no link may start one. */
export function requestProbe(source: string, destination: string) {
  const pair = (requested = JSON.stringify([source, destination]));
  setTimeout(() => {
    if (requested === pair) requested = "";
  }, 10_000);
}

/** A result is dropped when the call, the token or the policy changes. */
function useProbe(call: Call, node?: string) {
  const path = node && nodeUrl("mesh/probe", node, { ...call });
  const { Intentions, Grants, Config } = useStore(tables);
  const subject = [path, useStore(token), Intentions, Grants, Config].join();
  const [state, setState] = useState<Result<Diagnosis> & { subject?: string; busy?: boolean }>({});
  function run() {
    if (!path) return;
    const finish = (result: Result<Diagnosis>) =>
      setState((old) => (old.subject === subject ? { ...result, subject, time: Date.now() } : old));
    setState({ subject, busy: true });
    json<Diagnosis>(path, { method: "POST" }).then(
      (data) => finish({ data }),
      (error: unknown) => finish({ error: asApiError(error) }),
    );
  }
  useEffect(() => {
    if (!path || requested !== JSON.stringify([call.source, call.destination])) return;
    requested = "";
    run();
  });
  const current: typeof state = state.subject === subject ? state : {};
  return { ...current, run };
}

/** The leader of an older release cannot group by reason, but it still reports the error share. */
function useRecentCalls({ source, destination }: Call): Result<Traffic> {
  const params = { since: "5m", source, destination };
  const grouped = useCurrentTraffic({ ...params, by: "reason" });
  const isUnsupported = grouped.error?.status === 501;
  const plain = useQuery<Traffic>(isUnsupported && url("mesh/traffic/history", params), { every: 5 });
  return isUnsupported ? plain : grouped;
}

function judge(
  call: Call,
  findings: Finding[],
  { data, error }: Result<Traffic>,
  problems: Result<ProblemList>,
): [Tone, string] {
  const errors = findings.filter((finding) => finding.Level === "error");
  if (errors.some((finding) => finding.Check === "policy")) return ["bad", "This call is denied"];
  if (errors.length) return ["bad", "This call has a problem"];
  const share = (data && currentErrorsOf(data.Total)) ?? 0;
  if (share >= HIGH_ERROR_RATE) return [errorTone(share), "Allowed, but recent calls failed"];
  const problem = problems.data?.Problems.find(
    harmsPair({ Source: call.source, Destination: call.destination }),
  );
  if (problem) return [toneOf(problem.Severity), `Allowed, but ${problem.Title}`];
  if (findings.some((finding) => finding.Level === "warning")) return ["warn", "Review the warnings below"];
  const isUnknown = !problems.data || problems.data.Stale || !!problems.error;
  if (isUnknown || !data || error || !callsOf(data.Total)) return ["neutral", "The policy allows this call"];
  if ((errorsOf(data.Total) ?? 0) >= HIGH_ERROR_RATE) return ["neutral", "Allowed, but earlier calls failed"];
  return ["good", "This call is allowed"];
}

function RecentCalls({ result: { data, error }, call }: { result: Result<Traffic>; call: Call }) {
  if (error) return <p>Recent calls are unknown. {error.message}</p>;
  if (!data) return <p>Checking recent calls…</p>;
  const share = errorsOf(data.Total);
  if (share === undefined)
    return <p>No calls {data.Filtered && "that you can read "}were recorded in the last 5 minutes.</p>;
  if (!share) return <p>No calls failed in the last 5 minutes.</p>;
  const latest = data.Total.recent && errorsOf(data.Total.recent);
  const reasons = data.Groups?.filter((group) => group.Errors > 0).slice(0, REASONS_SHOWN) ?? [];
  return (
    <>
      <p>
        {percent(share)} of calls failed in the last 5 minutes
        {latest !== undefined &&
          `, and ${latest ? percent(latest) : "none"} in the last ${RECENT_SECONDS} seconds`}
        . <a href={href("traffic", { source: call.source, destination: call.destination })}>Breakdown</a>
      </p>
      {reasons.map(({ Name, Calls, Errors }) => (
        <p key={Name}>
          <code>{Name}</code>{" "}
          <span class="muted">{percent(Math.min(1, (Calls * Errors) / callsOf(data.Total)))} of calls</span>
        </p>
      ))}
    </>
  );
}

/** Evaluates the call on `node`, or else on a node that runs the source. */
export function Explanation({ call, node: chosen }: { call: Call; node?: string }) {
  const sourceNode = useNodeOf(call.source);
  const node = chosen ?? sourceNode;
  const result = usePermitted<Diagnosis>(
    `agent:read:${node ?? site.Node}`,
    !!node && nodeUrl("mesh/explain", node, { ...call }),
    { watch: POLICY, every: 5, local: node === site.Node },
  );
  const recent = useRecentCalls(call);
  const probe = useProbe(call, node);
  const problems = useProblems();
  return (
    <Loaded result={result}>
      {({ Node, Findings: explained }) => {
        // A probe repeats the explanation and adds its connection attempts.
        const probed = probe.data?.Findings ?? [];
        const all = [...explained, ...probed];
        const [tone, headline] = judge(call, all, recent, problems);
        const errors = all.filter((finding) => finding.Level === "error");
        return (
          <>
            <div class={`verdict ${tone}`}>
              <Icon name={tone} />
              <div>
                <strong>{headline}</strong>
                {errors[0] && <p class="sentence">{errors[0].What}</p>}
                <RecentCalls result={recent} call={call} />
                <p class="muted" role="status">
                  {probe.data ? `Probed from ${probe.data.Node}` : `Evaluated on ${Node}`}
                </p>
              </div>
              {errors.some((finding) => finding.Check === "policy") ? (
                <WriteButton
                  kind="primary"
                  needs={`intention:write:${call.destination}`}
                  onClick={() =>
                    dialog.set(
                      isPerson(call.source) ? (
                        <GrantDialog {...call} />
                      ) : (
                        <IntentionDialog {...call} action="allow" />
                      ),
                    )
                  }
                >
                  Allow…
                </WriteButton>
              ) : isPerson(call.source) ? null : (
                <WriteButton
                  kind={tone === "good" ? undefined : "primary"}
                  needs={`tap:read:${node ?? Node}`}
                  disabled={probe.busy}
                  onClick={probe.run}
                >
                  {probe.busy ? "Probing…" : probe.data ? "Probe again" : "Run probe"}
                </WriteButton>
              )}
            </div>
            <Notice>{probe.error && `The probe could not run: ${probe.error.message}`}</Notice>
            {probe.data && (
              <Notice tone="neutral">
                These steps are from the probe that ran <Ago time={probe.time ?? 0} />.
              </Notice>
            )}
            <Notice tone="neutral">
              {!probe.data &&
                !errors.length &&
                !isPerson(call.source) &&
                (tone === "bad" || tone === "warn") &&
                "These steps check only the configuration and the catalog. A probe also tries to connect."}
            </Notice>
            <Findings findings={probe.data ? probed : explained} />
          </>
        );
      }}
    </Loaded>
  );
}
