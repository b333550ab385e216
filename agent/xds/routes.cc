// Route configurations. The field numbers are those of envoy.config.route.v3.
//
// gRPC implements only a part of that API. If a route needs more to select, block or sanitize calls, those
// calls fail. Other settings are ignored. Both cases are noted for `explain`.
#include <fmt/ranges.h>

#include <algorithm>
#include <cctype>
#include <optional>
#include <utility>

#include "agent/proxy/http/request.h"
#include "agent/xds/translation.h"
#include "model/routing/route_text.h"

namespace mesh::agent::xds {
namespace {

constexpr std::uint32_t kGrpcRetriesMax = 4;  // clients make at most five attempts
// The C core measures a call's start from an epoch that is 1 to 2 s earlier than that of its clock.
constexpr std::uint64_t kCoreTimeoutSkewSeconds = 2;
constexpr std::pair<std::uint32_t, std::string_view> kRetryConditions[] = {{1, "cancelled"},
                                                                           {4, "deadline-exceeded"},
                                                                           {8, "resource-exhausted"},
                                                                           {13, "internal"},
                                                                           {14, "unavailable"}};

Proto failing_action() { return Proto().text(1, kFailingCluster); }

// JavaScript has no inline flags, so case is ignored letter by letter.
std::string literal_pattern(std::string_view text, bool ignore_case) {
  std::string out;
  for (const char c : text) {
    const auto byte = static_cast<unsigned char>(c);
    if (ignore_case && std::isalpha(byte) != 0)
      out += {'[', static_cast<char>(std::tolower(byte)), static_cast<char>(std::toupper(byte)), ']'};
    else if (std::string_view("\\^$.|?*+()[]{}").find(c) != std::string_view::npos)
      out += {'\\', c};
    else
      out += c;
  }
  return out;
}

// Some clients anchor the expression without grouping it.
Proto regex_matcher(std::string_view pattern) { return Proto().text(2, fmt::format("(?:{})", pattern)); }

// Clients route before they add transport headers, and disagree on inverted matches of a missing header.
std::optional<Proto> header_matcher(const model::HeaderMatch& header) {
  const std::string name = model::fold_name(header.name);
  if (header.invert || name == "host" || name == "te" || name == "user-agent" || name == "content-type" ||
      name.starts_with("grpc-") || name.ends_with("-bin"))
    return std::nullopt;
  Proto out;
  out.text(1, name);
  if (header.present) return out.number(7, 1);
  if (!header.regex.empty()) return out.message(11, regex_matcher(header.regex));
  if (!header.ignore_case && !header.exact.empty()) return out.text(4, header.exact);
  const bool open_start = !header.suffix.empty() || !header.contains.empty();
  const bool open_end = !header.prefix.empty() || !header.contains.empty();
  const std::string text = header.exact + header.prefix + header.suffix + header.contains;  // one is set
  const std::string pattern = literal_pattern(text, header.ignore_case);
  return out.message(11, regex_matcher((open_start ? ".*" : "") + pattern + (open_end ? ".*" : "")));
}

// The shares of a route have one action, so it gets the strictest settings of their services.
void restrict_to(model::ServiceHttp& common, const model::ServiceHttp& other) {
  if (common.timeout == Duration{} || (other.timeout != Duration{} && other.timeout < common.timeout))
    common.timeout = other.timeout;
  common.retries = std::min(common.retries, other.retries);
  std::erase_if(common.retry_on,
                [&other](std::uint32_t status) { return std::ranges::count(other.retry_on, status) == 0; });
}

void add_timeout_and_retries(Proto& action, const model::ServiceHttp& http, Library library) {
  std::vector<std::string_view> conditions;
  for (const auto& [status, name] : kRetryConditions)
    if (std::ranges::count(http.retry_on, status) != 0) conditions.push_back(name);
  if (http.retries != 0 && !conditions.empty())  // retry_policy{retry_on, num_retries}
    action.message(9, Proto()
                          .text(1, fmt::format("{}", fmt::join(conditions, ",")))
                          .wrapped(2, std::min(http.retries, kGrpcRetriesMax)));
  if (http.timeout <= Duration{}) return;
  constexpr std::uint64_t kNanosPerSecond = 1'000'000'000;
  const auto nanos = static_cast<std::uint64_t>(nanoseconds(http.timeout).count());
  const std::uint64_t skew = library == Library::Core ? kCoreTimeoutSkewSeconds : 0;
  const Proto duration = Proto().number(1, nanos / kNanosPerSecond + skew).number(2, nanos % kNanosPerSecond);
  action.message(36, Proto().message(1, duration));  // max_stream_duration
}

bool has_retry_condition(std::uint32_t status) {
  return std::ranges::any_of(kRetryConditions, [status](const auto& known) { return known.first == status; });
}

bool replaces_headers(const model::HeaderChangeList& list) {
  return std::ranges::any_of(list, [](const auto& one) { return !one->remove.empty() || !one->set.empty(); });
}

using NamedSettings = std::vector<std::pair<bool, std::string_view>>;  // whether it is set, and its name

// xDS expresses no filter. Calls must not bypass a security field, but CORS restricts only browsers.
void add_filter_settings(const model::RouteWay& way, bool restrictions, NamedSettings& out) {
  if (way.acts == nullptr) return;
#define MESH_ADD_FILTER_SETTING(number, type, member, json, help, flags, feature) \
  if (((feature).security && std::string_view(json) != "CORS") == restrictions)   \
    out.emplace_back(way.acts->member != decltype(way.acts->member){}, json);
  MESH_ROUTE_FILTER_FIELDS(MESH_ADD_FILTER_SETTING)
#undef MESH_ADD_FILTER_SETTING
}

}  // namespace

Resource Translation::routes(const std::string& name) && {
  const std::string service = model::fold_name(name);
  Proto host = Proto().text(1, name).text(2, "*");
  Proto failing = host;
  failing.message(3, Proto().message(1, Proto().text(1, "/")).message(2, failing_action()));
  for (const Rule& rule : rules_of(service)) {
    const std::string where = fmt::format("{} {}", service, describe_match(rule));
    Proto condition;
    const Match kind = match(rule, name, where, condition);
    if (kind == Match::Never) continue;
    const Proto then = kind == Match::Exact ? action(rule, where) : failing_action();
    host.message(3, Proto().message(1, condition).message(2, then));
  }
  const bool too_large = host.bytes().size() > kRoutesBytesMax;
  if (too_large) note(true, service, fmt::format("its routes exceed {} bytes", kRoutesBytesMax));
  if (too_large) out_.clusters.clear();
  out_.body = Proto().text(1, name).message(2, out_.clusters.empty() ? failing : host).bytes();
  return std::move(out_);
}

// The path of every call starts with a slash.
Bytes unmatched_routes(const std::set<std::string>& clusters) {
  Proto host;
  for (const std::string& cluster : clusters)
    host.message(3, Proto().message(1, Proto().text(2, "unmatched")).message(2, Proto().text(1, cluster)));
  return host.bytes();
}

std::vector<model::RouteChain::Rule> Translation::rules_of(const std::string& service) {
  if (!model::is_mesh_name(service)) return {};
  const auto chain = find_chain(snapshot_, service);
  const auto known = may_call(service) ? read({service}) : nullptr;
  const bool is_tcp = known != nullptr && !known->ports.empty() && !known->http_ports.contains("");
  if (chain != nullptr && !is_tcp) return chain->rules();
  const Targets targets = chain != nullptr ? chain->targets() : Targets{{service}};
  if (targets.empty()) return {};
  const auto way = std::make_shared<const model::RouteWay>(model::RouteWay{targets, {}});
  return {Rule{nullptr, std::make_shared<const model::ServiceRoute>(), {{model::RouteChain::kDraws, way}}}};
}

// Wider: `out` lacks a condition, so it matches more calls than the rule does.
Translation::Match Translation::match(const Rule& rule, const std::string& host, const std::string& where,
                                      Proto& out) {
  const model::HttpMatch& http = rule.route->match.http;
  const auto& hosts = rule.route->match.hosts;
  const bool allows_post = http.methods.empty() || std::ranges::count(http.methods, "POST") != 0;
  if (!rule.is_for(caller_) || !allows_post || !http.query_param.empty()) return Match::Never;
  if (!hosts.empty() && std::ranges::none_of(hosts, [&host](const std::string& one) {
        return model::host_matches(one, host);
      })) {
    note(false, where, fmt::format("the route does not apply, because its Hosts do not include {}", host));
    return Match::Never;
  }
  if (!http.path_regex.empty())
    out.message(10, regex_matcher(http.path_regex));
  else if (!http.path_exact.empty())
    out.text(2, http.path_exact);
  else
    out.text(1, http.path_prefix.empty() ? "/" : http.path_prefix);
  if (http.case_insensitive && http.path_regex.empty()) out.wrapped(4, 0);  // case_sensitive
  Match kind = Match::Exact;
  for (const model::HeaderMatch& header : http.header) {
    if (const auto matcher = header_matcher(header)) {
      out.message(6, *matcher);
      continue;
    }
    kind = Match::Wider;
    note(true, where,
         fmt::format(
             "xDS cannot express the {}match on header {}, so calls that meet the other conditions fail",
             header.invert ? "inverted " : "", header.name));
  }
  return kind;
}

namespace {

bool can_hash(const model::HashPolicy& policy) { return policy.source_ip || policy.field == "header"; }

// A client's channel stands in for its address.
void add_hash_policies(Proto& action, const std::vector<model::HashPolicy>& policies) {
  for (const model::HashPolicy& policy : policies) {
    if (!can_hash(policy)) continue;
    Proto one = policy.source_ip ? Proto().message(6, Proto().text(1, "io.grpc.channel_id"))
                                 : Proto().message(1, Proto().text(1, model::fold_name(policy.field_value)));
    action.message(15, one.number(4, policy.terminal ? 1 : 0));  // hash_policy
  }
}

}  // namespace

Proto Translation::action(const Rule& rule, const std::string& where) {
  std::map<std::string, std::uint32_t> weights;  // by cluster
  std::optional<model::ServiceHttp> common;
  const model::RouteWay* hashed = nullptr;
  std::uint32_t draws = 0;
  for (const model::RouteChain::Share& share : rule.shares) {
    const std::uint32_t start = std::exchange(draws, std::max(share.draws_end, draws));
    if (draws == start) continue;
    const model::RouteWay& way = *share.way;
    const std::string cluster =
        is_expressible(way, where) ? cluster_for(way.targets, where) : std::string(kFailingCluster);
    weights[cluster] += draws - start;
    if (cluster == kFailingCluster) continue;
    if (hashed == nullptr && !way.sticky_by.empty()) hashed = &way;
    const auto merged = proxy::merge_settings(read(way.targets.front()).get(), &way);
    const model::ServiceHttp http = merged != nullptr ? *merged : model::ServiceHttp{};
    note_settings(http, where);
    if (!common) common = http;
    if (http.timeout != common->timeout || http.retries != common->retries ||
        http.retry_on != common->retry_on)
      note(false, where, "all shares of the split get the shortest timeout and only their common retries");
    restrict_to(*common, http);
  }
  if (!common) return failing_action();
  Proto out;
  if (weights.size() == 1) {
    out.text(1, weights.begin()->first);
  } else {
    Proto split;
    for (const auto& [cluster, weight] : weights)
      split.message(1, Proto().text(1, cluster).wrapped(2, weight));
    out.message(3, split.wrapped(3, draws));  // weighted_clusters{clusters, total_weight}
  }
  add_timeout_and_retries(out, *common, library_);
  if (hashed != nullptr) add_hash_policies(out, hashed->sticky_by);
  return out;
}

bool Translation::is_expressible(const model::RouteWay& way, const std::string& where) {
  const model::RouteFault fault = way.acts != nullptr ? way.acts->fault : model::RouteFault{};
  NamedSettings required = {
      {way.acts != nullptr && answers_itself(*way.acts), "DirectResponse or RequestRedirect"},
      {fault.abort && fault.abort->percentage.value_or(100) >= 100, "a Fault that aborts every call"},
      {!way.prefix_rewrite.empty(), "PrefixRewrite"},
      {!way.request_headers.empty(), "RequestHeaders"},
      {replaces_headers(way.response_headers), "ResponseHeaders"}};
  add_filter_settings(way, /*restrictions=*/true, required);
  bool expressible = true;
  for (const auto& [is_set, name] : required) {
    if (!is_set) continue;
    expressible = false;
    note(true, where, fmt::format("xDS cannot express {}, so these calls fail", name));
  }
  if (!expressible) return false;
  NamedSettings ignored = {{fault != model::RouteFault{}, "Fault"},
                           {way.mirror != nullptr, "RequestMirror"},
                           {!way.response_headers.empty(), "ResponseHeaders"},
                           {!std::ranges::all_of(way.sticky_by, can_hash), "A cookie or query hash policy"},
                           {way.priority != model::Priority::Normal, "Priority"}};
  add_filter_settings(way, /*restrictions=*/false, ignored);
  for (const auto& [is_set, name] : ignored)
    if (is_set) note(false, where, fmt::format("{} is not applied", name));
  if (!way.canaries.empty())
    note(false, where, "calls follow the canary's weight, but do not count in its analysis");
  return true;
}

// A failover target does not replace a first target that the caller may not call.
std::string Translation::cluster_for(const Targets& targets, const std::string& where) {
  std::vector<std::string> names;
  for (const model::RouteTarget& target : targets) {
    const bool first = &target == &targets.front();
    const std::string name = target.text();
    if (!target.datacenter.empty()) {
      note(first, name, "is in a peered cluster, which only the proxy can reach");
    } else if (!model::is_mesh_name(target.service) || !may_call(target.service)) {
      note(first, name, fmt::format("is hidden from {}, which may not call it", caller_),
           fmt::format("add an intention that allows {} to call it, or route to another service", caller_));
    } else if (names.size() == kTargetsMax) {
      note(false, where, fmt::format("only the first {} failover targets are used", kTargetsMax));
    } else {
      const auto known = read(target);
      if (known != nullptr && known->balancer == model::Balancer::Random)
        note(false, name, "gRPC has no policy random, so calls use round_robin");
      if (known != nullptr && known->balancer == model::Balancer::LeastRequest)
        note(false, name, "gRPC libraries without least_request use round_robin");
      note_upstream(target.service);
      names.push_back(name);
    }
    if (names.empty()) return std::string(kFailingCluster);
  }
  if (!is_loaded(snapshot_, targets.front().service)) out_.gap = Gap::Service;
  return *out_.clusters.insert(fmt::format("{}", fmt::join(names, ","))).first;
}

void Translation::note_settings(const model::ServiceHttp& http, const std::string& where) {
  if (notes_ == nullptr) return;
  const std::pair<bool, std::string_view> ignored[] = {{http.try_timeout != Duration{}, "try_timeout"},
                                                       {http.idle_timeout != Duration{}, "idle_timeout"},
                                                       {http.hedge != model::Hedge{}, "hedge"},
                                                       {http.max_message_bytes != 0, "max_message_bytes"},
                                                       {http.allow_overrides, "allow_overrides"}};
  for (const auto& [is_set, name] : ignored)
    if (is_set) note(false, where, fmt::format("{} is not applied", name));
  if (http.retries > kGrpcRetriesMax)
    note(false, where, fmt::format("calls are retried at most {} times", kGrpcRetriesMax));
  // gRPC reports 502, 503 and 504 as UNAVAILABLE.
  const bool retries_unavailable = std::ranges::count(http.retry_on, 14U) != 0;
  const bool covered = std::ranges::all_of(http.retry_on, [&](std::uint32_t status) {
    return has_retry_condition(status) || (retries_unavailable && status >= 502 && status <= 504);
  });
  if (http.retries != 0 && (!covered || http.retry_on.empty()))
    note(false, where, "of the retry conditions, only gRPC statuses 1, 4, 8, 13 and 14 apply");
}

void Translation::note_upstream(const std::string& service) {
  if (notes_ == nullptr) return;
  const auto source = model::CallerName::of_service(caller_);
  const auto destination = model::ServiceName::local(service);
  if (connect_timeout(snapshot_, source, destination) != Duration{})
    note(false, service, "ConnectTimeout is not applied");
  const auto upstream = find_upstream(snapshot_, source, destination);
  if (upstream == nullptr) return;
  if (upstream->passive_health_check) note(false, service, "PassiveHealthCheck is not applied");
  if (upstream->limits)
    note(false, service,
         "of the upstream limits, only MaxConcurrentRequests applies, to each process and subset");
}

}  // namespace mesh::agent::xds
