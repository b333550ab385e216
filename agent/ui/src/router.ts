// Routes have the form #/DATACENTER/SCREEN/NAME?FILTERS. A fragment works under any reverse proxy prefix.
import { site, url, type Params } from "./api/client";
import { Store, useStore } from "./store";

function decode(part: string): string {
  try {
    return decodeURIComponent(part);
  } catch {
    return part;
  }
}

function parse() {
  const [path = "", ...query] = location.hash.split("?");
  const [, datacenter = "", screen = "", name = ""] = path.split("/").map(decode);
  const params: Partial<Record<string, string>> = Object.fromEntries(new URLSearchParams(query.join("?")));
  return { datacenter, screen: screen || "overview", name, params };
}

export const route = new Store(parse());
addEventListener("hashchange", () => route.set(parse()));

export const href = (screen: string, params?: Params, name = "") =>
  url(`#/${encodeURIComponent(site.Datacenter)}/${screen}${name && "/"}${encodeURIComponent(name)}`, params);

/** The current view with some parameters changed. */
export const hrefWith = (params: Params) =>
  href(route.value.screen, { ...route.value.params, ...params }, route.value.name);

/** Changes filters without adding to the browser's history. */
export function setParams(params: Params) {
  history.replaceState(null, "", hrefWith(params));
  route.set(parse());
}

export const useParams = () => useStore(route).params;
