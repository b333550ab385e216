import { useRef, useState } from "preact/hooks";
import { useIntentions } from "../api/reads";
import type { Grant, Intention } from "../api/types";
import { Field, Segments, WriteButton } from "../components/controls";
import { Dialog, dialog } from "../components/dialog";
import { useDraftGuard } from "../components/draft";
import { Empty, Loaded, Notice } from "../components/layout";
import { Table, type Column } from "../components/table";
import { Ago, ServiceLink, Status } from "../components/text";
import { isPerson, matchText, sameName, search } from "../format";
import { href, useParams } from "../router";
import { PersonWarnings } from "./person-warnings";
import { RuleProtection, protectionText } from "./protection-state";
import { Review, ReviewButtons, ReviewDialog, useReview } from "./review";
import { UnknownName } from "./unknown-name";

const HTTP_RULES = "HTTP rules";
const ACTION_HELP: Partial<Record<string, string>> = {
  allow: "Allows all calls from the source.",
  deny: "Denies all calls and closes open connections.",
  audit: "Allows calls, but logs them as calls that would be denied.",
  [HTTP_RULES]: "Keeps the existing rules for methods and paths.",
};

export const actionOf = (rule: Intention) =>
  rule.Permissions?.length ? HTTP_RULES : rule.Audit ? "audit" : (rule.Action ?? "");
export const ruleText = (rule: Intention | Grant) => `${rule.SourceName} → ${rule.DestinationName}`;

export function IntentionDialog(props: {
  source?: string;
  destination?: string;
  action?: string;
  method?: string;
  path?: string;
}) {
  const [source, setSource] = useState(props.source ?? "");
  const [destination, setDestination] = useState(props.destination ?? "");
  const [chosenAction, setAction] = useState(props.action);
  const [typedDescription, setDescription] = useState<string>();
  const [typedScope, setScope] = useState<{ method?: string; path?: string }>();
  // The draft is based on the intentions as they were when the dialog opened.
  const { data, error } = useIntentions();
  const snapshot = useRef(data);
  snapshot.current ??= data;
  const stored = snapshot.current?.find(
    (rule) => sameName(rule.SourceName, source) && sameName(rule.DestinationName, destination),
  );
  const action = chosenAction ?? (stored ? actionOf(stored) : "allow");
  const description = typedDescription ?? stored?.Description ?? "";
  const hasHttpRules = !!stored?.Permissions?.length;
  // Allowing a denied request adds to the existing HTTP rules instead of allowing everything.
  const { method = "", path = "" } = typedScope ?? (hasHttpRules ? props : {});
  const canScope = action === "allow" || action === "deny";
  const added =
    canScope && (method || path)
      ? [{ Action: action, HTTP: { Methods: method ? [method.toUpperCase()] : [], PathPrefix: path } }]
      : [];
  const usesHttpRules = action === HTTP_RULES || added.length > 0;
  const rule = {
    SourceName: source,
    DestinationName: destination,
    Description: description,
    Meta: stored?.Meta,
    JWT: action === "deny" && !usesHttpRules ? undefined : stored?.JWT,
    ...(usesHttpRules ? { Permissions: [...added, ...(stored?.Permissions ?? [])] } : { Action: action }),
  };
  const review = useReview(!!(data && source && destination) && { Intentions: [rule] }, {
    Kind: "intention",
    Name: `${source} -> ${destination}`,
    ModifyIndex: stored?.ModifyIndex ?? 0,
  });

  useDraftGuard(
    source !== (props.source ?? "") ||
      destination !== (props.destination ?? "") ||
      action !== (props.action ?? (stored ? actionOf(stored) : "allow")) ||
      description !== (stored?.Description ?? "") ||
      !!typedScope,
  );

  return (
    <Dialog title={stored ? "Edit intention" : "New intention"}>
      <div class="fields">
        <Field
          label="Source"
          suggest="services"
          placeholder="Service, node/NAME, person/NAME, group/NAME, peer/PEER/SERVICE or *"
          readOnly={!!props.source}
          value={source}
          onChange={setSource}
        />
        <Field
          label="Destination"
          suggest="services"
          placeholder="Service or *"
          readOnly={!!props.source}
          value={destination}
          onChange={setDestination}
        />
      </div>
      <UnknownName name={source} onChange={props.source ? undefined : setSource} />
      <UnknownName name={destination} onChange={props.source ? undefined : setDestination} />
      {action !== "deny" && <PersonWarnings source={source} destination={destination} />}
      <div class="inline">
        <Segments
          label="Action"
          value={action}
          onChange={setAction}
          options={{
            allow: "Allow",
            deny: "Deny",
            audit: "Audit",
            ...(hasHttpRules && { [HTTP_RULES]: HTTP_RULES }),
          }}
        />
        <span class="muted">
          {added.length
            ? `Requests that match no rule ${isPerson(source) ? "are denied" : "get the default action"}.`
            : ACTION_HELP[action]}
        </span>
      </div>
      {canScope && (
        <div class="fields">
          <Field
            label="Method"
            placeholder="Any"
            value={method}
            onChange={(value) => setScope({ method: value, path })}
          />
          <Field
            label="Path prefix"
            placeholder="Any"
            value={path}
            onChange={(value) => setScope({ method, path: value })}
          />
        </div>
      )}
      <Notice tone="warn">
        {hasHttpRules && !usesHttpRules && "This replaces the intention's HTTP rules."}
      </Notice>
      <RuleProtection rule={stored} />
      <Field label="Description" placeholder="Optional" value={description} onChange={setDescription} />
      {stored && (
        <a href={href("config", { kind: "service-intentions", name: stored.DestinationName })}>
          Edit method, path and JWT rules as YAML
        </a>
      )}
      <Notice>{error?.message}</Notice>
      <Review review={review} />
      <ReviewButtons review={review} />
    </Dialog>
  );
}

export const endpointColumns: Column<Intention | Grant>[] = [
  {
    title: "Source",
    value: (rule) => rule.SourceName,
    cell: (rule) => <ServiceLink name={rule.SourceName} />,
  },
  {
    title: "Destination",
    inTitle: true,
    value: (rule) => rule.DestinationName,
    cell: (rule) => <ServiceLink name={rule.DestinationName} />,
  },
];

function RuleButtons({ rule }: { rule: Intention }) {
  const { SourceName, DestinationName } = rule;
  const needs = `intention:write:${DestinationName}`;
  return (
    <>
      <WriteButton
        kind="small"
        needs={needs}
        onClick={() => dialog.set(<IntentionDialog source={SourceName} destination={DestinationName} />)}
      >
        Edit
      </WriteButton>{" "}
      <WriteButton
        kind="small"
        needs={needs}
        onClick={() =>
          dialog.set(
            <ReviewDialog
              title="Delete intention"
              submit="Delete"
              draft={{ DeleteIntentions: [{ SourceName, DestinationName }] }}
            />,
          )
        }
      >
        Delete…
      </WriteButton>
    </>
  );
}

const byDestination = (a: Intention, b: Intention) =>
  a.DestinationName.localeCompare(b.DestinationName) || a.SourceName.localeCompare(b.SourceName);

const detailsOf = (rule: Intention) =>
  [
    ...(rule.Permissions ?? []).map((each) => `${each.Action} ${matchText(each.HTTP)}`),
    rule.JWT ? "requires a JWT" : "",
    rule.Protection && protectionText(rule.Protection),
    rule.Description,
  ]
    .filter(Boolean)
    .join("; ");

export function IntentionTable({ service }: { service?: string }) {
  const { q, action } = useParams();
  const wanted = (rule: Intention) =>
    (!action || actionOf(rule) === action) &&
    (!service ||
      [rule.SourceName, rule.DestinationName].some((name) => sameName(name, service) || name === "*"));
  return (
    <Loaded result={useIntentions()}>
      {(rules) => (
        <Table
          label="Intentions"
          rows={search(
            rules.filter(wanted).sort(byDestination),
            q,
            (rule) => `${ruleText(rule)} ${detailsOf(rule)}`,
          )}
          rowKey={ruleText}
          empty={
            !q &&
            !action && (
              <Empty icon="intentions" title="No intentions that you can read">
                The default action applies to calls that no intention matches.
              </Empty>
            )
          }
          columns={[
            {
              title: "Action",
              width: 130,
              value: actionOf,
              cell: (rule) => <Status state={actionOf(rule)} />,
            },
            ...endpointColumns,
            { title: "Details", value: detailsOf },
            {
              title: "Updated",
              width: 110,
              right: true,
              value: (rule) => rule.UpdatedAt,
              cell: (rule) => <Ago time={rule.UpdatedAt} />,
            },
            { title: "Manage", width: 150, right: true, cell: (rule) => <RuleButtons rule={rule} /> },
          ]}
        />
      )}
    </Loaded>
  );
}
