// The mesh's problems. All screens share one list, which is watched only while a screen shows it.
import { useLayoutEffect } from "preact/hooks";
import { sameName } from "../format";
import { Store, useStore, visible } from "../store";
import { TIMEOUT_MS, asApiError, json, token, url } from "./client";
import { pollWithLock, sleep } from "./live";
import { refreshAll, type Result } from "./query";
import type { Pair, Problem, ProblemList } from "./types";

/** The hash does not cover figures, so a short wait keeps them current. */
const WAIT = "5s";
const POLL_MS = 2000;
const PAUSE_MS = 500;

const problems = new Store<Result<ProblemList>>({});
let pending: AbortController | undefined;
let watching = false;

token.subscribe(() => {
  pending?.abort();
  pending = undefined;
  problems.set({});
});

/** Returns the time to wait before the next read. */
async function read(block: boolean): Promise<number> {
  const controller = (pending = new AbortController());
  const timeout = setTimeout(() => controller.abort(), TIMEOUT_MS);
  const { data: old, error: failure } = problems.value;
  const params = block && old?.Hash && !failure ? { hash: old.Hash, wait: WAIT } : {};
  let result: Result<ProblemList>;
  try {
    const data = await json<ProblemList>(url("mesh/problems", params), { signal: controller.signal });
    result = { data, time: Date.now() };
    // The health of services and nodes depends on the problems.
    if (old && old.Hash !== data.Hash) refreshAll();
  } catch (thrown) {
    const error = asApiError(thrown);
    result = error.status === 403 ? { error } : { ...problems.value, error };
  }
  clearTimeout(timeout);
  if (pending === controller) problems.set(result);
  return block && result.data?.Hash && !result.error ? PAUSE_MS : POLL_MS;
}

async function watch() {
  if (watching) return;
  watching = true;
  while (problems.listeners.size)
    await sleep(visible.value ? await pollWithLock("meshd.problems", read) : PAUSE_MS);
  problems.set({});
  watching = false;
}

export function useProblems(): Result<ProblemList> {
  const result = useStore(problems);
  useLayoutEffect(() => void watch(), []);
  return result;
}

export type Concerns = (problem: Problem) => boolean;

export const aboutService =
  (name: string): Concerns =>
  (problem) =>
    [problem.Service ?? "", ...problem.Services].some((each) => sameName(each, name));

export const aboutNode =
  (name: string): Concerns =>
  (problem) =>
    sameName(problem.Node ?? "", name) ||
    problem.Common.some(
      ({ Dimension, Value }) => /instance|host/.test(Dimension) && sameName(Value.replace(/\/.*/, ""), name),
    );

/** The servers cut a problem's callers at this number. */
const CALLERS_MAX = 50;

/** Whether some of the pairs that it harms are missing from its callers. */
export const omitsCallers = ({ Callers, Rule, Kind }: Problem) =>
  Callers.length >= CALLERS_MAX || (Rule === "hidden" && (Kind === "errors" || Kind === "slow"));

export const harmsPair =
  ({ Source, Destination }: Pair): Concerns =>
  (problem) =>
    problem.Callers.some(
      ({ Name, Via }) => sameName(Name, Source) && sameName(Via || (problem.Service ?? ""), Destination),
    ) ||
    !!problem.Path?.some((hop) => sameName(hop.Source, Source) && sameName(hop.Destination, Destination)) ||
    (omitsCallers(problem) &&
      aboutService(Destination)(problem) &&
      (problem.Rule === "hidden" || aboutService(Source)(problem)));

/** A problem that names its callers concerns only their edges. */
export const aboutPair =
  (pair: Pair): Concerns =>
  (problem) =>
    (problem.Callers.length ? harmsPair(pair) : aboutService(pair.Destination))(problem);

/** The error share misses slow and stuck calls, and jumps in 4xx responses. */
export const usePairProblem = (pair: Pair) => useProblems().data?.Problems.find(harmsPair(pair));
