"""The pages of an API gateway, an ingress gateway and a terminating gateway."""

import json
import re
from pathlib import Path

from harness import expect

SERVICES = [{"name": "gw", "ingress": [{"gateway": "127.0.0.1"}]},
            {"name": "door", "ingress": [{"gateway": "127.0.0.1"}]}]
ENTRIES = [
    {"Kind": "api-gateway", "Name": "gw", "Listeners": [
        {"Name": "public", "Port": 8443, "Protocol": "http",
         "TLS": {"Certificates": [{"Kind": "inline-certificate", "Name": "site"}]}}]},
    {"Kind": "http-route", "Name": "products", "Parents": [{"Name": "gw"}], "Rules": [
        {"Matches": [{"Path": {"Match": "prefix", "Value": "/products"}}],
         "Services": [{"Name": "catalog"}]}]},
    {"Kind": "ingress-gateway", "Name": "door", "Listeners": [
        {"Port": 8444, "Services": [{"Name": "redis"}]}]},
    {"Kind": "terminating-gateway", "Name": "egress", "Services": [
        {"Name": "billing", "CAFile": "/etc/billing-ca.pem", "SNI": "billing.test"}]},
]


def certificate_entry(host):
    certificate, key = host.path("site.crt"), host.path("site.key")
    host.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes",
              "-days", "20", "-subj", "/CN=site", "-addext", "subjectAltName=DNS:shop.test",
              "-out", certificate, "-keyout", key])
    return {"Kind": "inline-certificate", "Name": "site", "Certificate": Path(certificate).read_text(),
            "PrivateKey": Path(key).read_text()}


def gateway_pages(shop, page):
    agent = shop.agent
    agent.add_service_file("gateways", json.dumps({"services": SERVICES}))
    agent.ctl("reload")
    shop.set_intention("gw", "catalog", "allow")
    for entry in [certificate_entry(agent.host), *ENTRIES]:
        shop.api.put("/v1/config", entry)
    page.open("services/gw", "public 127.0.0.1:8443 HTTP Any Terminated", "/products* catalog products",
              "shop.test", "in 20 days")

    def backend_has_a_rate():
        agent.curl("https://127.0.0.1:8443/products/1", "--insecure", check=False)
        return re.search(r"catalog \S+ req/s", page.text())
    page.wait("traffic to the backend", backend_has_a_rate)
    for wrong in ("No traffic", "gw:8443", f"{agent.host.address}:0"):
        expect(wrong not in page.text(), f"the page shows {wrong!r}")
    violations = page.violations()
    expect(not violations, "\n".join(violations))
    page.click("Routing")
    page.gone(".table[aria-label=Backends]")
    page.see("/products*")
    expect("TCP traffic" not in page.text(), "the gateway is shown as its own destination")
    page.open("services/door", "127.0.0.1:8444 TCP", "All connections redis")
    page.open("services/egress", "billing TLS billing.test /etc/billing-ca.pem")
    agent.remove_service_file("gateways")
    agent.ctl("reload")
