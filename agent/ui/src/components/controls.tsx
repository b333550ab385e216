import type { ComponentChildren } from "preact";
import { useId, useRef, useState } from "preact/hooks";
import { useSummary, useWriteBlocker } from "../api/reads";
import { search } from "../format";
import { href, route, setParams, useParams } from "../router";
import { Icon } from "./icon";

export function Copy({ text }: { text: string }) {
  const [copied, setCopied] = useState(false);
  const code = useRef<HTMLElement>(null);
  async function copy() {
    try {
      await navigator.clipboard.writeText(text);
      setCopied(true);
      setTimeout(() => setCopied(false), 1500);
    } catch {
      // Pages served over plain HTTP have no clipboard access.
      if (code.current) getSelection()?.selectAllChildren(code.current);
    }
  }
  return (
    <button
      type="button"
      class="copy"
      title={copied ? "Copied" : `Copy: ${text}`}
      onClick={() => void copy()}
    >
      <code ref={code}>{text}</code>
      <Icon name={copied ? "good" : "copy"} />
    </button>
  );
}

interface WriteButtonProps {
  /** A permission, as /v1/mesh/rights expects it. */
  needs?: string;
  kind?: "primary" | "danger" | "small";
  disabled?: boolean;
  /** Without a handler, the button submits its form. */
  onClick?: () => void;
  children: ComponentChildren;
}

/** Disabled, with the reason, if the token or the cluster's state does not allow the write. */
export function WriteButton({ needs, kind, disabled, onClick, children }: WriteButtonProps) {
  const blocker = useWriteBlocker(needs);
  const id = useId();
  const blocked = !!blocker || disabled;
  function reject(event: Event & { currentTarget: HTMLButtonElement }) {
    event.preventDefault();
    // Pressing Enter in a field also clicks this button. The reason is visible only while it has the focus.
    if (blocker) event.currentTarget.focus();
  }
  return (
    <span class="guarded">
      <button
        type={onClick ? "button" : "submit"}
        class={`button ${kind ?? ""}`}
        aria-disabled={blocked}
        aria-describedby={blocker ? id : undefined}
        onClick={blocked ? reject : onClick}
      >
        {children}
      </button>
      {blocker && (
        <span role="tooltip" id={id}>
          {blocker}
        </span>
      )}
    </span>
  );
}

export function Filter({ label, param = "q" }: { label: string; param?: string }) {
  return (
    <span class="filter">
      <Icon name="search" />
      <input
        type="search"
        aria-label={label}
        placeholder={label}
        value={useParams()[param] ?? ""}
        onInput={(event) => setParams({ [param]: event.currentTarget.value })}
      />
    </span>
  );
}

export function Segments(props: {
  label: string;
  options: Record<string, string>;
  value: string;
  onChange: (value: string) => void;
}) {
  return (
    <div class="segments" role="group" aria-label={props.label}>
      {Object.entries(props.options).map(([value, text]) => (
        <button
          key={value}
          type="button"
          aria-pressed={value === props.value}
          onClick={() => props.onChange(value)}
        >
          {text}
        </button>
      ))}
    </div>
  );
}

/** Segments that are stored in the URL. The first option is the default. */
export function Choice({
  param,
  label,
  options,
}: {
  param: string;
  label: string;
  options: Record<string, string>;
}) {
  return (
    <Segments
      label={label}
      options={options}
      value={useParams()[param] ?? Object.keys(options)[0] ?? ""}
      onChange={(value) => setParams({ [param]: value })}
    />
  );
}

export function Tabs({ tabs }: { tabs: Record<string, string> }) {
  const { tab: current = "" } = useParams();
  return (
    <nav class="tabs" aria-label="Sections">
      {Object.entries(tabs).map(([tab, text]) => (
        <a
          key={tab}
          href={href(route.value.screen, { tab }, route.value.name)}
          aria-current={tab === current && "page"}
        >
          {text}
        </a>
      ))}
    </nav>
  );
}

export interface FieldProps {
  label: string;
  value: string;
  onChange: (value: string) => void;
  placeholder?: string;
  required?: boolean;
  readOnly?: boolean;
  suggest?: "services" | "nodes" | string[];
}

const Options = ({ names, filter }: { names: string[]; filter: string }) => (
  <>
    {search(names, filter, String)
      .slice(0, 50)
      .map((name) => (
        <option key={name} value={name} />
      ))}
  </>
);

function CatalogOptions({ only, filter }: { only: "services" | "nodes"; filter: string }) {
  const { data } = useSummary(only);
  return (
    <Options names={data ? [...data.Services, ...data.Nodes].map((row) => row.Name) : []} filter={filter} />
  );
}

export function Field({ label, onChange, suggest = [], ...input }: FieldProps) {
  const id = useId();
  const [used, setUsed] = useState(false);
  return (
    <label class="field">
      <span>{label}</span>
      <input
        {...input}
        type="text"
        list={id}
        autocomplete="off"
        spellcheck={false}
        onFocus={() => setUsed(true)}
        onInput={(event) => onChange(event.currentTarget.value)}
      />
      {suggest.length > 0 && (
        <datalist id={id}>
          {used &&
            (Array.isArray(suggest) ? (
              <Options names={suggest} filter={input.value} />
            ) : (
              <CatalogOptions only={suggest} filter={input.value} />
            ))}
        </datalist>
      )}
    </label>
  );
}

export const Checkbox = (props: {
  label: string;
  checked: boolean;
  onChange: (checked: boolean) => void;
}) => (
  <label class="inline">
    <input
      type="checkbox"
      checked={props.checked}
      onChange={(event) => props.onChange(event.currentTarget.checked)}
    />
    {props.label}
  </label>
);

export const Form = ({
  onSubmit,
  layout = "stack",
  children,
}: {
  onSubmit: () => void;
  layout?: string;
  children: ComponentChildren;
}) => (
  <form
    class={layout}
    onSubmit={(event) => {
      event.preventDefault();
      onSubmit();
    }}
  >
    {children}
  </form>
);

/** A row of fields that are copied to the URL on submit. */
export function ParamForm({
  fields,
  submit,
}: {
  fields: Record<string, Omit<FieldProps, "value" | "onChange">>;
  submit: string;
}) {
  const params = useParams();
  const [draft, setDraft] = useState<Record<string, string>>({});
  return (
    <Form
      layout="fields"
      onSubmit={() => {
        setParams(draft);
        setDraft({});
      }}
    >
      {Object.entries(fields).map(([name, field]) => (
        <Field
          key={name}
          {...field}
          value={draft[name] ?? params[name] ?? ""}
          onChange={(value) => setDraft({ ...draft, [name]: value })}
        />
      ))}
      <button class="button">{submit}</button>
    </Form>
  );
}

/** A text area with line numbers. It grows with its text, and the frame around it scrolls. */
export function Editor({
  label,
  value,
  onChange,
  errorLines = [],
}: Pick<FieldProps, "label" | "value" | "onChange"> & { errorLines?: number[] }) {
  const lines = value.split("\n");
  return (
    <div class="editor">
      <pre aria-hidden="true">{lines.map((_, i) => i + 1).join("\n")}</pre>
      {errorLines.filter(Boolean).map((line) => (
        <span key={line} class="error-line" style={{ "--line": line - 1 }} />
      ))}
      <textarea
        aria-label={label}
        aria-invalid={errorLines.length > 0}
        wrap="off"
        spellcheck={false}
        rows={Math.max(12, lines.length + 1)}
        value={value}
        onInput={(event) => onChange(event.currentTarget.value)}
      />
    </div>
  );
}
