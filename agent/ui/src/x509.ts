// Reads the host names and expiry of a PEM certificate, for display only. Nothing is verified.

interface Element {
  tag: number;
  body: Uint8Array;
}

const UTC_TIME = 0x17;
const VERSION = 0xa0;
const EXTENSIONS = 0xa3;
const DNS_NAME = 0x82;
const SUBJECT_ALT_NAME = "85,29,17";

/** The DER elements inside `parent`. */
function children(parent?: Pick<Element, "body">): Element[] {
  const bytes = parent?.body ?? new Uint8Array();
  const elements: Element[] = [];
  for (let at = 0; at < bytes.length;) {
    const [tag = 0, first = 0] = bytes.subarray(at, at + 2);
    const start = at + 2 + (first > 0x7f ? first - 0x80 : 0);
    const length = bytes.subarray(at + 2, start).reduce((sum, byte) => sum * 256 + byte, 0);
    at = start + (first > 0x7f ? length : first);
    elements.push({ tag, body: bytes.subarray(start, at) });
  }
  return elements;
}

const text = (element?: Element) => new TextDecoder().decode(element?.body);

function decode(pem: string): Uint8Array {
  const base64 = /-----BEGIN CERTIFICATE-----([^-]*)/.exec(pem)?.[1] ?? "";
  try {
    return Uint8Array.from(atob(base64), (char) => char.charCodeAt(0));
  } catch {
    return new Uint8Array();
  }
}

/** Describes the first certificate of a chain. Undefined if it is malformed. */
export function readCertificate(pem: string): { hosts: string[]; expires: number } | undefined {
  const [certificate] = children({ body: decode(pem) });
  const fields = children(children(certificate)[0]).filter(({ tag }) => tag !== VERSION);
  const notAfter = children(fields[3])[1];
  const century = notAfter?.tag !== UTC_TIME ? "" : text(notAfter) < "50" ? "20" : "19";
  const digits = century + text(notAfter);
  if (!/^\d{14}Z$/.test(digits)) return undefined;
  const expires = Date.parse(digits.replace(/(....)(..)(..)(..)(..)(..)/, "$1-$2-$3T$4:$5:$6"));
  const names = children(children(fields.find(({ tag }) => tag === EXTENSIONS))[0])
    .map((extension) => children(extension))
    .find(([id]) => id?.body.join() === SUBJECT_ALT_NAME);
  const hosts = children(children(names?.at(-1))[0]).filter(({ tag }) => tag === DNS_NAME);
  return Number.isNaN(expires) ? undefined : { hosts: hosts.map(text), expires };
}
