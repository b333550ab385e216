"""Every view of the UI, with text that it must show for the mesh of shop.py."""

VIEWS = {
    "overview": "req/s",
    "services": "2 of 3 instances",
    "services/payments": "connection pool exhausted",
    "services/payments?by=status": "Retried",
    "services/catalog?tab=routing": "Service.Meta.version == 2",
    "services/catalog?tab=intentions": "storefront",
    "services/catalog?tab=protection": "through the mesh",
    "services/catalog?tab=overhead": "storefront → catalog",
    "services/catalog?tab=library": "Library mode is off",
    "services/catalog?tab=history": "deploy-pipeline",
    "apis": "No APIs",
    "apis?tab=consumers": "No consumers",
    "nodes": "Alive",
    "nodes/shop-c": "10.77.0.13:7005",
    "nodes/shop-c?tab=doctor": "the agent is listening",
    "nodes/shop-c?tab=connections": "checkout → payments",
    "nodes/shop-c?tab=history": "service:payments",
    "peers": "No peers",
    "graph": "req/s",
    "graph?group=*&selected=cart → redis": "Tap requests",
    "graph?selected=reports → orders": "DENIED_BY_DEFAULT",
    "graph?service=checkout&selected=payments": "connection pool exhausted",
    "traffic": "checkout → payments",
    "traffic?tab=tap&node=shop-c": "POST /charges",
    "traffic?tab=tap&destination=payments": "POST /charges",
    "traffic?source=checkout&destination=payments&by=path": "/charges",
    "traffic?tab=overhead": "storefront → cart",
    "explain": "POST /orders",
    "explain?source=search&destination=catalog&path=/products": "Evaluated on shop-c",
    "history": "deploy-pipeline",
    "history?tab=state&at=1s&kind=intention": "cart → redis",
    "history?tab=diff": "Enter a time",
    "intentions": "postgres",
    "intentions?tab=audits": "No audited calls",
    "intentions?tab=grants": "No grants",
    "intentions?tab=suggestions": "All calls",
    "intentions?tab=suggestions&scope=paths": "POST /charges",
    "config?kind=service-splitter&name=catalog": "deploy-pipeline",
    "kv?prefix=config/checkout/&key=config/checkout/limits.json": "max_items",
    "cluster": "in effect on 3 of 3 nodes",
    "cluster?tab=certificates": "CN=meshd root",
    "cluster?tab=migration": "No migration has been started",
    "access": "global-management",
    "access?tab=policy": "builtin/global-read-only",
    "access?tab=role": "No roles yet",
}

# view, button, text in the dialog
DIALOGS = [("explain?source=reports&destination=orders", "Allow…", "Newly allowed"),
           ("config", "New entry", "new service-defaults"), ("overview", "Undo…", "Reason"),
           ("kv?key=config/checkout/limits.json", "Edit", "Load from a file"),
           ("access", "New token", "global-management"), ("intentions?tab=grants", "New grant", "Duration"),
           ("services/search", "Drain…", "without a healthy instance"), ("nodes", "Add a node…", "join"),
           ("services/catalog?tab=protection", "Observe…", "Planned changes"),
           ("services", "SearchCtrl K", "Overview")]


def visit_views(browser):
    """Yields the name of each view once it has loaded."""
    for view, text in VIEWS.items():
        browser.open(view, text)
        browser.gone(".loading")
        yield view


def visit_dialogs(browser):
    for view, button, text in DIALOGS:
        browser.open(view)
        browser.click(button)
        browser.see(text)
        yield f"dialog {button}"
        browser.click("Close")
