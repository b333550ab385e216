#include "cli/hints.h"

#include <fmt/ranges.h>

#include <algorithm>
#include <array>
#include <optional>
#include <vector>

#include "base/near_miss.h"
#include "cli/client.h"
#include "cli/invocation.h"
#include "cli/output.h"
#include "cli/terminal.h"
#include "model/names.h"
#include "model/peering/service_key.h"
#include "model/policy/authorize.h"
#include "model/policy/rule_source.h"
#include "net/address.h"
#include "net/http/client.h"
#include "net/ip_network.h"
#include "net/loop/loop.h"

namespace mesh::cli {
namespace {

constexpr Duration kHintTimeout = seconds(2);
constexpr std::size_t kHintBytesMax = std::size_t{16} << 20U;
constexpr std::size_t kHintReasonsMax = 3;
constexpr double kFailingInstanceShare = 0.1;

Result<JsonValue> query_for_hint(Client& client, const std::string& path) {
  MESH_TRY_STATUS(client.identify_agent());
  std::optional<Result<net::HttpResponse>> response;
  const Duration timeout = std::min(client.timeout(), kHintTimeout);
  const auto call =
      client.begin(net::HttpMethod::Get, path, timeout,
                   [&response](Result<net::HttpResponse> result) { response = std::move(result); });
  client.loop().run_until([&response] { return response.has_value(); }, timeout);
  if (!response) return error(Code::Timeout, "no response to {}", path);
  if (!response->ok()) return response->error();
  return parse_json((*response)->body, {.size_max = kHintBytesMax});
}

// A service without instances can still be the target of routes.
bool may_be_virtual_service(Client& client, std::string_view name) {
  constexpr auto kKinds = std::to_array<std::string_view>(
      {"service-resolver", "service-router", "service-splitter", "service-defaults"});
  return std::ranges::any_of(kKinds, [&](std::string_view kind) {
    const auto entry = query_for_hint(client, fmt::format("/v1/config/{}/{}?stale", kind, url_escape(name)));
    return entry.ok() || entry.error().code == Code::Timeout;
  });
}

std::string unknown_node_warning(Client& client, std::string_view name) {
  const auto nodes = query_for_hint(client, "/v1/catalog/nodes?stale");
  if (!nodes.ok()) return {};
  std::vector<std::string> names;
  for (const JsonValue& node : nodes->items()) names.push_back(node.string_at("Node"));
  return unknown_name_warning("node", name, std::vector<std::string_view>(names.begin(), names.end()));
}

std::string unknown_service_warning(Client& client, const model::RuleSource& service) {
  // A dot or a colon selects a subset, an instance or a port.
  if (service.name.find_first_of(".:") != std::string_view::npos) return {};
  const std::string peer = service.peer.empty() ? "" : "&peer=" + url_escape(service.peer);
  const auto services = query_for_hint(client, "/v1/catalog/services?stale" + peer);
  if (!services.ok()) return {};
  std::vector<std::string_view> names;
  for (const auto& member : services->members()) names.emplace_back(member.first);
  const std::string warning = unknown_name_warning("service", service.name, names);
  if (warning.empty() || (peer.empty() && may_be_virtual_service(client, service.name))) return {};
  return peer.empty() ? warning : fmt::format("among the imports from {}, {}", service.peer, warning);
}

std::string unknown_endpoint_warning(Client& client, const model::RuleSource& endpoint) {
  if (endpoint.name.empty() || endpoint.name.ends_with('*') || !endpoint.sameness_group.empty()) return {};
  if (model::is_principal_source(endpoint.name)) return {};
  if (!model::is_node_source(endpoint.name)) return unknown_service_warning(client, endpoint);
  if (endpoint.is_qualified()) return {};
  return unknown_node_warning(client, endpoint.name.substr(model::kNodeSourcePrefix.size()));
}

// A rule compares whole names, so it never matches a mesh name, a port or an address.
std::string rule_endpoint_warning(Client& client, std::string_view text) {
  if (model::is_principal_source(text)) return {};  // the servers reject an unknown person
  const auto endpoint = model::RuleSource::parse(text);
  const std::size_t end = endpoint.name.find_first_of(".:");
  if (end == std::string_view::npos || model::is_node_source(endpoint.name))
    return endpoint.is_qualified() ? std::string() : unknown_endpoint_warning(client, endpoint);
  if (net::IpAddress::parse(text).ok() || net::Address::parse(text).ok() || net::IpNetwork::parse(text).ok())
    return fmt::format(
        "this rule has no effect on calls from or to the address '{}'; name a service, or a host as "
        "node/NAME",
        text);
  return fmt::format("this rule has no effect on the service '{0}', because '{1}' is not its name; use '{0}'",
                     text.substr(0, text.size() - endpoint.name.size() + end), text);
}

double rate_at(const JsonValue& row, std::string_view name) { return row.at(name).real().value_or(0); }

Result<JsonValue> last_minute_by(Client& client, const CallPair& pair, std::string_view dimension) {
  return query_for_hint(client,
                        fmt::format("/v1/mesh/traffic/history?source={}&destination={}&since=1m&by={}",
                                    url_escape(model::fold_name(pair.source)),
                                    url_escape(model::fold_name(pair.destination)), dimension));
}

}  // namespace

NameWarnings unknown_name_warnings(Client& client, const CallPair& pair) {
  NameWarnings warnings;
  // A peer's callers are not imported, so their names cannot be checked.
  if (const auto source = model::RuleSource::parse(pair.source); !source.is_qualified())
    warnings.source = unknown_endpoint_warning(client, source);
  if (pair.destination != pair.source)
    warnings.destination = unknown_endpoint_warning(client, model::RuleSource::parse(pair.destination));
  return warnings;
}

NameWarnings rule_name_warnings(Client& client, const CallPair& pair) {
  NameWarnings warnings;
  if (pair.source.find('@') != std::string_view::npos && pair.source.find('/') == std::string_view::npos)
    warnings.source = fmt::format(
        "this rule has no effect on people, because '{0}' names a service; did you mean person/{0}?",
        pair.source);
  else
    warnings.source = rule_endpoint_warning(client, pair.source);
  if (pair.destination != pair.source) warnings.destination = rule_endpoint_warning(client, pair.destination);
  return warnings;
}

void NameWarnings::print() const {
  if (!source.empty()) print_warnings({source});
  if (!destination.empty()) print_warnings({destination});
}

std::string unknown_target_warning(Client& client, std::string_view service) {
  if (model::is_peer_key(service)) return {};
  return unknown_service_warning(client, model::RuleSource::parse(service));
}

std::string unknown_filter_warning(Client& client, std::string_view name) {
  const auto source = model::RuleSource::parse(name);
  if (source.is_qualified() || (!model::is_node_source(name) && name.find('/') != std::string_view::npos))
    return {};
  std::string warning = unknown_endpoint_warning(client, source);
  if (warning.empty()) return {};
  const auto history = query_for_hint(
      client, "/v1/mesh/traffic/history?since=24h&service=" + url_escape(model::fold_name(name)));
  return history.ok() && !history->at("Pairs").items().empty() ? std::string() : warning;
}

void warn_of_unknown_filters(const Command& command, Invocation& run) {
  constexpr auto kFiltering =
      std::to_array<std::string_view>({"connections", "flows", "graph", "tap", "tax", "traffic"});
  if (run.json() || std::ranges::count(kFiltering, command.path) == 0) return;
  std::vector<std::string> names{run.flag("service"), run.flag("to"), run.flag("from"), run.flag("source")};
  if (run.argument_count() != 0) names.push_back(run.argument(0));
  std::erase(names, "");
  if (names.empty()) return;
  // A separate client, because the command chooses the timeout of its own.
  const auto client = run.make_client(kHintTimeout);
  if (!client.ok()) return;
  for (const std::string& name : names)
    if (const std::string warning = unknown_filter_warning(**client, name); !warning.empty())
      print_warnings({warning});
}

bool is_catalog_node(Client& client, std::string_view name) {
  const auto nodes = query_for_hint(client, "/v1/catalog/nodes?stale");
  return nodes.ok() && std::ranges::any_of(nodes->items(), [name](const JsonValue& node) {
           return model::same_name(node.string_at("Node"), name);
         });
}

Error no_such_service(Client& client, std::string_view name) {
  const std::string warning = unknown_target_warning(client, name);
  std::string hint = warning.substr(std::min(warning.size(), warning.rfind("; did you mean")));
  if (is_catalog_node(client, name)) hint = "; that is the name of a node";
  return error(Code::NotFound, "there is no service '{}'{}", name, hint);
}

std::vector<std::string> problem_titles(Client& client, std::string_view service, ProblemScope scope) {
  std::vector<std::string> titles;
  const auto list = query_for_hint(client, "/v1/mesh/problems?service=" + url_escape(service));
  if (!list.ok()) return titles;
  for (const JsonValue& problem : list->at("Problems").items()) {
    const std::string kind = problem.string_at("Kind");
    const bool in_scope =
        kind == "errors" || kind == "slow" || problem.string_at("Rule") == "flapping" ||
        (scope == ProblemScope::CallsOrCritical && problem.string_at("Severity") == "critical");
    if (in_scope && titles.size() < kHintReasonsMax) titles.push_back(problem.string_at("Title"));
  }
  return titles;
}

void warn_of_problems(Invocation& run, std::string_view service, ProblemScope scope) {
  const bool interactive = terminal().interactive;
  if (run.json() || run.has("stale") || run.has("dc") || (run.has("watch") && !interactive)) return;
  const auto client = run.client();
  if (!client.ok()) return;
  for (const std::string& title : problem_titles(**client, service, scope)) {
    const std::string text = printable(title) + "; see 'meshctl problems'";
    if (interactive)
      run.print(paint(Tone::Warning, "warning: " + text) + "\n");
    else
      print_warnings({text});
  }
}

bool has_unreported_hosts(Client& client) {
  const auto problems = query_for_hint(client, "/v1/mesh/problems");
  return !problems.ok() || !problems->at("UnreportedNodes").items().empty();
}

std::string unknown_name_warning(std::string_view kind, std::string_view name,
                                 std::span<const std::string_view> known) {
  if (std::ranges::any_of(known, [name](std::string_view other) { return model::same_name(name, other); }))
    return {};
  const auto nearest = near_miss(name, known);
  return fmt::format("no {} named '{}' is registered or visible to you{}", kind, name,
                     nearest ? fmt::format("; did you mean '{}'?", *nearest) : "");
}

std::string recent_failures(Client& client, const CallPair& pair) {
  const auto history = last_minute_by(client, pair, "reason");
  return history.ok() ? describe_failures(*history) : std::string();
}

std::string describe_failures(const JsonValue& history) {
  const double percent = 100 * rate_at(history.at("Total"), "Errors");
  if (percent <= 0) return {};
  std::vector<std::string> reasons;
  for (const JsonValue& group : history.at("Groups").items()) {
    const std::string name = group.string_at("Name");
    if (rate_at(group, "Errors") <= 0 || name.empty() || reasons.size() == kHintReasonsMax) continue;
    reasons.push_back(name == "CONNECTED" ? "error responses from the application" : printable(name));
  }
  return fmt::format("{} of these calls failed in the last minute{}",
                     percent < 1 ? "less than 1%" : fmt::format("{:.0f}%", percent),
                     reasons.empty() ? "" : fmt::format(" ({})", fmt::join(reasons, ", ")));
}

std::vector<FailingInstance> failing_instances(Client& client, const CallPair& pair) {
  const auto history = last_minute_by(client, pair, "instance");
  if (!history.ok() || find_failing_instances(*history).empty()) return {};
  double revoked = 0;
  if (const auto reasons = last_minute_by(client, pair, "reason"); reasons.ok())
    for (const JsonValue& group : reasons->at("Groups").items())
      if (group.string_at("Name") == "NO_LONGER_ALLOWED") revoked = rate_at(group, "Calls");
  return find_failing_instances(*history, revoked);
}

std::vector<FailingInstance> find_failing_instances(const JsonValue& history, double revoked) {
  std::vector<FailingInstance> found;
  const double all_calls = rate_at(history.at("Total"), "Calls");
  for (const JsonValue& group : history.at("Groups").items()) {
    const std::string name = group.string_at("Name");
    const std::size_t slash = name.rfind('/');
    const double calls = rate_at(group, "Calls");
    const double retried = rate_at(group, "Retried");
    if (slash == std::string::npos || all_calls <= 0 || calls + retried <= 0) continue;
    const double errors = std::max(0.0, calls * rate_at(group, "Errors") - revoked);
    const double failed = (errors + retried) / (calls + retried);
    if (failed < kFailingInstanceShare) continue;
    found.push_back({fmt::format("{} on {}", name.substr(slash + 1), name.substr(0, slash)),
                     fmt::format("{:.0f}% of the attempts on it failed in the last minute, and it handled "
                                 "{:.0f}% of the calls",
                                 100 * failed, 100 * calls / all_calls)});
  }
  return found;
}

}  // namespace mesh::cli
