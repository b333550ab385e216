// Health checks, and the findings of doctor and explain.
import { site } from "../api/client";
import { POLICY, nodeUrl, useNodeOf, usePermitted } from "../api/reads";
import type { Check, Diagnosis, Finding } from "../api/types";
import { Copy, WriteButton } from "../components/controls";
import { dialog } from "../components/dialog";
import { Icon } from "../components/icon";
import { Loaded } from "../components/layout";
import { NodeLink, ServiceLink, Status, toneOf } from "../components/text";
import { worstFirst } from "../format";
import { IntentionDialog } from "./intentions";

export const Checks = ({ checks }: { checks: Check[] }) => (
  <ul class="list">
    {worstFirst(checks).map((check) => (
      <li key={`${check.Node}/${check.CheckID}`}>
        <div class="inline">
          <Status state={check.Status} />
          <span>
            {check.ServiceName && (
              <>
                <ServiceLink name={check.ServiceName} />
                <span class="muted">
                  {check.ServiceID !== check.ServiceName && ` (${check.ServiceID})`} on{" "}
                </span>
              </>
            )}
            <NodeLink name={check.Node} />
          </span>
          <span class="note right">{check.Name}</span>
        </div>
        <pre class="output">{check.Output || "(no output reported)"}</pre>
      </li>
    ))}
  </ul>
);

export const Findings = ({ findings }: { findings: Finding[] }) => (
  <ol class="steps">
    {findings.map((finding, i) => (
      <li key={i}>
        <span role="img" aria-label={finding.Level}>
          <Icon name={toneOf(finding.Level)} />
        </span>
        <strong>{finding.Check}</strong>
        <code>{finding.Where}</code>
        <div>
          <p>{finding.What}</p>
          {finding.Fix && (
            <p class="fix">
              <strong>Fix</strong>{" "}
              {finding.Fix.startsWith("meshctl ") ? <Copy text={finding.Fix} /> : finding.Fix}
            </p>
          )}
        </div>
      </li>
    ))}
  </ol>
);

interface Call {
  source: string;
  destination: string;
  method?: string;
  path?: string;
  header?: string;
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
  return (
    <Loaded result={result}>
      {({ Node, Findings: findings }) => {
        const errors = findings.filter((finding) => finding.Level === "error");
        const denied = errors.some((finding) => finding.Check === "policy");
        const tone = errors.length
          ? "bad"
          : findings.some((finding) => finding.Level === "warning")
            ? "warn"
            : "good";
        const headline = {
          bad: "This call has a problem",
          warn: "Review the warnings below",
          good: "This call is allowed",
        }[tone];
        return (
          <>
            <div class={`verdict ${tone}`}>
              <Icon name={tone} />
              <div>
                <strong>{denied ? "This call is denied" : headline}</strong>
                {errors[0] && <p class="sentence">{errors[0].What}</p>}
                <p class="muted">Evaluated on {Node}</p>
              </div>
              {denied && (
                <WriteButton
                  kind="primary"
                  needs={`intention:write:${call.destination}`}
                  onClick={() => dialog.set(<IntentionDialog {...call} action="allow" />)}
                >
                  Allow…
                </WriteButton>
              )}
            </div>
            <Findings findings={findings} />
          </>
        );
      }}
    </Loaded>
  );
}
