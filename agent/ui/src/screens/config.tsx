import { json, url } from "../api/client";
import { POLICY, useEntries, useReplica } from "../api/reads";
import type { Entry } from "../api/types";
import { Filter, WriteButton } from "../components/controls";
import { FormDialog, dialog } from "../components/dialog";
import { Card, Empty, Loaded, Notice, Page } from "../components/layout";
import { Table } from "../components/table";
import { Diff } from "../components/text";
import { meshctl, search } from "../format";
import { ProtectionLoss } from "../panels/protection-state";
import { YamlDialog } from "../panels/review";
import { HistoryCard } from "../panels/timeline";
import { href, hrefWith, setParams, useParams } from "../router";

const EXAMPLE = `kind: service-defaults\nname: example\nprotocol: http\n`;

/** An openapi entry stores its operations and schemas as one long line of base64. */
const readableText = ({ Kind, Text }: Entry & { Text: string }) =>
  Kind === "openapi" ? Text.replace(/^( {2}data:) \S+$/m, "$1 (compressed)") : Text;

function EntryView({ kind, name }: { kind: string; name: string }) {
  const path = `config/${encodeURIComponent(kind)}/${encodeURIComponent(name)}`;
  const result = useReplica<Entry & { Text: string }>(`mesh/${path}`, POLICY);
  const { data } = result;
  const isIntentions = kind === "service-intentions";
  const needs = `${isIntentions ? "intention" : kind}:write:${name}`;
  async function remove(cas: number) {
    if ((await json(url(path, { cas }), { method: "DELETE" })) === false)
      throw new Error("Someone else changed this entry. Cancel, and review it before you delete it.");
    setParams({ kind: "", name: "" });
  }
  return (
    <div class="stack">
      <Card
        title={name}
        note={kind}
        actions={
          data && (
            <>
              {kind === "openapi" ? (
                <a class="button small" href={href("apis", {}, name)}>
                  View API
                </a>
              ) : (
                <WriteButton
                  kind="small"
                  needs={needs}
                  onClick={() =>
                    dialog.set(
                      <YamlDialog title={`Edit ${kind} ${name}`} initial={data.Text} loaded={data} />,
                    )
                  }
                >
                  Edit
                </WriteButton>
              )}
              <WriteButton
                kind="small"
                needs={needs}
                onClick={() =>
                  dialog.set(
                    <FormDialog
                      title={`Delete ${kind} ${name}`}
                      submit="Delete"
                      danger
                      action={() => remove(data.ModifyIndex)}
                    >
                      {isIntentions && <ProtectionLoss service={name} />}
                      <Diff
                        lines={readableText(data)
                          .trimEnd()
                          .split("\n")
                          .map((line) => `- ${line}`)}
                      />
                    </FormDialog>,
                  )
                }
              >
                Delete…
              </WriteButton>
            </>
          )
        }
      >
        <Notice tone="neutral">
          {data?.Kind === "openapi" && (
            <>
              To change it, run <code>{meshctl("api import", ["FILE"], { name })}</code>.
            </>
          )}
        </Notice>
        <Loaded result={result}>
          {(entry) => (
            <pre class="source">
              {readableText(entry)
                .split(/^([ -]*[\w.-]+:)/m)
                .map((part, i) =>
                  i % 2 ? (
                    <span key={i} class="key">
                      {part}
                    </span>
                  ) : (
                    part
                  ),
                )}
            </pre>
          )}
        </Loaded>
      </Card>
      <HistoryCard
        filter={{ kind: isIntentions ? "intention" : kind, service: kind.startsWith("service-") && name }}
      />
    </div>
  );
}

export function ConfigScreen() {
  const { kind, name, q } = useParams();
  const label = (entry: Entry) => `${entry.Kind} ${entry.Name}`;
  return (
    <Page
      title="Configuration"
      note="Routes, splits, resolvers, defaults, gateways and APIs"
      command={kind && name ? meshctl("config show", [kind, name]) : "meshctl config list"}
      actions={
        <WriteButton
          kind="primary"
          onClick={() => dialog.set(<YamlDialog title="New entry" initial={EXAMPLE} />)}
        >
          New entry
        </WriteButton>
      }
    >
      <div class="toolbar">
        <Filter label="Filter by name or kind" />
      </div>
      <div class={`browser ${kind && name ? "selected" : ""}`}>
        <div class="card">
          <Loaded result={useEntries()}>
            {(entries) => (
              <Table
                label="Entries"
                rows={search(entries, q, label)}
                rowKey={label}
                empty={
                  !q && (
                    <Empty icon="config" title="No entries that you can read">
                      Services without entries use the default routing.
                    </Empty>
                  )
                }
                columns={[
                  {
                    title: "Name",
                    value: (entry) => entry.Name,
                    cell: (entry) => (
                      <a
                        href={hrefWith({ kind: entry.Kind, name: entry.Name })}
                        aria-current={entry.Kind === kind && entry.Name === name}
                      >
                        {entry.Name}
                      </a>
                    ),
                  },
                  { title: "Kind", inTitle: true, value: (entry) => entry.Kind },
                ]}
              />
            )}
          </Loaded>
        </div>
        {kind && name ? (
          <EntryView kind={kind} name={name} />
        ) : (
          <div class="card">
            <Empty icon="file" title="Select an entry to see its YAML and history" />
          </div>
        )}
      </div>
    </Page>
  );
}
