#include "model/service/prepared_query.h"

#include "base/ascii.h"
#include "base/text/interpolate.h"
#include "base/text/regex.h"
#include "base/text/time_text.h"
#include "model/names.h"

namespace mesh::model {

MESH_MESSAGE_TABLE(QueryTarget, MESH_QUERY_TARGET_FIELDS)
MESH_MESSAGE_TABLE(QueryFailover, MESH_QUERY_FAILOVER_FIELDS)
MESH_MESSAGE_TABLE(ServiceQuery, MESH_SERVICE_QUERY_FIELDS)
MESH_MESSAGE_TABLE(QueryTemplate, MESH_QUERY_TEMPLATE_FIELDS)
MESH_MESSAGE_TABLE(QueryDns, MESH_QUERY_DNS_FIELDS)
MESH_MESSAGE_TABLE(PreparedQuery, MESH_PREPARED_QUERY_FIELDS)

namespace {

struct QueryVariables {
  std::string_view full, prefix;
  std::vector<std::string_view> groups{};

  [[nodiscard]] std::optional<std::string_view> value_of(std::string_view name) const {
    if (name == "name.full") return full;
    if (name == "name.prefix") return prefix;
    if (name == "name.suffix") return full.substr(std::min(prefix.size(), full.size()));
    if (name == "agent.segment") return "";
    constexpr std::string_view kMatch = "match(";
    if (name.size() != kMatch.size() + 2 || !name.starts_with(kMatch) || !is_digit(name[kMatch.size()]) || !name.ends_with(')')) return std::nullopt;
    const auto group = static_cast<std::size_t>(name[kMatch.size()] - '0');
    return group < groups.size() ? groups[group] : "";
  }

  // What is filled in is not looked at again.
  [[nodiscard]] Status fill(std::string& text) const {
    auto expanded = interpolate(text, [this](std::string_view name) { return value_of(name); });
    if (!expanded.ok())
      return error(Code::Invalid, "Service: {}; use name.full, name.prefix, name.suffix or match(N)",
                   expanded.error().message);
    text = std::move(*expanded);
    return {};
  }
};

Status check_query_sites(const PreparedQuery& query) {
  const ServiceQuery& selection = query.selection;
  const QueryFailover& failover = selection.failover;
  if (!failover.targets.empty() && (failover.nearest != 0 || !failover.datacenters.empty()))
    return error(Code::Invalid, "Targets cannot be populated with NearestN or Datacenters");
  if (!selection.sameness_group.empty() && (!selection.peer.empty() || failover != QueryFailover{}))
    return error(Code::Invalid, "Service.SamenessGroup cannot be combined with Peer or Failover");
  std::vector<std::string_view> names{selection.peer, selection.sameness_group};
  for (const QueryTarget& target : failover.targets) {
    if (target.site().empty()) return error(Code::Invalid, "Service.Failover.Targets: specify Peer or Datacenter");
    names.emplace_back(target.peer);
  }
  for (const std::string_view name : names)
    if (!name.empty() && !is_dns_label(name) && !query.is_template())
      return error(Code::Invalid, "\"{}\" is not a valid Peer or SamenessGroup; use letters, digits and hyphens", name);
  return {};
}

}  // namespace

bool has_peer_fields(const PreparedQuery& query) {
  const ServiceQuery& selection = query.selection;
  return !selection.peer.empty() || !selection.sameness_group.empty() || !selection.failover.targets.empty();
}

Status check_query(const PreparedQuery& query) {
  if (encode(query).size() > kQueryBytesMax) return error(Code::Invalid, "the query exceeds {} bytes", kQueryBytesMax);
  if (const std::string fault = text_fault(query.name, kServiceNameMax); !fault.empty()) return error(Code::Invalid, "Name {}", fault);
  if (query.selection.service.empty()) return error(Code::Invalid, "Must provide a Service name to query");
  if (query.is_template() && query.pattern.type != "name_prefix_match") return error(Code::Invalid, "Template.Type: only name_prefix_match is supported");
  if (!query.dns.ttl.empty() && parse_go_duration(query.dns.ttl).value_or(Duration(-1)) < Duration{})
    return error(Code::Invalid, "DNS.TTL: \"{}\" is not a duration such as 10s", query.dns.ttl).because(ErrorCause::InvalidDuration);
  MESH_TRY_STATUS(render_query(query, query.name));
  return check_query_sites(query);
}

Result<PreparedQuery> render_query(const PreparedQuery& query, std::string_view name) {
  PreparedQuery out = query;
  if (!query.is_template()) return out;
  QueryVariables variables{name, query.name};
  if (!query.pattern.regexp.empty()) {
    MESH_TRY(regex, Regex::compile(query.pattern.regexp).context("Template.Regexp"));
    variables.groups = regex.groups_in(name);
  }
  ServiceQuery& selection = out.selection;
  std::vector<std::string*> texts{&selection.service, &selection.near, &selection.peer, &selection.sameness_group};
  for (QueryTarget& target : selection.failover.targets) texts.insert(texts.end(), {&target.peer, &target.datacenter});
  for (auto* list : {&selection.tags, &selection.ignored_checks, &selection.failover.datacenters})
    for (std::string& text : *list) texts.push_back(&text);
  for (auto* pairs : {&selection.node_meta, &selection.service_meta})
    for (auto& [key, text] : *pairs) texts.push_back(&text);
  for (std::string* text : texts) MESH_TRY_STATUS(variables.fill(*text));
  if (query.pattern.remove_empty_tags) std::erase(selection.tags, "");
  return out;
}

}  // namespace mesh::model
