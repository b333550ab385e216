// Whether other hosts can still connect to a service directly, and the intention that stores this.
import type { ServiceProtection } from "../api/protect";
import { useIntentions } from "../api/reads";
import type { Intention, Protection } from "../api/types";
import { Notice } from "../components/layout";
import { Status } from "../components/text";
import { nameList, sameName } from "../format";
import { href } from "../router";

/** Without a row, the state is unknown. */
export const protectionState = (row?: ServiceProtection) =>
  row?.Public ? "public" : (row?.State ?? "unknown");

export function ProtectionStatus({ row }: { row?: ServiceProtection }) {
  const state = protectionState(row);
  return (
    <span title={row?.Detail}>
      <Status
        state={state}
        tone={state === "protected" ? "good" : state === "observed" ? "warn" : "neutral"}
      />
    </span>
  );
}

export const closesPorts = (protection?: Protection) =>
  protection?.Stage === "protected" && !protection.Public;

export function protectionText({ Stage, Public, Except }: Protection): string {
  if (Stage !== "protected") return "counts direct connections";
  if (Public) return "leaves the ports public";
  return `closes the ports${Except?.length ? `, except to ${nameList(Except)}` : ""}`;
}

export const RuleProtection = ({ rule }: { rule?: Intention }) =>
  rule?.Protection ? (
    <Notice tone="neutral">
      This intention also {protectionText(rule.Protection)}. Editing it does not change that; see the{" "}
      <a href={href("services", { tab: "protection" }, rule.DestinationName)}>
        protection of {rule.DestinationName}
      </a>
      .
    </Notice>
  ) : null;

/** The side effect of deleting the intention `* -> service`. */
export function ProtectionLoss({ service }: { service: string }) {
  const protection = useIntentions().data?.find(
    (rule) => rule.SourceName === "*" && sameName(rule.DestinationName, service),
  )?.Protection;
  if (!protection) return null;
  return protection.Stage === "protected" ? (
    <Notice>
      <strong>This intention protects {service}</strong>, so it cannot be deleted. First undo the{" "}
      <a href={href("services", { tab: "protection" }, service)}>protection</a>.
    </Notice>
  ) : (
    <Notice tone="warn">This ends the observation of direct connections to {service}.</Notice>
  );
}
