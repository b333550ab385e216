// The Protection tab of a service.
import { planUrl, useProtection, type ServicePlan, type Step } from "../api/protect";
import { POLICY, usePermitted } from "../api/reads";
import { WriteButton } from "../components/controls";
import { Dialog, DialogButtons, dialog } from "../components/dialog";
import { Card, Loaded, Notice } from "../components/layout";
import { Facts } from "../components/text";
import { sameName } from "../format";
import { href } from "../router";
import { ProtectDialog } from "./protect-dialog";
import { Callers, Verification } from "./protect-evidence";
import { ProtectionStatus, protectionState } from "./protection-state";
import { ListNotice } from "./record";

function useServiceProtection(service: string) {
  const { data, error } = useProtection();
  return { row: data?.Services.find((each) => sameName(each.Service, service)), error };
}

const HEADINGS = {
  open: "Not protected",
  observed: "Observed",
  protected: "Protected",
  public: "Public",
  unknown: "Protection unknown",
};

/** For the page's heading. Renders nothing for a service without a port. */
export function ProtectionLink({ service }: { service: string }) {
  const { row, error } = useServiceProtection(service);
  return (row ?? error) ? (
    <>
      {" · "}
      <a href={href("services", { tab: "protection" }, service)} title={row?.Detail ?? error?.message}>
        {HEADINGS[protectionState(row)]}
      </a>
    </>
  ) : null;
}

const NEXT_STEPS = {
  open: "Observe the service first. That records its callers, including direct ones, and cuts off none of them.",
  observed: "Enforcing allows the listed callers, denies all others and closes the ports to other hosts.",
  protected: "",
};

function Buttons({ plan, isProtected }: { plan: ServicePlan; isProtected: boolean }) {
  const { Service, Stage } = plan;
  const button = (step: Step, text: string, kind?: "primary") => (
    <WriteButton
      kind={kind}
      needs={`intention:write:${Service}`}
      onClick={() => dialog.set(<ProtectDialog step={step} initial={plan} />)}
    >
      {text}
    </WriteButton>
  );
  const verify = () =>
    dialog.set(
      <Dialog title={`Verify ${Service}`}>
        <Verification service={Service} />
        <DialogButtons cancel="Done" />
      </Dialog>,
    );
  return (
    <div class="toolbar padded">
      {Stage === "open" && button("observe", "Observe…", isProtected ? undefined : "primary")}
      {Stage === "observed" && button("enforce", "Enforce…", "primary")}
      {Stage === "protected" && button("enforce", "Change…")}
      {Stage === "protected" && !plan.Public && (
        <WriteButton needs={`intention:write:${Service}`} onClick={verify}>
          Verify
        </WriteButton>
      )}
      {Stage !== "open" && button("undo", "Undo…")}
      <span class="muted">
        {isProtected && Stage === "open"
          ? "No step is needed: intentions restrict its callers, and its hosts report no port that others can reach."
          : NEXT_STEPS[Stage]}
      </span>
    </div>
  );
}

export function Protect({ service }: { service: string }) {
  const { row, error } = useServiceProtection(service);
  const result = usePermitted<ServicePlan>(`intention:read:${service}`, planUrl(service), {
    watch: POLICY,
    every: 5,
  });
  return (
    <>
      <Card title="Protect" note="Allow only known callers, and refuse direct connections">
        <Notice tone="warn">{error && `The state is unknown: ${error.message}`}</Notice>
        {row && (
          <Facts
            facts={{
              State: <ProtectionStatus row={row} />,
              Details: row.Detail ? <p class="sentence">{row.Detail}</p> : undefined,
            }}
          />
        )}
        <Loaded result={result}>
          {(plan) => (
            <>
              <ListNotice title="Not applied yet" items={plan.Pending} />
              <Buttons plan={plan} isProtected={row?.State === "protected"} />
            </>
          )}
        </Loaded>
      </Card>
      {result.data && <Callers plan={result.data} />}
    </>
  );
}
