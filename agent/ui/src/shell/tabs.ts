// Shares the session between tabs. The token stays in sessionStorage, so it ends with the last tab.
import { signInProblem, token } from "../api/client";
import { sleep } from "../api/live";

type Message = { kind: "request" | "sign-out" } | { kind: "offer"; secret: string };

const OFFER_WAIT_MS = 100;
const channel = new BroadcastChannel(`meshd.session:${location.pathname}`);
const send = (message: Message) => channel.postMessage(message);

/** Every page of an origin can listen to the channel. Under a path prefix, some are other applications. */
const ownsOrigin = location.pathname === "/ui/";

export function offerSession() {
  if (ownsOrigin && token.value) send({ kind: "offer", secret: token.value });
}

/** Reloading discards everything that was read with the token. */
function forgetSession() {
  token.set("");
  location.reload();
}

export function signOutAllTabs() {
  send({ kind: "sign-out" });
  forgetSession();
}

/** Adopts the session of another tab, if this one has none. A late offer still signs it in. */
export async function joinSession() {
  if (token.value || !ownsOrigin) return;
  send({ kind: "request" });
  await sleep(OFFER_WAIT_MS);
}

channel.onmessage = ({ data }: MessageEvent<Message>) => {
  if (data.kind === "request") offerSession();
  else if (data.kind === "sign-out" && token.value) forgetSession();
  else if (data.kind === "offer" && ownsOrigin && !token.value) {
    signInProblem.set("");
    token.set(data.secret);
  }
};

/** A tab that a script opens gets a copy of sessionStorage, which no other page can read. */
function openWithSession(event: MouseEvent) {
  const link = event.target instanceof Element && event.target.closest<HTMLAnchorElement>('a[href^="#/"]');
  const wantsTab = event.button === 1 || (event.button === 0 && (event.ctrlKey || event.metaKey));
  if (!link || !wantsTab || !token.value) return;
  event.preventDefault();
  const opened = open(link.href);
  if (opened) opened.opener = null;
}
if (!ownsOrigin) for (const type of ["click", "auxclick"] as const) addEventListener(type, openWithSession);
