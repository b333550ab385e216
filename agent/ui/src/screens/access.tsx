// ACL tokens, policies and roles.
import { useState } from "preact/hooks";
import { compareAndSet, json, url } from "../api/client";
import { usePermitted, useRights } from "../api/reads";
import type { AclLink, AclObject } from "../api/types";
import { Copy, Editor, Field, Filter, Tabs, WriteButton } from "../components/controls";
import { Dialog, DialogButtons, FormDialog, dialog } from "../components/dialog";
import { useDraftGuard } from "../components/draft";
import { Empty, Loaded, Notice, Page } from "../components/layout";
import { Table, type Column } from "../components/table";
import { Ago, Diff, Tags } from "../components/text";
import { search } from "../format";
import { diffText } from "../panels/key";
import { Conflict } from "../panels/review";
import { useParams } from "../router";

const LISTS = { token: "tokens", policy: "policies", role: "roles" };
type Kind = keyof typeof LISTS;

const idOf = (object: AclObject) => object.AccessorID ?? object.ID ?? "";
const labelOf = (object: AclObject) => object.Name ?? (object.Description || idOf(object));
const grantsOf = (object: AclObject) =>
  [
    object.Policies?.map((each) => each.Name),
    object.Roles?.map((each) => `role: ${each.Name}`),
    object.ServiceIdentities?.map((each) => `service: ${each.ServiceName}`),
    object.NodeIdentities?.map((each) => `node: ${each.NodeName}`),
    object.TemplatedPolicies?.map((each) =>
      [each.TemplateName, each.TemplateVariables?.Name].filter(Boolean).join(": "),
    ),
  ].flatMap((names) => names ?? []);
const summarize = (object: AclObject) =>
  [object.Name, object.Description, object.Rules, ...grantsOf(object)].filter(Boolean).join("\n");
// Every request sets `redact`, so that stored token secrets never reach the browser.
const useAclList = (kind: Kind) =>
  usePermitted<AclObject[]>("acl:read", `acl/${LISTS[kind]}?stale&redact`, { watch: ["ACL"], local: true });
const readAcl = (path: string) => json<AclObject>(url(path, { redact: true }));

function LinkPicker({
  kind,
  links = [],
  onChange,
}: {
  kind: Kind;
  links?: AclLink[];
  onChange: (links: AclLink[]) => void;
}) {
  const { data } = useAclList(kind);
  return data?.length ? (
    <fieldset>
      <legend>{LISTS[kind]}</legend>
      {data.map(({ ID = "", Name = "" }) => (
        <label key={ID} class="inline">
          <input
            type="checkbox"
            checked={links.some((each) => each.ID === ID)}
            onChange={(event) =>
              onChange(
                event.currentTarget.checked
                  ? [...links, { ID, Name }]
                  : links.filter((each) => each.ID !== ID),
              )
            }
          />
          {Name}
        </label>
      ))}
    </fieldset>
  ) : null;
}

function AclDialog({ kind, loaded }: { kind: Kind; loaded: AclObject }) {
  const [draft, setDraft] = useState<AclObject>({ ...loaded, SecretID: undefined });
  const [services, setServices] = useState(
    loaded.ServiceIdentities?.map((each) => each.ServiceName).join(", ") ?? "",
  );
  const [theirs, setTheirs] = useState<AclObject>();
  const id = idOf(loaded);
  const bind = (field: "Name" | "Description" | "Rules" | "ExpirationTTL") => ({
    value: draft[field] ?? "",
    onChange: (value: string) => setDraft({ ...draft, [field]: value || undefined }),
  });
  const identities = services
    .match(/[^\s,]+/g)
    ?.map(
      (ServiceName) =>
        loaded.ServiceIdentities?.find((each) => each.ServiceName === ServiceName) ?? { ServiceName },
    );
  const body = { ...draft, ServiceIdentities: identities };
  const [initial] = useState(JSON.stringify(body));
  useDraftGuard(JSON.stringify(body) !== initial);

  async function save() {
    const path = id ? `acl/${kind}/${id}` : `acl/${kind}`;
    const cas = (theirs ?? loaded).ModifyIndex;
    const isCurrent = !id || (await readAcl(path)).ModifyIndex === cas;
    const params = { cas, redact: true };
    const written = isCurrent && (await compareAndSet<AclObject>(path, params, { method: "PUT", body }));
    if (!written) {
      setTheirs(await readAcl(path));
      return "stay";
    }
    const { SecretID } = written;
    if (id || !SecretID) return;
    dialog.set(
      <Dialog title="Token created">
        <Notice tone="warn">Copy the secret now. The UI does not show it again.</Notice>
        <Copy text={SecretID} />
        <DialogButtons cancel="Done" />
      </Dialog>,
    );
    return "stay";
  }

  return (
    <FormDialog
      title={id ? labelOf(loaded) : `New ${kind}`}
      submit={theirs ? "Save anyway" : "Save"}
      needs="acl:write"
      action={save}
    >
      {kind !== "token" && <Field label="Name" required {...bind("Name")} />}
      <Field label="Description" {...bind("Description")} />
      {kind === "policy" ? (
        <div class="field">
          <span>Rules (HCL or JSON)</span>
          <Editor label="Rules" {...bind("Rules")} />
        </div>
      ) : (
        <>
          <LinkPicker
            kind="policy"
            links={draft.Policies}
            onChange={(Policies) => setDraft({ ...draft, Policies })}
          />
          <Field
            label="Service identities"
            placeholder="Service names, separated by commas"
            value={services}
            onChange={setServices}
          />
        </>
      )}
      {kind === "token" && (
        <LinkPicker kind="role" links={draft.Roles} onChange={(Roles) => setDraft({ ...draft, Roles })} />
      )}
      {kind === "token" && !id && (
        <Field
          label="Lifetime"
          placeholder="Unlimited, or a duration such as 8h"
          {...bind("ExpirationTTL")}
        />
      )}
      {theirs && (
        <>
          <Conflict />
          <Diff lines={diffText(summarize(theirs), summarize(body))} />
        </>
      )}
    </FormDialog>
  );
}

async function deleteUnchanged(kind: Kind, object: AclObject) {
  const path = `acl/${kind}/${idOf(object)}`;
  const cas = object.ModifyIndex;
  const isCurrent = (await readAcl(path)).ModifyIndex === cas;
  if (!isCurrent || !(await compareAndSet(path, { cas }, { method: "DELETE" })))
    throw new Error(`Someone else changed this ${kind}. Cancel and review it before you delete it.`);
}

export function AccessScreen() {
  const { tab, q } = useParams();
  const kind = tab === "policy" || tab === "role" ? tab : "token";
  const rights = useRights().data;
  const open = (object: AclObject) => dialog.set(<AclDialog kind={kind} loaded={object} />);
  const remove = (object: AclObject) =>
    dialog.set(
      <FormDialog
        title={`Delete ${kind} ${labelOf(object)}`}
        submit="Delete"
        danger
        action={() => deleteUnchanged(kind, object)}
      >
        <p>Clients that use this {kind} lose its permissions immediately.</p>
        <Notice tone="warn">
          {idOf(object) === rights?.AccessorID && "You are signed in with this token."}
        </Notice>
      </FormDialog>,
    );
  const columns: (Column<AclObject> | false)[] = [
    {
      title: "Name",
      value: labelOf,
      cell: (object) => (
        <button class="link" onClick={() => open(object)}>
          {labelOf(object)}
        </button>
      ),
    },
    kind === "token"
      ? { title: "Accessor ID", width: 300, cell: (object) => <code>{idOf(object)}</code> }
      : { title: "Description", value: (object) => object.Description ?? "" },
    kind !== "policy" && { title: "Permissions", cell: (object) => <Tags tags={grantsOf(object)} /> },
    kind === "token" && {
      title: "Expires",
      width: 100,
      cell: (object) => (object.ExpirationTime ? <Ago time={object.ExpirationTime} /> : "Never"),
    },
    {
      title: "Manage",
      width: 100,
      right: true,
      cell: (object) =>
        idOf(object).startsWith("00000000-0000-") ? (
          <span class="muted">Built in</span>
        ) : (
          <WriteButton kind="small" needs="acl:write" onClick={() => remove(object)}>
            Delete…
          </WriteButton>
        ),
    },
  ];
  return (
    <Page
      title="Access control"
      note={rights && `ACL mode: ${rights.ACLMode}`}
      command={`meshctl acl ${kind} list`}
      actions={
        <WriteButton kind="primary" needs="acl:write" onClick={() => open({})}>
          New {kind}
        </WriteButton>
      }
    >
      <Tabs tabs={{ "": "Tokens", policy: "Policies", role: "Roles" }} />
      <div class="toolbar">
        <Filter label={`Filter ${LISTS[kind]}`} />
      </div>
      <div class="card">
        <Loaded result={useAclList(kind)}>
          {(objects) => (
            <Table
              label={LISTS[kind]}
              rowKey={idOf}
              rows={search(objects, q, (object) => `${idOf(object)} ${summarize(object)}`)}
              columns={columns.filter((column) => column !== false)}
              empty={!q && <Empty icon="access" title={`No ${LISTS[kind]} yet`} />}
            />
          )}
        </Loaded>
      </div>
    </Page>
  );
}
