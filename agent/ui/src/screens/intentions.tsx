import { json, url } from "../api/client";
import { POLICY, useFlows, useOperator, useReplica } from "../api/reads";
import type { CallerRecord, Grant, Intention } from "../api/types";
import { Choice, Filter, ParamForm, Tabs, WriteButton } from "../components/controls";
import { FormDialog, dialog } from "../components/dialog";
import { Card, Empty, Loaded, Notice, Page } from "../components/layout";
import { Table } from "../components/table";
import { Ago, Status } from "../components/text";
import { matchText, meshctl } from "../format";
import { FlowTable, verdictOf } from "../panels/flows";
import { GrantDialog } from "../panels/grant";
import { IntentionDialog, IntentionTable, endpointColumns, ruleText } from "../panels/intentions";
import { RecordNotices, hasGaps } from "../panels/record";
import { ReviewDialog, YamlDialog } from "../panels/review";
import { useParams } from "../router";
import { clock, useStore } from "../store";

function Rules() {
  const action = useReplica<{ DefaultAction: string }>("mesh/intentions/default", POLICY).data?.DefaultAction;
  const opposite = action === "deny" ? "allow" : "deny";
  return (
    <>
      <div class="toolbar">
        <Filter label="Filter intentions" />
        <Choice
          param="action"
          label="Action"
          options={{ "": "All", allow: "Allow", deny: "Deny", audit: "Audit" }}
        />
        {action && (
          <>
            <span class="note right">Default action</span>
            <Status state={action} />
            <WriteButton
              kind="small"
              needs="intention:write:*"
              onClick={() =>
                dialog.set(
                  <ReviewDialog
                    title={`Change the default action to ${opposite}`}
                    draft={{ DefaultAction: opposite }}
                  />,
                )
              }
            >
              Change…
            </WriteButton>
          </>
        )}
      </div>
      <div class="card">
        <IntentionTable />
      </div>
    </>
  );
}

function Audits() {
  const { since = "24h" } = useParams();
  const flows = useFlows({ since });
  return (
    <Card
      title="Audited calls"
      note="Recorded calls that only an audit allows under the current policy"
      actions={
        <Choice
          param="since"
          label="Period"
          options={{ "24h": "1 day", "168h": "7 days", "720h": "30 days" }}
        />
      }
    >
      <Loaded result={flows}>
        {(record) => (
          <>
            <FlowTable
              flows={record.Flows.filter((flow) => verdictOf(flow) === "audited")}
              empty={
                !hasGaps(record) && !record.Direct?.length && record.Flows.every((flow) => flow.Current) ? (
                  <Empty icon="intentions" title="No audited calls">
                    Changing the audits to denials would break no call that went through the mesh in this
                    period.
                  </Empty>
                ) : (
                  <Empty icon="warn" title="No audited calls in the available data">
                    Not all callers could be checked, so this does not show that it is safe to enforce.
                  </Empty>
                )
              }
            />
            <RecordNotices record={record} />
          </>
        )}
      </Loaded>
    </Card>
  );
}

function Grants() {
  const now = useStore(clock);
  const state = (grant: Grant) =>
    grant.EndedAt ? "revoked" : Date.parse(grant.Until) > now ? "active" : "expired";
  const revoke = (grant: Grant) =>
    dialog.set(
      <FormDialog
        title="Revoke grant"
        submit="Revoke"
        danger
        action={() =>
          json(url("mesh/grants", { source: grant.SourceName, destination: grant.DestinationName }), {
            method: "DELETE",
          })
        }
      >
        <p>Intentions will apply to {ruleText(grant)} again, including its open connections.</p>
      </FormDialog>,
    );
  return (
    <Card
      title="Temporary grants"
      note="A grant overrides intentions until it expires"
      actions={
        <WriteButton kind="small" onClick={() => dialog.set(<GrantDialog />)}>
          New grant
        </WriteButton>
      }
    >
      <Loaded result={useReplica<Grant[]>("mesh/grants", POLICY)}>
        {(grants) => (
          <Table
            label="Grants"
            rows={grants}
            rowKey={(grant) => grant.ID}
            empty={<Empty icon="history" title="No grants that you can read" />}
            columns={[
              { title: "State", width: 110, value: state, cell: (grant) => <Status state={state(grant)} /> },
              ...endpointColumns,
              { title: "Reason", value: (grant) => grant.Why },
              { title: "Granted by", value: (grant) => grant.By },
              { title: "Ends", width: 110, cell: (grant) => <Ago time={grant.EndedAt ?? grant.Until} /> },
              {
                title: "Manage",
                width: 110,
                right: true,
                cell: (grant) =>
                  state(grant) === "active" && (
                    <WriteButton
                      kind="small"
                      needs={`intention:write:${grant.DestinationName}`}
                      onClick={() => revoke(grant)}
                    >
                      Revoke…
                    </WriteButton>
                  ),
              },
            ]}
          />
        )}
      </Loaded>
    </Card>
  );
}

function Suggestions() {
  const { service, since = "24h", scope } = useParams();
  const result = useOperator<CallerRecord & { Intentions: Intention[]; Notes: string[]; Text: string }>(
    url("mesh/suggest", { service, since, pairs: scope !== "paths" }),
    { every: 30 },
  );
  const { data } = result;
  return (
    <>
      <ParamForm
        submit="Suggest"
        fields={{
          service: { label: "Service", suggest: "services", placeholder: "All" },
          since: { label: "Period", placeholder: "24h" },
        }}
      />
      <div class="toolbar">
        <Choice
          param="scope"
          label="Scope"
          options={{ "": "Pairs of services", paths: "Methods and paths" }}
        />
      </div>
      <Card
        title="Suggested intentions"
        note={
          scope === "paths"
            ? "These allow only the recorded requests"
            : "These allow all calls from each recorded caller"
        }
        actions={
          !!data?.Intentions.length && (
            <WriteButton
              kind="small"
              onClick={() =>
                dialog.set(<YamlDialog title="Apply suggested intentions" initial={data.Text} />)
              }
            >
              Review and apply…
            </WriteButton>
          )
        }
      >
        <Loaded result={result}>
          {({ Intentions, Notes, ...record }) => (
            <>
              <Notice tone="warn">
                {scope === "paths" &&
                  "A page or method that was not requested in this period will be denied."}
              </Notice>
              {Notes.map((note) => (
                <Notice key={note} tone="neutral">
                  {note}
                </Notice>
              ))}
              <Table
                label="Suggestions"
                rows={Intentions}
                empty={
                  <Empty title="Nothing to suggest">No allowed calls were recorded in this period.</Empty>
                }
                columns={[
                  ...endpointColumns.map((column) => ({ ...column, width: 220 })),
                  {
                    title: "Allows",
                    value: (rule) =>
                      rule.Permissions?.map((each) => matchText(each.HTTP)).join("; ") || "All calls",
                  },
                ]}
              />
              <RecordNotices record={record} />
            </>
          )}
        </Loaded>
      </Card>
    </>
  );
}

export function IntentionsScreen() {
  const { tab = "", service, since = "24h", scope } = useParams();
  const commands: Partial<Record<string, string>> = {
    audits: meshctl("flows", [], { since }),
    grants: "meshctl intentions grants",
    suggestions: meshctl(scope === "paths" ? "intentions suggest" : "intentions suggest --pairs", [], {
      service,
      since,
    }),
  };
  return (
    <Page
      title="Intentions"
      note="Which services may call each other"
      command={commands[tab] ?? "meshctl intentions list"}
      actions={
        <WriteButton kind="primary" onClick={() => dialog.set(<IntentionDialog />)}>
          New intention
        </WriteButton>
      }
    >
      <Tabs tabs={{ "": "Rules", audits: "Audits", grants: "Grants", suggestions: "Suggestions" }} />
      {!tab && <Rules />}
      {tab === "audits" && <Audits />}
      {tab === "grants" && <Grants />}
      {tab === "suggestions" && <Suggestions />}
    </Page>
  );
}
