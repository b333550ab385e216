// A form for a service-router.
import { useState } from "preact/hooks";
import type { HttpMatch, Route, Router } from "../api/types";
import { Field, Segments } from "../components/controls";
import { Card } from "../components/layout";
import { matchText } from "../format";
import { EntryFormDialog, TargetFields, toList, toNumber } from "./route-dialog";

const PATH_KINDS = { PathPrefix: "Prefix", PathExact: "Exact", PathRegex: "Regex" };
type PathKind = keyof typeof PATH_KINDS;

/** A stored route, and the text of the fields that are parsed or moved before they are saved. */
interface Draft {
  route: Route;
  pathKind: PathKind;
  path: string;
  methods: string;
  retries: string;
}

function draftOf(route: Route): Draft {
  const http = route.Match?.HTTP ?? {};
  const pathKind = http.PathExact ? "PathExact" : http.PathRegex ? "PathRegex" : "PathPrefix";
  return {
    route,
    pathKind,
    path: http[pathKind] ?? "",
    methods: http.Methods?.join(", ") ?? "",
    retries: String(route.Destination?.NumRetries ?? ""),
  };
}

function httpMatchOf({ route, pathKind, path, methods }: Draft): HttpMatch {
  return {
    ...route.Match?.HTTP,
    PathPrefix: undefined,
    PathExact: undefined,
    PathRegex: undefined,
    [pathKind]: path || undefined,
    Methods: toList(methods).length ? toList(methods.toUpperCase()) : undefined,
  };
}

/** An empty object is stored like any other value, so the form must not add one. */
const unlessEmpty = <T extends object>(value: T, stored?: object) =>
  stored || Object.values(value).some((each) => each != null) ? value : undefined;

function routeOf(draft: Draft) {
  const { Match, Destination } = draft.route;
  return {
    ...draft.route,
    Match: unlessEmpty({ ...Match, HTTP: unlessEmpty(httpMatchOf(draft), Match?.HTTP) }, Match),
    Destination: unlessEmpty({ ...Destination, NumRetries: toNumber(draft.retries) }, Destination),
  };
}

function RouteFields(props: {
  label: string;
  service: string;
  draft: Draft;
  onChange: (change: Partial<Draft>) => void;
}) {
  const { label, service, draft, onChange } = props;
  const destination = draft.route.Destination ?? {};
  const editDestination = (change: Route["Destination"]) =>
    onChange({ route: { ...draft.route, Destination: { ...destination, ...change } } });
  return (
    <div class="stack padded">
      <div class="fields">
        <Segments
          label={`Path match ${label}`}
          options={PATH_KINDS}
          value={draft.pathKind}
          onChange={(kind) => onChange({ pathKind: kind as PathKind })}
        />
        <Field
          label={`Path ${label}`}
          placeholder="Any"
          value={draft.path}
          onChange={(path) => onChange({ path })}
        />
        <Field
          label={`Methods ${label}`}
          placeholder="Any"
          value={draft.methods}
          onChange={(methods) => onChange({ methods })}
        />
      </div>
      <div class="fields">
        <TargetFields label={label} service={service} target={destination} onChange={editDestination} />
      </div>
      <div class="fields">
        <Field
          label={`Prefix rewrite ${label}`}
          placeholder="None"
          value={destination.PrefixRewrite ?? ""}
          onChange={(value) => editDestination({ PrefixRewrite: value || undefined })}
        />
        <Field
          label={`Timeout ${label}`}
          placeholder="Default"
          value={destination.RequestTimeout ?? ""}
          onChange={(value) => editDestination({ RequestTimeout: value || undefined })}
        />
        <Field
          label={`Retries ${label}`}
          placeholder="Default"
          value={draft.retries}
          onChange={(retries) => onChange({ retries })}
        />
      </div>
    </div>
  );
}

export function RoutesDialog({ service, stored }: { service: string; stored?: Router }) {
  const loaded: Router = stored ?? { Kind: "service-router", Name: service, ModifyIndex: 0 };
  const [drafts, setDrafts] = useState(() => (stored ? (stored.Routes ?? []) : [{}]).map(draftOf));
  const moveUp = (index: number, draft: Draft) =>
    setDrafts(drafts.toSpliced(index, 1).toSpliced(index - 1, 0, draft));
  return (
    <EntryFormDialog title={`Routes of ${service}`} loaded={loaded} fields={{ Routes: drafts.map(routeOf) }}>
      {drafts.map((draft, i) => (
        <Card
          key={i}
          title={`Route ${i + 1}`}
          note={matchText(httpMatchOf(draft))}
          actions={
            <>
              {i > 0 && (
                <button type="button" class="button small" onClick={() => moveUp(i, draft)}>
                  Move up
                </button>
              )}
              <button type="button" class="button small" onClick={() => setDrafts(drafts.toSpliced(i, 1))}>
                Remove
              </button>
            </>
          }
        >
          <RouteFields
            label={`${i + 1}`}
            service={service}
            draft={draft}
            onChange={(change) => setDrafts(drafts.with(i, { ...draft, ...change }))}
          />
        </Card>
      ))}
      <div class="inline">
        <button type="button" class="button" onClick={() => setDrafts([...drafts, draftOf({})])}>
          Add route
        </button>
        <span class="muted">The first match applies. Other requests go to {service}.</span>
      </div>
    </EntryFormDialog>
  );
}
