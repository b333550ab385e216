// Which edges the graph has: collected from traffic and flows, grouped by tag, and limited in number.
import { harmsPair, omitsCallers } from "../api/problems";
import type { Flow, Pair, ProblemList, Rates, Summary, Traffic } from "../api/types";
import { pairText, toneOf, type Tone } from "../components/text";
import { callsOf, currentErrorsOf, errorsOf, isListener, plural, rate, responseTime } from "../format";
import { stillDenied } from "./flows";
import { HIGH_ERROR_RATE, errorTone } from "./rates";

export interface Edge extends Pair {
  rates?: Rates;
  /** The policy denies all of the pair's recorded calls. */
  denied?: boolean;
  partlyDenied?: boolean;
  /** A recorded call to explain: a denied one, if there is any. */
  flow?: Flow;
  /** Set while a problem names this pair. */
  symptom?: [Tone, string];
  /** Some calls succeeded, none were made lately, and no problem names the pair, so its errors are past. */
  recovered?: boolean;
  /** The service pairs behind an edge to or from a group. */
  members?: Edge[];
}

export const SERVICES_MAX = 100;
export const EDGES_MAX = 300;
export const GROUP_PREFIX = "tag/";
export const ANY_TAG = "*";
export const TONE_ORDER: Tone[] = ["bad", "warn", "neutral", "good"];

export const worstTone = (tones: Tone[]) => TONE_ORDER.find((tone) => tones.includes(tone)) ?? "neutral";

const SLOW = "slow";

function withTime(text: string, rates?: Rates): string {
  const mean = (rates?.recent ?? rates)?.Mean;
  return mean === undefined ? text : `${text} · ${responseTime(mean)}`;
}

function errorReplies(rates?: Rates): string | undefined {
  const share = (rates?.recent ?? rates)?.ErrorReplies ?? 0;
  return share >= HIGH_ERROR_RATE ? `${Math.round(share * 100)}% error replies` : undefined;
}

export function describe({ denied, partlyDenied, rates, symptom, recovered, members }: Edge): [Tone, string] {
  if (members) {
    const failing = members.filter(isFailing);
    const text = failing.length ? `${failing.length} failing` : plural(members.length, "pair");
    return [worstTone(failing.map((each) => describe(each)[0])), text];
  }
  if (denied) return ["bad", "denied"];
  if (partlyDenied && rates?.recent?.Denied) return ["warn", "partly denied"];
  const share = (rates && currentErrorsOf(rates)) ?? 0;
  if (share >= HIGH_ERROR_RATE && !recovered) return [errorTone(share), `${Math.round(share * 100)}% errors`];
  // Rare errors skip some steps, but their problem remains.
  if (symptom?.[1] === SLOW) return [symptom[0], withTime(SLOW, rates)];
  if (symptom) return [symptom[0], errorReplies(rates) ?? symptom[1]];
  if (partlyDenied) return ["warn", "partly denied"];
  // Error replies alone are no fault: applications provoke some, such as violations of a unique key.
  return ["neutral", errorReplies(rates) ?? (rates ? withTime(rate(rates), rates) : "no rate")];
}

export const isFailing = (edge: Edge): boolean => describe(edge)[0] !== "neutral";

/** Failing edges come first, by their latest error share. */
export function worstEdgesFirst(edges: Edge[]): Edge[] {
  return edges
    .map((edge) => {
      const [tone] = describe(edge);
      const share = (tone !== "neutral" && edge.rates && currentErrorsOf(edge.rates)) || 0;
      return { edge, id: pairText(edge), rank: TONE_ORDER.indexOf(tone) - Math.round(share * 10) / 20 };
    })
    .sort((a, b) => a.rank - b.rank || (a.id < b.id ? -1 : 1))
    .map(({ edge }) => edge);
}

export const volume = ({ rates, members = [] }: Edge): number =>
  members.reduce((sum, each) => sum + volume(each), rates ? Math.max(callsOf(rates), rates.Turns ?? 0) : 0);

export const endsOf = (edges: Pair[]) => new Set(edges.flatMap((edge) => [edge.Source, edge.Destination]));

function measuredDenials(rates?: Rates) {
  const denied = !!rates?.Denied && errorsOf(rates) === 1;
  return { denied, partlyDenied: !!rates?.Denied && !denied };
}

function flowsByPair(flows: Flow[]): Flow[][] {
  const pairs = new Map<string, Flow[]>();
  for (const flow of flows) {
    const ofPair = pairs.get(pairText(flow)) ?? [];
    ofPair.push(flow);
    pairs.set(pairText(flow), ofPair);
  }
  return [...pairs.values()];
}

/** The latest figures count too: flows are reported less often, and omit an external authorizer's denials. */
function judgeFlows(flows: Flow[], recent?: Rates): Partial<Edge> {
  const denials = new Set([...stillDenied(flows), ...flows.filter((flow) => flow.Current === "denied")]);
  const [example = flows.at(-1)] = denials;
  const measured = measuredDenials(recent);
  const denied = measured.denied || flows.every((flow) => denials.has(flow));
  return { flow: example, denied, partlyDenied: !denied && (measured.partlyDenied || denials.size > 0) };
}

export function collectEdges(
  traffic: Traffic | undefined,
  flows: Flow[] | undefined,
  problems: ProblemList | undefined,
): Edge[] {
  const edges = new Map<string, Edge>();
  const add = (pair: Pair, fields: Partial<Edge>) =>
    edges.set(pairText(pair), {
      Source: pair.Source,
      Destination: pair.Destination,
      ...edges.get(pairText(pair)),
      ...fields,
    });
  for (const rates of traffic?.Pairs ?? []) add(rates, { rates, ...measuredDenials(rates.recent ?? rates) });
  for (const ofPair of flowsByPair(flows ?? [])) {
    const [first] = ofPair;
    if (first) add(first, judgeFlows(ofPair, edges.get(pairText(first))?.rates?.recent));
  }
  for (const problem of problems?.Problems ?? []) {
    const text = problem.Kind === "slow" ? SLOW : "failing calls";
    const harmed = omitsCallers(problem)
      ? [...edges.values()].filter((edge) => !edge.symptom && harmsPair(edge)(problem))
      : problem.Callers.flatMap(
          ({ Name, Via }) => edges.get(pairText({ Source: Name, Destination: Via })) ?? [],
        );
    const onPath = problem.Path?.flatMap((hop) => edges.get(pairText(hop)) ?? []) ?? [];
    for (const edge of [...harmed, ...onPath]) edge.symptom ??= [toneOf(problem.Severity), text];
  }
  if (problems && !problems.Stale && !problems.Filtered && !problems.UnreportedNodes.length)
    for (const edge of edges.values())
      edge.recovered = edge.rates && !edge.rates.recent && !edge.symptom && errorsOf(edge.rates) !== 1;
  return [...edges.values()].filter((edge) => !isListener(edge.Destination));
}

/** Prefixes such as "team=" that several tags share. */
export function tagPrefixes(summary?: Summary): string[] {
  const tags = new Set(summary?.Services.flatMap((each) => each.Tags));
  const prefixes = [...tags].flatMap((tag) => /^[^=:-]+[=:-]/.exec(tag) ?? []).sort();
  return [...new Set(prefixes.filter((prefix, i) => prefix === prefixes[i + 1]))];
}

/** Maps each service to the group of its rarest tag that starts with `prefix` and that another service has too. */
export function groupsOf(summary: Summary | undefined, prefix: string): Map<string, string> {
  const services = (prefix && summary?.Services) || [];
  const uses = new Map<string, number>();
  const usesOf = (tag: string) => uses.get(tag) ?? 0;
  for (const tag of services.flatMap((each) => each.Tags)) uses.set(tag, usesOf(tag) + 1);
  return new Map(
    services.flatMap(({ Name, Tags }) =>
      Tags.filter((tag) => usesOf(tag) > 1 && (prefix === ANY_TAG || tag.startsWith(prefix)))
        .sort((a, b) => usesOf(a) - usesOf(b) || (a < b ? -1 : 1))
        .slice(0, 1)
        .map((tag) => [Name, GROUP_PREFIX + tag] as const),
    ),
  );
}

export function groupEdges(edges: Edge[], groups: Map<string, string>): Edge[] {
  const merged = new Map<string, Edge>();
  for (const edge of edges) {
    const pair = {
      Source: groups.get(edge.Source) ?? edge.Source,
      Destination: groups.get(edge.Destination) ?? edge.Destination,
    };
    const id = pairText(pair);
    const members = merged.get(id)?.members ?? [];
    members.push(edge);
    merged.set(id, id === pairText(edge) ? edge : { ...pair, members });
  }
  return [...merged.values()];
}

/** Limits the graph's size. Edges in `drawn` stay, failing edges come next, and then the busiest. */
export function limitEdges(edges: Edge[], drawn: Set<string>): Edge[] {
  const names = new Set<string>();
  const kept = edges
    .map((edge) => ({ edge, priority: drawn.has(pairText(edge)) ? 0 : isFailing(edge) ? 1 : 2 }))
    .sort((a, b) => a.priority - b.priority || volume(b.edge) - volume(a.edge))
    .map(({ edge }) => edge)
    .filter(({ Source, Destination }) => {
      const added = new Set([Source, Destination].filter((name) => !names.has(name)));
      if (names.size + added.size > SERVICES_MAX) return false;
      names.add(Source).add(Destination);
      return true;
    });
  return kept.slice(0, EDGES_MAX).sort((a, b) => (pairText(a) < pairText(b) ? -1 : 1));
}

/** The edges on all call paths that lead to or from `name`. */
export function pathsThrough(edges: Edge[], name: string): Set<Edge> {
  const follow = (near: keyof Pair, far: keyof Pair) => {
    const reached = new Set([name]);
    // A set's iterator also visits the items that are added meanwhile.
    for (const each of reached) for (const edge of edges) if (edge[near] === each) reached.add(edge[far]);
    return edges.filter((edge) => reached.has(edge[near]));
  };
  return new Set([...follow("Source", "Destination"), ...follow("Destination", "Source")]);
}
