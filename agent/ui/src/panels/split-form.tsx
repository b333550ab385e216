// A form for a service-splitter, with an optional canary.
import { useState } from "preact/hooks";
import type { Splitter, Target } from "../api/types";
import { Field, Segments } from "../components/controls";
import { Notice } from "../components/layout";
import { sameName } from "../format";
import { EntryFormDialog, TargetFields, toList, toNumber } from "./route-dialog";

const CANARY_FIELDS = [
  ["Steps", "Steps (%)", "5, 25, 50, 100"],
  ["Interval", "Step duration", "1m"],
  ["MinRequests", "Requests per step", "100"],
  ["MaxErrorIncrease", "Max. error increase (points)", "1"],
  ["MaxLatencyRatio", "Max. latency ratio", "1.5"],
  ["Version", "Version", "Change it to restart"],
] as const;

type Split = Target & { Weight: number | string };
type CanaryTexts = Partial<Record<(typeof CANARY_FIELDS)[number][0], string>>;

const sameTarget = (service: string, a: Target, b: Target) =>
  sameName(a.Service ?? service, b.Service ?? service) && a.ServiceSubset === b.ServiceSubset;

/** Leaves untouched fields as they are stored, because any change restarts the rollout. */
function canaryOf({ Name, Canary: stored }: Splitter, split: Split, texts: CanaryTexts) {
  const { Service, ServiceSubset } = stored && sameTarget(Name, stored, split) ? stored : split;
  const canary: Record<string, unknown> = { ...stored, Service, ServiceSubset };
  for (const [name, text] of Object.entries(texts)) {
    if (name === "Steps") canary[name] = toList(text).map((step) => toNumber(step));
    else canary[name] = name === "Interval" || name === "Version" ? text || undefined : toNumber(text);
  }
  return canary;
}

export function SplitDialog({ service, stored }: { service: string; stored?: Splitter }) {
  const loaded: Splitter = stored ?? { Kind: "service-splitter", Name: service, ModifyIndex: 0 };
  const [splits, setSplits] = useState<Split[]>(loaded.Splits ?? [{ Weight: 100 }, { Weight: 0 }]);
  // The position of the canary in `splits`, or -1.
  const [position, setPosition] = useState(() =>
    splits.findIndex((split) => loaded.Canary && sameTarget(service, loaded.Canary, split)),
  );
  const [texts, setTexts] = useState<CanaryTexts>({});
  const canary = splits[position];
  const edit = (index: number, change: Partial<Split>) =>
    setSplits(splits.map((split, i) => (i === index ? { ...split, ...change } : split)));
  function remove(index: number) {
    setSplits(splits.filter((_, i) => i !== index));
    if (index <= position) setPosition(index === position ? -1 : position - 1);
  }
  const fields = {
    Splits: splits.map((split) => ({ ...split, Weight: toNumber(split.Weight) })),
    Canary: canary && canaryOf(loaded, canary, texts),
  };

  return (
    <EntryFormDialog title={`Split the traffic to ${service}`} loaded={loaded} fields={fields}>
      {splits.map((split, i) => (
        <div key={i} class="fields">
          <Field
            label={`Weight ${i + 1} (%)`}
            value={String(split.Weight)}
            onChange={(Weight) => edit(i, { Weight })}
          />
          <TargetFields label={`${i + 1}`} service={service} target={split} onChange={(to) => edit(i, to)} />
          <button type="button" class="button" aria-label={`Remove split ${i + 1}`} onClick={() => remove(i)}>
            Remove
          </button>
        </div>
      ))}
      <div class="inline">
        <button type="button" class="button" onClick={() => setSplits([...splits, { Weight: 0 }])}>
          Add split
        </button>
        <Segments
          label="Canary"
          value={`at ${position}`}
          onChange={(value) => setPosition(Number(value.slice("at ".length)))}
          options={{
            "at -1": "No canary",
            ...Object.fromEntries(
              splits.map((split, i) => [
                `at ${i}`,
                `Canary: ${split.ServiceSubset ?? split.Service ?? `split ${i + 1}`}`,
              ]),
            ),
          }}
        />
      </div>
      {canary && (
        <div class="fields">
          {CANARY_FIELDS.map(([name, label, placeholder]) => (
            <Field
              key={name}
              label={label}
              placeholder={placeholder}
              value={texts[name] ?? [loaded.Canary?.[name] ?? []].flat().join(", ")}
              onChange={(text) => setTexts({ ...texts, [name]: text })}
            />
          ))}
        </div>
      )}
      <Notice tone="warn">
        {loaded.CanaryStatus &&
          (canary
            ? "Changing the splits or the canary restarts the rollout."
            : `The weights above replace the canary's current ${loaded.CanaryStatus.Weight}%.`)}
      </Notice>
    </EntryFormDialog>
  );
}
