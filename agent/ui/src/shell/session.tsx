import { useState } from "preact/hooks";
import { asApiError, json, signInProblem, site, token } from "../api/client";
import { useAction } from "../api/query";
import { useRights } from "../api/reads";
import type { Rights } from "../api/types";
import { Form } from "../components/controls";
import { Dialog, DialogButtons, closeDialog, dialog } from "../components/dialog";
import { Notice } from "../components/layout";
import { setParams } from "../router";
import { useStore } from "../store";
import { offerSession, signOutAllTabs } from "./tabs";

function signIn(secret: string) {
  signInProblem.set("");
  token.set(secret);
  offerSession();
}

/** Exchanges the code in a link from `meshctl ui` for a session, and removes it from the address bar. */
export async function redeemCode(fragment: string) {
  const Code = /^#code=(.+)/.exec(fragment)?.[1];
  if (!Code) return;
  setParams({});
  try {
    signIn(
      (await json<{ Token: string }>("mesh/ui/session", { method: "POST", body: { Code }, secret: "" }))
        .Token,
    );
  } catch (thrown) {
    const error = asApiError(thrown);
    signInProblem.set(
      error.status === 403 ? "This sign-in link has expired or was already used." : error.message,
    );
  }
}

async function signOut() {
  // The token is forgotten even if the agent is down.
  await json("mesh/ui/session", { method: "DELETE", signal: AbortSignal.timeout(3000) }).catch(
    () => undefined,
  );
  signOutAllTabs();
}

export function SignInDialog() {
  const [text, setText] = useState("");
  const { error, run } = useAction();
  async function submit() {
    const secret = text.trim();
    const { Identity } = await json<Rights>("mesh/rights", { secret });
    if (Identity === "anonymous") throw new Error("This token does not exist.");
    signIn(secret);
    closeDialog();
  }
  return (
    <Dialog title="Sign in">
      <p>
        Run <code class="tag">meshctl ui</code> on {site.Node} and open the link that it prints.
      </p>
      {isSecureContext ? (
        <Form onSubmit={() => run(submit)}>
          <label class="field">
            <span>Or paste an ACL token</span>
            <input
              type="password"
              required
              autocomplete="off"
              value={text}
              onInput={(event) => setText(event.currentTarget.value)}
            />
          </label>
          <p class="muted">The browser forgets the token when you close its last meshd tab.</p>
          <Notice>{error}</Notice>
          <DialogButtons>
            <button class="button primary">Sign in</button>
          </DialogButtons>
        </Form>
      ) : (
        <Notice tone="warn">
          This connection is not encrypted. To paste a token, use HTTPS or an SSH tunnel.
        </Notice>
      )}
    </Dialog>
  );
}

export function Account() {
  const rights = useRights().data;
  if (!useStore(token))
    return (
      <button class="button" onClick={() => dialog.set(<SignInDialog />)}>
        Sign in
      </button>
    );
  return (
    <>
      <span class="identity" title={rights?.AccessorID}>
        {rights?.Identity === "operator"
          ? "Operator"
          : rights && `Token: ${rights.Description || rights.AccessorID}`}
      </span>
      <button class="button" onClick={() => void signOut()}>
        Sign out
      </button>
    </>
  );
}
