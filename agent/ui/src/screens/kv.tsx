import { useState } from "preact/hooks";
import { url } from "../api/client";
import { absentKey, keyPath } from "../api/kv";
import { useQuery } from "../api/query";
import { useRights } from "../api/reads";
import { Filter, Form, WriteButton } from "../components/controls";
import { dialog } from "../components/dialog";
import { Icon } from "../components/icon";
import { Empty, Loaded, Page } from "../components/layout";
import { Table } from "../components/table";
import { meshctl, search } from "../format";
import { KeyDialog, KeyView } from "../panels/key";
import { href, hrefWith, useParams } from "../router";

function Breadcrumbs({ prefix }: { prefix: string }) {
  const parts = prefix.match(/[^/]*\/|[^/]+/g) ?? [];
  return (
    <nav class="breadcrumbs" aria-label="Prefix">
      <a href={href("kv")}>All keys /</a>
      {parts.map((part, i) => (
        <a key={i} href={href("kv", { prefix: parts.slice(0, i + 1).join("") })}>
          {part}
        </a>
      ))}
    </nav>
  );
}

function KeyList({ prefix }: { prefix: string }) {
  const { q, key: selected } = useParams();
  const rights = useRights();
  const readable = rights.data?.KeyPrefixes;
  // A token that cannot list this prefix is offered the prefixes that its rules name.
  const listable = !!readable?.some((each) => prefix.startsWith(each));
  const listed = useQuery<string[] | null>(
    listable && url(keyPath(prefix), { keys: true, separator: !q && "/" }),
    { every: q ? 15 : 3, accept: 404 },
  );
  const result = listable ? listed : { ...rights, data: readable?.filter((each) => each.startsWith(prefix)) };
  const isFolder = (key: string) => !listable || (key.endsWith("/") && key !== prefix);
  const cell = (key: string) => (
    <a
      class="inline"
      title={key}
      aria-current={key === selected}
      href={isFolder(key) ? href("kv", { prefix: key }) : hrefWith({ key })}
    >
      <Icon name={isFolder(key) ? "kv" : "file"} />
      {key.slice(prefix.lastIndexOf("/") + 1) || key}
    </a>
  );
  return (
    <Loaded result={result}>
      {(keys) => (
        <Table
          label="Keys"
          rowKey={String}
          rows={search(keys ?? [], q, String).toSorted((a, b) => Number(isFolder(b)) - Number(isFolder(a)))}
          columns={[{ title: "Name", value: String, cell }]}
          empty={
            !q &&
            (listable ? (
              <Empty icon="kv" title="No keys here yet" />
            ) : (
              <Empty icon="access" title="Permission denied">
                Listing keys requires key:read on this prefix.
              </Empty>
            ))
          }
        />
      )}
    </Loaded>
  );
}

export function KvScreen() {
  const { key, prefix = "" } = useParams();
  const [target, setTarget] = useState("");
  return (
    <Page
      title="Key/value"
      command={key ? meshctl("kv get", [key]) : meshctl("kv list", [prefix])}
      actions={
        <WriteButton
          kind="primary"
          needs={`key:write:${prefix}`}
          onClick={() => dialog.set(<KeyDialog loaded={absentKey(prefix)} />)}
        >
          New key
        </WriteButton>
      }
    >
      <div class="toolbar">
        <Filter label="Search key names" />
        <Form
          layout="inline"
          onSubmit={() => {
            location.hash = href("kv", { prefix: target });
          }}
        >
          <input
            type="text"
            aria-label="Go to prefix"
            placeholder="Go to prefix"
            value={target}
            onInput={(event) => setTarget(event.currentTarget.value)}
          />
          <button class="button">Go</button>
        </Form>
      </div>
      <div class={`browser ${key ? "selected" : ""}`}>
        <div class="card">
          <Breadcrumbs prefix={prefix} />
          <KeyList prefix={prefix} />
        </div>
        {key ? (
          <KeyView name={key} />
        ) : (
          <div class="card">
            <Empty icon="file" title="Select a key to see its value" />
          </div>
        )}
      </div>
    </Page>
  );
}
