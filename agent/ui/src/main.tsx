import "uplot/dist/uPlot.min.css";
import "./styles/theme.css";
import "./styles/layout.css";
import "./styles/controls.css";
import "./styles/data.css";
import "./styles/graph.css";
import "./styles/problems.css";
import "./styles/problem-path.css";
import "./styles/phone.css";
import { render } from "preact";
import { asApiError, json, site } from "./api/client";
import { connect, watchChanges } from "./api/live";
import type { Site } from "./api/types";
import { Empty } from "./components/layout";
import { route, setParams } from "./router";
import { App } from "./shell/app";
import { redeemCode, redeemSso } from "./shell/session";
import { joinSession } from "./shell/tabs";

const root = document.getElementById("app") ?? document.body;

async function start() {
  try {
    Object.assign(site, await json<Site>("mesh/ui", { secret: "" }));
  } catch (error) {
    render(
      <Empty icon="warn" title="Cannot connect to the agent">
        {asApiError(error).message}
      </Empty>,
      root,
    );
    setTimeout(() => void start(), 3000);
    return;
  }
  await redeemSso();
  await redeemCode(location.hash);
  // By the time this listener runs, a screen may have replaced the fragment with its own filters.
  addEventListener("hashchange", (event) => void redeemCode(new URL(event.newURL).hash));
  if (!route.value.datacenter) setParams({});
  await joinSession();
  await connect();
  void watchChanges();
  render(<App />, root);
}

void start();
