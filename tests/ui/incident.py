"""Steps of ui_test.py that investigate an incident: problems, error figures, breakdowns and charts."""

from browser import ActionChains
from harness import expect, wait_until

TITLES = "return [...document.querySelectorAll('.problem .disclosure strong')].map((each) => each.innerText)"
PROBLEMS_SHOWN = 5


def problems_of(shop, **filters):
    return shop.api.json("/v1/mesh/problems", **filters)["Problems"]


def find_action(shop, service, kind):
    """The first action of this kind among the problems of a service."""
    return next((action for problem in problems_of(shop, service=service)
                 for action in problem["Actions"] if action["Kind"] == kind), None)


def expand_problems(page, service):
    page.open(f"services/{service}", "Began")
    page.run("document.querySelectorAll('.problem [aria-expanded=false]').forEach((each) => each.click())")
    page.see("What to do")
    page.run("document.querySelectorAll('.problem .actions .small').forEach((each) => each.click())")


def problems_match_the_api(shop, page):
    def shows(**filters):
        titles = [problem["Title"] for problem in problems_of(shop, **filters)][:PROBLEMS_SHOWN]
        return titles and page.run(TITLES) == titles
    page.open("overview")
    page.wait("listing the problems", shows)
    expect(page.count(".problem .details") == page.count(".problem:first-child .details") == 1,
           "a problem other than the worst is expanded")
    expect("No problems" not in page.text(), "the overview denies its problems")
    page.open("services/payments")
    page.wait("listing the problems of payments", lambda: shows(service="payments"))
    expect(not page.count(".problem .details"), "an expanded problem displaces the service's figures")


def follow_an_action(shop, page):
    wait_until("a problem that suggests a command", lambda: any(
        problem["Kind"] == "errors" for problem in problems_of(shop, service="payments")), 90)
    expand_problems(page, "payments")
    page.click("Breakdown", row="meshctl traffic payments")
    page.see("Calls from any service to payments", "Errors now")


def a_failing_tcp_service_is_not_green(shop, page):
    """The service has neither a listener nor a check, so only its calls show the fault."""
    source = f"node/{shop.agent.name}"
    shop.api.put("/v1/agent/service/register", {"Name": "ghost", "Port": 1, "Protocol": "tcp"})
    shop.set_intention(source, "ghost", "allow")

    def call_until(what, probe):
        def attempt():
            shop.agent.curl("http://ghost.mesh:1/", check=False)
            return probe()
        return wait_until(what, attempt, 60, 0.2)
    page.open("graph?service=ghost")
    call_until("a red edge", lambda: page.count(".wire.bad:not(.denied)") and "% errors" in page.text())
    call_until("an unhealthy service", lambda: page.count(".vertex.bad, .vertex.warn"))
    page.open(f"explain?source={source}&destination=ghost", "of calls failed", "CONNECT_REFUSED")
    expect(not page.count(".verdict.good"), "a failing call is shown as fine")
    page.open("services/ghost", "Response time", "Not measured")
    page.open("services?q=ghost", "1 of 1 instance")
    call_until("an unhealthy row", lambda: not page.count("tbody .good"))
    call_until("a problem that offers a probe", lambda: find_action(shop, "ghost", "probe"))
    expand_problems(page, "ghost")
    page.see("No failing checks")
    page.click("Probe")
    page.see("Probed from", "This call has a problem")
    shop.api.put("/v1/agent/service/deregister/ghost")


def undo_from_a_problem(shop, page):
    page.open("graph?service=redis&since=1h", "turns/s")
    shop.set_intention("cart", "redis", "deny")
    page.wait("a red edge", lambda: page.count(".wire.bad"))
    action = wait_until("a problem that offers an undo", lambda: find_action(shop, "redis", "undo"), 60)
    expand_problems(page, "redis")
    page.click(f"Undo change {action['Change']}…")
    page.fill("Reason", "carts are failing")
    page.click("Undo change")
    page.gone("dialog")
    allowed = shop.api.json("/v1/connect/intentions/check", source="cart", destination="redis")["Allowed"]
    expect(allowed, "the intention was not restored")


def colors_follow_a_recovery(shop, page):
    """The errors are still a large part of the period's calls."""
    shop.api.put("/v1/config", {"Kind": "service-router", "Name": "search", "Routes": [
        {"Destination": {"Service": "serach"}}]})
    page.open("services/search?tab=routing", "serach Not registered")
    page.open("graph?service=search&since=1h", "100% errors")
    page.open("services/search", "failed without reaching an instance")
    page.click("Group by reason")
    page.see("NO_HEALTHY_INSTANCE")
    shop.api.call("DELETE", "/v1/config/service-router/search")
    wait_until("the problem clears", lambda: not problems_of(shop, service="search"), 90, 1)
    page.open("graph?service=search&since=1h&selected=storefront → search",
              "Errors now 0%", "Allowed, but earlier calls failed")
    page.gone(".wire:not(.neutral)")


def a_canary_is_rolled_back(shop, page):
    page.open("services/catalog?tab=routing")
    shop.api.put("/v1/config", {
        "Kind": "service-splitter", "Name": "catalog",
        "Canary": {"Service": "retired", "Steps": [50, 100], "Interval": "1h"},
        "Splits": [{"Weight": 100, "ServiceSubset": "v1"}, {"Weight": 0, "Service": "retired"}]})
    page.see("Rolled back", "Receives 0% of requests")
    page.open("overview", "The canary of catalog was rolled back")
    page.open("history?service=catalog", "canary retired started at 50%")
    expect("CanaryStatus" not in page.text(), "the history shows the status record")
    shop.split(50, shop.token)


def break_down_and_tap(shop, page):
    def see_groups(*texts):
        page.wait(f"showing the groups {texts}", lambda: all(text in page.run(
            "return document.querySelector('[aria-label=Breakdown]')?.innerText ?? ''") for text in texts))
    page.open("services/payments")
    see_groups("payments on shop-a", "payments on shop-b")
    for dimension, text in (("Path", "/charges"), ("Status", "500"), ("Caller host", "shop-c")):
        page.click(dimension)
        see_groups(dimension, text)
    page.click("Tap")
    page.see("the hosts of payments", "POST /charges", "shop-a", "shop-b")


def periods_persist_and_charts_zoom(shop, page):
    def is_zoomed():
        return "from=" in page.driver.current_url
    page.open("overview")
    page.click("24 hours")
    page.open("services/catalog")
    page.wait("keeping the period", lambda: "since=24h" in page.driver.current_url)
    page.click("15 min")
    page.wait("marking the changes", lambda: page.count(".chart-controls .marker"))
    page.run("document.querySelector('.chart-controls .marker').click()")
    page.see("deploy-pipeline")
    page.click("Close")
    page.click("Zoom in")
    page.wait("zooming with a button", is_zoomed)
    page.click("Reset zoom")
    page.wait("resetting the zoom", lambda: not is_zoomed())
    page.click("5 min")
    page.gone(".loading")
    plot = page.wait("drawing a chart", lambda: page.run("return document.querySelector('.u-over')"))
    page.run("arguments[0].scrollIntoView({block: 'center'})", plot)
    ActionChains(page.driver).click_and_hold(plot).move_by_offset(80, 0).release().perform()
    page.wait("zooming by dragging", is_zoomed)


INCIDENT_STEPS = [problems_match_the_api, break_down_and_tap, periods_persist_and_charts_zoom,
                  a_failing_tcp_service_is_not_green, undo_from_a_problem, follow_an_action,
                  colors_follow_a_recovery, a_canary_is_rolled_back]
