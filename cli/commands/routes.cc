// Where requests would go, by the data plane's own code and without traffic.
#include <fmt/ranges.h>

#include "cli/commands/commands.h"
#include "cli/commands/policy.h"
#include "model/policy/authorize.h"
#include "model/plan/config_entries.h"
#include "cli/invocation.h"
#include "cli/output.h"
#include "model/plan/default_host.h"
#include "model/routing/gateway.h"
#include "model/routing/route_text.h"
#include "model/routing/routed_path.h"
#include "model/telemetry/checks.h"
#include "model/telemetry/finding.h"

namespace mesh::cli {
namespace {

using model::RouteChain;
using Headers = std::vector<std::pair<std::string, std::string>>;

// Lists omit the entries that ACLs hide, which would look like a destination without routes.
Status check_routes_visible(Client& client, const std::string& to) {
  const bool is_gateway = model::is_gateway_listener(to);
  const auto read = client.call(net::HttpMethod::Get, is_gateway ? "/v1/config/http-route" : "/v1/config/service-router/" + url_escape(to));
  if (read.ok() && read->headers.get("X-Consul-Results-Filtered-By-ACLs")) print_warnings({"ACLs hide some gateway routes; mesh:read shows them all"});
  return !read.ok() && read.error().code == Code::Denied ? read.error() : Status();
}

Result<model::Catalog> catalog_to_try(Invocation& run, const std::string& to) {
  MESH_TRY(client, run.client());
  MESH_TRY_STATUS(check_routes_visible(*client, to));
  MESH_TRY(present, present_entries(*client));
  if (!run.has("file")) return present.catalog;
  MESH_TRY(file, policy_file_at(run.flag("file")));
  return catalog_with(present.catalog, whole_entries(file, present.entries));
}

// to: a service, or GATEWAY:PORT. Never null.
Result<std::shared_ptr<const RouteChain>> chain_to(const model::Catalog& catalog, const std::string& to) {
  const std::string name = to.substr(0, to.find(':'));
  std::vector<std::string> known;
  for (const model::GatewayPort& port : model::gateway_ports(catalog, name)) {
    known.push_back(fmt::format("{}:{}", name, port.port));
    if (known.back() != to) continue;
    if (port.chain) return port.chain;
    return error(Code::Invalid, "{} forwards TCP connections to {} and has no HTTP routes; use 'meshctl explain {} {}'", to, port.leads_to, name, port.leads_to);
  }
  if (!known.empty()) return error(Code::NotFound, "{} is a gateway; specify its port, as in {}", name, fmt::join(known, " or "));
  if (name != to) return error(Code::NotFound, "there is no gateway {}; specify a service without a port", name);
  return RouteChain::of(catalog, name);
}

std::string canary_line(const model::Catalog& catalog, const std::string& service) {
  const model::ConfigEntry* const splitter = catalog.config_entry(model::ConfigKind::ServiceSplitter, service);
  if (splitter == nullptr || !splitter->canary_status || splitter->canary_status->history.empty()) return {};
  const model::CanaryStatus& status = *splitter->canary_status;
  return fmt::format("canary: {}, at {:.4g} %: {}\n", enum_text(status.state), status.weight, printable(status.history.back().reason));
}

// Routes may be written before their service runs, so it is no error.
std::string unknown_line(Invocation& run, const std::string& to) {
  auto client = run.client();
  const auto services = client.ok() ? (*client)->get_json("/v1/catalog/services?registered") : Result<JsonValue>(client.error());
  if (!services.ok() || to.find(':') != std::string::npos) return {};
  const bool known = std::any_of(services->members().begin(), services->members().end(), [&](const auto& one) { return model::same_name(one.first, to); });
  return known ? std::string() : fmt::format("no instance of {} is registered; see 'meshctl services list'\n", printable(to));
}

Status show_routes(Invocation& run) {
  MESH_TRY(catalog, catalog_to_try(run, run.argument(0)));
  MESH_TRY(chain, chain_to(catalog, run.argument(0)));
  Table table({"HOST", "REQUESTS", "DESTINATION"});
  JsonList list;
  std::vector<RouteChain::Site> sites = chain->sites();
  if (sites.empty() || !sites.back().host.empty()) sites.push_back({{}, chain});
  for (const RouteChain::Site& site : sites) {
    for (const RouteChain::Rule& rule : listed_rules(*site.chain)) {
      const std::string host = site.host.empty() ? "*" : site.host;
      const std::vector<std::string> filters = describe_filters(rule);
      table.add({host, describe_match(rule), fmt::format("{}{}{}", describe_ways(rule), filters.empty() ? "" : "; ", fmt::join(filters, "; "))});
      list.push_back(JsonValue(JsonMembers{{"Host", JsonValue(host)}, {"Match", JsonValue(describe_match(rule))}, {"Ways", JsonValue(describe_ways(rule))}, {"Filters", json_list(filters)}}));
    }
  }
  run.show(JsonValue(std::move(list)), table.text() + canary_line(catalog, run.argument(0)) + unknown_line(run, run.argument(0)));
  return {};
}

Result<Headers> headers_given(const Invocation& run) {
  Headers out;
  for (const std::string& header : run.flags("header")) {
    MESH_TRY(field, model::parse_header(header));
    out.push_back(std::move(field));
  }
  return out;
}

struct RouteReport {
  JsonMembers json;
  std::string text;
};

// A row for each share: who gets it, and as what.
RouteReport shares_report(const RouteChain& chain, const RouteChain::Rule& rule, const model::HttpFacts& request) {
  Table table({"SHARE", "TO", "AS", "HEADERS", "BY"});
  JsonList list;
  for (std::size_t i = 0; i < rule.shares.size(); ++i) {
    const model::RouteWay& way = *rule.shares[i].way;
    const double percent = rule.percent(i);
    const auto path = model::routed_path(chain, way, request);
    const std::string sent = path.ok() ? fmt::format("{} {}{}{}", request.method, path->value_or(std::string(request.sent_path())), request.query.empty() ? "" : "?", request.query) : "404: " + path.error().message;
    Headers headers;
    for (const auto [name, value] : request.headers) headers.emplace_back(name, value);
    change(headers, way.request_headers);
    std::vector<std::string> lines;
    for (const auto& [name, value] : headers) lines.push_back(fmt::format("{}: {}", name, value));
    table.add({fmt::format("{:.4g} %", percent), describe(way.targets), sent, fmt::format("{}", fmt::join(lines, ", ")), way.told.empty() ? "no route" : way.told});
    list.push_back(JsonValue(JsonMembers{{"Percent", JsonValue(percent)}, {"To", JsonValue(way.targets.front().text())}, {"Request", JsonValue(sent)},
                                         {"Headers", json_list(lines)}, {"By", JsonValue(way.told)}}));
  }
  return {JsonMembers{{"Shares", JsonValue(std::move(list))}}, table.text()};
}

// Filters need keys and compiled contracts, so only an agent can run them.
Result<model::Diagnosis> explain_at_agent(Invocation& run, const std::string& from) {
  if (run.has("file")) return error(Code::Unsupported, "apply the file first");
  MESH_TRY(client, run.client());
  MESH_TRY(node, remote_node_query(run, *client));
  std::string query = fmt::format("source={}&destination={}&method={}&path={}{}", url_escape(from.empty() ? model::node_source("any") : from),
                                  url_escape(run.flag("to")), url_escape(run.argument(0)), url_escape(run.argument(1)), node);
  for (const std::string& header : run.flags("header")) query += "&header=" + url_escape(header);
  auto response = client->get_json("/v1/mesh/explain?" + query);
  if (!response.ok() && response.error().code == Code::Denied && node.empty())
    if (auto own = client->get_json("/v1/mesh/explain/route?" + query); own.ok()) response = std::move(own);
  MESH_TRY(diagnosis, response.ok() ? read_response<model::Diagnosis>(*response) : response.error());
  for (const model::Finding& step : diagnosis.findings) {
    if (step.check == "routes") return diagnosis;
    if (step.check == "listener" && step.level == model::FindingLevel::Error) return error(Code::NotFound, "{} {}; pass a host of the gateway as --node", step.where, step.what);
  }
  return error(Code::NotFound, "the agent does not route {}; see 'meshctl explain'", run.flag("to"));
}

// The agent's findings on the rule's filters, and the response that one of them generates.
void add_filters(const RouteChain::Rule& rule, const Result<model::Diagnosis>& explained, RouteReport& report) {
  std::vector<std::string> filters;
  std::vector<std::string> responses;
  if (explained.ok()) {
    const std::string& route = std::ranges::find(explained->findings, model::CheckName("routes"), &model::Finding::check)->where;
    for (const model::Finding& step : explained->findings) {
      if (step.check == "response") responses.push_back(step.what);
      else if (step.where == route && step.check != "routes") filters.push_back(step.what);
    }
  } else {
    filters = describe_filters(rule);
  }
  for (const std::string& filter : filters) report.text += fmt::format("filter: {}\n", printable(filter));
  for (const std::string& response : responses) report.text += fmt::format("response: {}\n", printable(response));
  report.json.emplace_back("Filters", json_list(filters));
  report.json.emplace_back("Responses", json_list(responses));
  if (explained.ok() || filters.empty()) return;
  report.text += fmt::format("the filters were not run: {}\n", printable(explained.error().message));
  report.json.emplace_back("FiltersNotRun", JsonValue(explained.error().message));
}

Status test_route(Invocation& run) {
  const std::string to = run.flag("to");
  if (to.empty()) return error(Code::Invalid, "'routes test' needs --to SERVICE, or --to GATEWAY:PORT");
  const std::string_view target = run.argument(1);
  const std::string_view sent = model::target_path(target);
  const auto normal = model::normal_path(sent);
  if (!sent.starts_with('/')) return normal.error();
  MESH_TRY(headers, headers_given(run));
  MESH_TRY(catalog, catalog_to_try(run, to));
  MESH_TRY(chain, chain_to(catalog, to));
  if (model::host_of(headers).empty()) {
    const auto host = model::default_host(*chain);
    if (!host.ok()) return error(Code::Invalid, "{} {}", to, host.error().message);
    if (!host->empty()) headers.emplace_back("host", *host);
  }
  const std::string from = run.flag("from", to.find(':') == std::string::npos ? std::string() : to.substr(0, to.find(':')));
  const model::HttpFacts request{run.argument(0), normal.ok() ? *normal : sent, headers, model::target_query(target), nullptr, from, {}, sent};
  const RouteChain& site = chain->site_for(request);
  const RouteChain::Rule& rule = site.rule_for(request);
  if (const auto path = model::routed_path(site, *rule.shares.front().way, request); !path.ok() && path.error().code == Code::Invalid) return path.error();
  RouteReport report = answers_itself(rule.route->destination)
                      ? RouteReport{JsonMembers{{"Answer", JsonValue(describe_ways(rule))}}, fmt::format("it {}\n", printable(describe_ways(rule)))}
                      : shares_report(site, rule, request);
  add_filters(rule, explain_at_agent(run, from), report);
  run.show(JsonValue(std::move(report.json)), report.text);
  if (!run.json()) run.print(unknown_line(run, to));
  return {};
}

}  // namespace

std::vector<Command> routes_commands() {
  const Flag file{.name = "file", .value = "FILE", .help = "preview with this file applied (also -f)", .letter = "f"};
  return {{.path = "routes show",
           .summary = "List a service's or gateway's routes in matching order",
           .arguments = {{.name = "DESTINATION", .help = "a service, or GATEWAY:PORT"}},
           .flags = {file},
           .examples = {{"meshctl routes show web", "show the combined effect of the router, splitter and resolver"}},
           .run = show_routes},
          {.path = "routes test",
           .summary = "Show how a request would be routed, without sending it",
           .details = "Also runs the route's filters on the request headers, and shows any response that they\n"
                      "generate. For a gateway, run it on one of the gateway's hosts or pass --node. With --file,\n"
                      "filters are listed but not run. Use 'meshctl explain' to check intentions and health.",
           .arguments = {{.name = "METHOD", .help = "HTTP method, such as GET"}, {.name = "PATH", .help = "request path and optional query"}},
           .flags = {{.name = "to", .value = "NAME", .help = "destination service, or GATEWAY:PORT"},
                     {.name = "from", .value = "NAME", .help = "source service, or node/NAME (default: the gateway, or a caller that no route names)"},
                     {.name = "header", .value = "NAME:VALUE", .help = "request header; repeatable (also -H)", .repeated = true, .letter = "H"},
                     file,
                     remote_node_flag()},
           .examples = {{"meshctl routes test GET /admin/users --from shop --to web", "test the current routes"},
                        {"meshctl routes test GET / --to edge:8443 -H host:shop.example.com -f edge.yaml", "test routes before applying them"}},
           .run = test_route}};
}

}  // namespace mesh::cli
