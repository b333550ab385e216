// One step of `meshctl protect`: show the plan, send its changes, and wait until the hosts apply them.
import { useEffect, useState } from "preact/hooks";
import { asApiError, json, sendPlanned } from "../api/client";
import { planUrl, type ServicePlan, type Step } from "../api/protect";
import { useAction, type Result } from "../api/query";
import type { ProtectionStage } from "../api/types";
import { Checkbox, Field, WriteButton } from "../components/controls";
import { Dialog, DialogButtons } from "../components/dialog";
import { Card, Loaded, Notice } from "../components/layout";
import { nameList, span } from "../format";
import { Callers, Verification } from "./protect-evidence";
import { ListNotice } from "./record";

const TYPING_PAUSE_MS = 300;
const POLL_MS = 1500;

const STEPS: Record<Step, { title: string; goal: ProtectionStage; done: string }> = {
  observe: {
    title: "Observe",
    goal: "observed",
    done: "The observation has begun. Enforce once every caller has run, including scheduled jobs.",
  },
  enforce: { title: "Protect", goal: "protected", done: "The intentions are enforced." },
  undo: { title: "Undo the protection of", goal: "open", done: "The protection is undone." },
};

const summaries = (plan: ServicePlan) => plan.Changes.map((change) => change.Summary).join("\n");

/** Whether the changes of `sent` have yet to reach this agent or the service's hosts. */
const isRollingOut = (plan: ServicePlan, sent?: ServicePlan) =>
  !!sent &&
  (plan.Stage !== sent.Next || plan.Pending.length > 0 || plan.Request?.Path === sent.Request?.Path);

/** Refreshes the plan while it is blocked or rolling out. One that can be applied stays still to be read. */
function usePlan(path: string, sent: ServicePlan | undefined, attempt: number) {
  const subject = `${attempt} ${path}`;
  const [result, setResult] = useState<Result<ServicePlan> & { subject?: string; after?: ServicePlan }>({});
  useEffect(() => {
    let active = true;
    let timer = setTimeout(() => void read(), TYPING_PAUSE_MS);
    async function read() {
      const next: Result<ServicePlan> = await json<ServicePlan>(path).then(
        (data) => ({ data }),
        (error: unknown) => ({ error: asApiError(error) }),
      );
      if (!active) return;
      setResult({ ...next, subject, after: sent });
      const { data, error } = next;
      const isFinal = data
        ? !isRollingOut(data, sent) && (data.Changes.length > 0 || (!!sent && !data.Blockers.length))
        : error?.status === 400 || error?.status === 403;
      if (!isFinal) timer = setTimeout(() => void read(), POLL_MS);
    }
    return () => {
      active = false;
      clearTimeout(timer);
    };
  }, [path, sent, subject]);
  return { result, isCurrent: result.subject === subject };
}

interface Options {
  isPublic: boolean;
  except: string;
  since: string;
  force: boolean;
}

function paramsOf(step: Step, { isPublic, except, since, force }: Options) {
  if (step !== "enforce") return { step, force };
  const networks = isPublic ? [] : except.split(/[\s,]+/).filter(Boolean);
  return { step, public: isPublic || "false", except: networks, since: since.trim(), force };
}

function EnforceOptions({ options, onChange }: { options: Options; onChange: (options: Options) => void }) {
  return (
    <>
      <div class="fields">
        <Field
          label="Networks that may still connect directly"
          placeholder={options.isPublic ? "All" : "None, or 10.0.9.0/24, 10.0.0.7"}
          readOnly={options.isPublic}
          value={options.isPublic ? "" : options.except}
          onChange={(except) => onChange({ ...options, except })}
        />
        <Field
          label="Ignore callers idle for"
          placeholder="Ignore none, or 24h"
          value={options.since}
          onChange={(since) => onChange({ ...options, since })}
        />
      </div>
      <Checkbox
        label="Public service: leave its ports open"
        checked={options.isPublic}
        onChange={(isPublic) => onChange({ ...options, isPublic })}
      />
    </>
  );
}

const Changes = ({ plan }: { plan: ServicePlan }) => (
  <Card title="Planned changes" note="Nothing is written until you apply them">
    <Notice>{plan.Denied}</Notice>
    <ol class="list">
      {plan.Changes.map((change, i) => (
        <li key={i}>{change.Summary.replaceAll("->", "→")}</li>
      ))}
    </ol>
  </Card>
);

export function ProtectDialog({ step, initial }: { step: Step; initial: ServicePlan }) {
  const { Service: service } = initial;
  const { title, goal, done } = STEPS[step];
  const [options, setOptions] = useState<Options>({
    isPublic: !!initial.Public,
    except: initial.Except?.join(", ") ?? "",
    since: "",
    force: false,
  });
  const [sent, setSent] = useState<ServicePlan>();
  const [attempt, setAttempt] = useState(0);
  const path = planUrl(service, paramsOf(step, options));
  const { result, isCurrent } = usePlan(path, sent, attempt);
  const { busy, error, run } = useAction();

  async function apply(shown: ServicePlan) {
    try {
      // A caller may have appeared since the plan was shown.
      const plan = await json<ServicePlan>(path);
      if (summaries(plan) !== summaries(shown))
        throw new Error("The plan has changed, so nothing was written. Review it again.");
      if (plan.Request && !(await sendPlanned(plan.Request)))
        throw new Error("Someone else changed an intention, so nothing was written. Review the plan again.");
      setSent(plan);
    } finally {
      setAttempt(attempt + 1);
    }
  }

  const plan = result.data;
  const isWaiting = !!sent && (result.after !== sent || (!!plan && isRollingOut(plan, sent)));
  const hasChanges = !!plan?.Changes.length && !isWaiting;
  const isSettled = isCurrent && plan?.Stage === goal && !plan.Changes.length && !plan.Pending.length;
  const isDone = isSettled && !isWaiting && !plan.Blockers.length && sent?.Next === goal;
  const progress = isWaiting
    ? "The changes are stored. Waiting for the hosts to apply them."
    : sent
      ? !isDone && `The changes are in effect, and ${service} is ${sent.Next}. A further step remains.`
      : isSettled && !plan.Blockers.length && "There is nothing to change.";
  return (
    <Dialog title={`${title} ${service}`}>
      {step === "enforce" && !sent && <EnforceOptions options={options} onChange={setOptions} />}
      <div class="stack" aria-live="polite">
        <Notice>{error}</Notice>
        <Loaded result={result}>
          {(data) => (
            <>
              <Notice tone="neutral">{progress}</Notice>
              <ListNotice title="Not applied yet" items={data.Pending} />
              <Notice tone="good">{isDone && done}</Notice>
              <Notice tone="neutral">
                {isDone &&
                  step === "enforce" &&
                  (data.Public
                    ? "The ports stay open."
                    : !!data.Except?.length && `${nameList(data.Except)} may still connect directly.`)}
              </Notice>
              {!isWaiting && !isDone && (
                <>
                  <ListNotice tone="bad" title="This step cannot be applied yet" items={data.Blockers} />
                  {data.Notes.map((note) => (
                    <Notice key={note} tone="neutral">
                      <p class="sentence">{note}</p>
                    </Notice>
                  ))}
                  {step === "enforce" && <Callers plan={data} />}
                  <Notice tone="warn">
                    {hasChanges &&
                      step === "enforce" &&
                      data.Stage === "observed" &&
                      data.Since &&
                      `The observation has lasted ${span((Date.now() - Date.parse(data.Since)) / 1000)}. A caller that is not listed, such as a job that has not run yet, will be cut off.`}
                  </Notice>
                  {hasChanges && <Changes plan={data} />}
                </>
              )}
              {isDone && step === "enforce" && !data.Public && <Verification service={service} />}
            </>
          )}
        </Loaded>
      </div>
      {!isWaiting && !isDone && (options.force || !!plan?.Blockers.length) && (
        <Checkbox
          label="Continue anyway, even if callers are cut off"
          checked={options.force}
          onChange={(force) => setOptions({ ...options, force })}
        />
      )}
      <DialogButtons cancel={isDone ? "Done" : sent ? "Close" : "Cancel"}>
        {!isDone && (
          <WriteButton
            kind={options.force || step === "undo" ? "danger" : "primary"}
            needs={`intention:write:${service}`}
            disabled={busy || !isCurrent || !hasChanges || !!plan.Denied}
            onClick={() => plan && run(() => apply(plan))}
          >
            {sent ? "Continue" : "Apply"}
          </WriteButton>
        )}
      </DialogButtons>
    </Dialog>
  );
}
