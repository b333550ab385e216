"""Steps of ui_test.py that act on a diagnosis: draining, hosts, silences and a first split."""

from harness import expect, wait_until
from incident import expand_problems, problems_of

# Makes the rollout look like that of a large cluster, in which one host reports late.
LARGE_ROLLOUT = """
const send = fetch;
Object.assign(window, {rolloutReads: [], quorumReads: 0});
window.fetch = async (path, options) => {
  const response = await send(path, options);
  if (path.includes('autopilot/health')) quorumReads++;
  if (!path.includes('mesh/rollout')) return response;
  const Behind = rolloutReads.push(path.split('?')[1] ?? '') === 1 ? [{Name: 'late', Alive: true}] : [];
  return Response.json({...await response.json(), Index: 7, Behind});
};
"""


def drained_on(shop, node):
    return [check["ServiceID"] for check in shop.api.json(f"/v1/health/node/{node}")
            if check["Type"] == "maintenance"]


def drain_an_instance(shop, page):
    page.open("services/cart", "cart.mesh:7003")
    page.click("Drain…", row="shop-c")
    page.fill("Reason", "deploying 2.15")
    page.click("Drain")
    page.see("All calls have finished")
    expect(drained_on(shop, "shop-c") == ["cart"], "the instance is not in maintenance")
    page.click("Done")
    page.see("Drained", "deploying 2.15")
    page.click("Drain…", row="shop-b")
    page.see("This leaves cart without a healthy instance", "Drain anyway")
    page.click("Cancel")
    page.click("Restore…")
    page.click("Restore")
    wait_until("the instance is restored", lambda: not drained_on(shop, "shop-c"), 30)
    page.click("Close")


def drain_add_and_remove_nodes(shop, page):
    page.open("nodes", shop.agent.ctl("version").split()[1])
    page.click("Add a node…")
    page.see("meshctl token join", "meshctl join --token-file")
    page.click("Done")
    page.open("nodes/shop-a")
    page.click("Remove…")
    page.see("meshctl drain --node shop-a", "meshctl cluster remove shop-a")
    page.click("Done")
    page.click("Drain node…")
    page.click("Drain")
    page.see("Restore")
    wait_until("the node is in maintenance", lambda: drained_on(shop, "shop-a") == [""], 30)
    page.click("Restore")
    wait_until("the node is restored", lambda: not drained_on(shop, "shop-a"), 30)
    page.click("Close")


def silence_a_problem(shop, page):
    wait_until("a problem", lambda: problems_of(shop, service="payments"), 90)
    expand_problems(page, "payments")
    page.click("Silence…")
    page.fill("Reason", "known pool limit")
    page.click("Silence")
    page.see("Silenced", "known pool limit")
    expect(len(shop.api.json("/v1/mesh/silences")) == 1, "no silence was stored")
    page.click("End silence…")
    page.click("End silence")
    wait_until("the silence ends", lambda: not shop.api.json("/v1/mesh/silences"), 30)
    page.gone("dialog")


def split_by_metadata(shop, page):
    page.open("services/orders?tab=routing")
    page.click("Split traffic")
    page.fill("Subset 1", "version-1")
    page.fill("Subset 2", "v1")
    page.see("new service-resolver", "new service-splitter")
    page.click("Save")
    page.click("Done")
    subsets = shop.api.json("/v1/config/service-resolver/orders")["Subsets"]
    filters = {name: subset["Filter"] for name, subset in subsets.items()}
    expect(filters == {"version-1": 'Service.Meta.version == "1"', "v1": '"v1" in Service.Tags'}, filters)
    for kind in ("splitter", "resolver"):
        shop.api.call("DELETE", f"/v1/config/service-{kind}/orders")


def an_open_page_stops_reading_a_large_rollout(shop, page):
    def reads():
        return page.run("return window.rolloutReads")
    page.open("services")
    page.run(LARGE_ROLLOUT)
    page.open("cluster", "the policy was in effect", "Check again")
    expect(reads() == ["", "min-index=7"], reads())
    # The quorum is polled at the same interval.
    polls = page.run("return window.quorumReads")
    page.wait("two more intervals", lambda: page.run("return window.quorumReads") >= polls + 2)
    expect(len(reads()) == 2, reads())
    page.click("Check again")
    page.wait("reading the newest version", lambda: reads()[2:3] == [""])
    page.driver.refresh()


OPERATION_STEPS = [an_open_page_stops_reading_a_large_rollout, split_by_metadata,
                   silence_a_problem, drain_an_instance, drain_add_and_remove_nodes]
