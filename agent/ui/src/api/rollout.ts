// The policy rollout. In a large cluster, a read can make the leader request a report from every host. A page
// therefore follows only the version that it saw first, and stops when the live hosts have it.
import { useLayoutEffect, useState } from "preact/hooks";
import { url } from "./client";
import type { Result } from "./query";
import { useOperator } from "./reads";
import type { Rollout } from "./types";

const FOLLOW_MS_MAX = 30_000;

export interface RolloutResult extends Result<Rollout> {
  /** Set once the result is no longer refreshed. */
  checkAgain?: () => void;
}

export function useRollout(every = 5): RolloutResult {
  // Set only in a large cluster, whose responses have an index.
  const [seen, setSeen] = useState<{ data: Rollout; time: number; since: number }>();
  const isOver =
    !!seen && (!seen.data.Behind.some((node) => node.Alive) || seen.time - seen.since > FOLLOW_MS_MAX);
  const live = useOperator<Rollout>(!isOver && url("mesh/rollout", { "min-index": seen?.data.Index }), {
    every,
  });
  const { data, time = 0 } = live;
  useLayoutEffect(() => {
    if (data) setSeen((old) => (data.Index ? { data, time, since: old?.since ?? time } : undefined));
  }, [data, time]);
  if (!seen || live.error) return live;
  return { data: seen.data, time: seen.time, checkAgain: isOver ? () => setSeen(undefined) : undefined };
}
