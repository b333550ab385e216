#include "agent/http_api/access.h"

#include <unistd.h>

#include <algorithm>

#include "agent/http_api/mesh/ui_sessions.h"
#include "base/clock.h"
#include "base/telemetry/log.h"
#include "base/text/time_text.h"
#include "model/identity/join_ticket.h"
#include "net/crypto/crypto.h"
#include "net/ip_network.h"

namespace mesh::agent {
namespace {

constexpr std::string_view kBearer = "Bearer ";

// Consul's places of a token, the strongest first.
std::string token_of(const net::HttpRequest& request, const net::QueryParameters& query) {
  if (const auto given = query.get("token"); given && !given->empty()) return std::string(*given);
  if (const auto given = request.headers.get("X-Consul-Token"); given && !given->empty()) return std::string(*given);
  const auto given = request.headers.get("Authorization").value_or("");
  return net::equals_ignore_case(given.substr(0, kBearer.size()), kBearer) ? std::string(net::trim_spaces(given.substr(kBearer.size()))) : std::string();
}

bool is_trusted(const net::HttpPeer& peer, const AccessRules& rules) {
  if (!peer.credentials) return false;
  const net::PeerCredentials& who = *peer.credentials;
  if (who.uid == 0 || who.uid == geteuid()) return true;
  if (!rules.trusted_group) return false;
  return who.gid == *rules.trusted_group || std::find(who.groups.begin(), who.groups.end(), *rules.trusted_group) != who.groups.end();
}

bool is_read_method(net::HttpMethod method) {
  return method == net::HttpMethod::Get || method == net::HttpMethod::Head || method == net::HttpMethod::Options;
}

// Without port and a trailing dot.
std::string_view host_name(std::string_view host) {
  if (host.starts_with('[')) return host.substr(0, host.find(']') + 1);
  host = host.substr(0, host.find(':'));
  if (host.ends_with('.')) host.remove_suffix(1);
  return host;
}

bool is_below(std::string_view name, std::string_view domain) {
  return name.size() > domain.size() && name[name.size() - domain.size() - 1] == '.' &&
         net::equals_ignore_case(name.substr(name.size() - domain.size()), domain);
}

}  // namespace

ApiCaller caller_of(const net::HttpRequest& request, const net::QueryParameters& query, const net::HttpPeer& peer,
                    const AccessRules& rules) {
  ApiCaller caller{is_trusted(peer, rules), token_of(request, query)};
  if (caller.token.empty()) {
    const std::string& stand_in = caller.trusted ? rules.tokens.for_operators : rules.tokens.for_anybody;
    caller.token = stand_in.empty() && !caller.trusted ? std::string(model::kAnonymousSecret) : stand_in;
  } else {
    caller.trusted = false;  // who gives a token wants to be its holder
  }
  if (peer.credentials) caller.uid = peer.credentials->uid;
  caller.client = peer.client;
  return caller;
}

Status check_host(const net::HttpRequest& request, const net::HttpPeer& peer, const AccessRules& rules) {
  if (peer.local.is_unix() || !peer.local.address().ip.is_loopback()) return {};
  const std::string_view name = host_name(request.headers.get("Host").value_or(""));
  if (name == "127.0.0.1") return {};
  // A name without a dot is nobody's in public DNS.
  if (name.find('.') == std::string_view::npos || name.starts_with('[') || net::IpAddress::parse(name).ok()) return {};
  for (const std::string_view domain : {std::string_view("localhost"), std::string_view("consul"), std::string_view(rules.domain)}) {
    if (is_below(name, domain)) return {};
  }
  for (const std::string& proxy : rules.ui.hosts)
    if (net::equals_ignore_case(name, host_name(proxy))) return {};
  return error(Code::Denied, "Host: \"{}\" is not a name of this agent; use its IP address, localhost or a name under .{}, or add it to ui.hosts",
               name, rules.domain);
}

Status check_origin(const net::HttpRequest& request, const AccessRules& rules) {
  const auto origin = request.headers.get("Origin");
  if (is_read_method(request.method) || !origin) return {};
  const std::size_t scheme = origin->find("://");  // "null" has none: a page that may not say where it is from
  const bool own = scheme != std::string_view::npos &&
                   net::equals_ignore_case(origin->substr(scheme + 3), request.headers.get("Host").value_or(""));
  if (own) return {};
  for (const std::string& proxy : rules.ui.hosts)
    if (scheme != std::string_view::npos && net::equals_ignore_case(origin->substr(scheme + 3), proxy)) return {};
  return error(Code::Denied, "Origin: \"{}\" does not match Host: \"{}\", and cross-site writes are not allowed; an "
                             "API client can omit Origin, and a reverse proxy must forward Host or be listed in ui.hosts",
               *origin, request.headers.get("Host").value_or(""));
}

Status check_restrictions(const net::HttpRequest& request, const net::HttpPeer& peer, const AccessRules& rules) {
  const auto& blocked = rules.restrictions.block_endpoints;
  const auto& writers = rules.restrictions.allow_write_http_from;
  if ((blocked.empty() && writers.empty()) || is_trusted(peer, rules)) return {};
  MESH_TRY(path, net::percent_decode(request.path()));
  for (const std::string& prefix : blocked)
    if (path.starts_with(prefix)) return error(Code::Denied, "Endpoint is blocked by agent configuration");
  if (writers.empty() || is_read_method(request.method)) return {};
  for (const std::string& text : writers) {
    const auto network = net::IpNetwork::parse(text);
    if (network.ok() && !peer.remote.is_unix() && network->holds(peer.remote.address().ip)) return {};
  }
  return error(Code::Denied, "Access is restricted: http_config.allow_write_http_from does not include {}",
               peer.remote.is_unix() ? "Unix sockets" : peer.remote.address().ip.to_string());
}

std::optional<model::Need> need_of(Access access, std::string_view node) {
  using model::AclResource;
  switch (access) {
    case Access::Free:
    case Access::Rows:
    case Access::Named: break;
    case Access::AgentRead: return to_read(AclResource::Agent, node);
    case Access::AgentWrite: return to_write(AclResource::Agent, node);
    case Access::AgentSecrets: return by_rule(to_write(AclResource::Agent, node));
    case Access::OperatorRead: return to_read(AclResource::Operator);
    case Access::OperatorWrite: return by_rule(to_write(AclResource::Operator));
    case Access::KeyringRead: return by_rule(to_read(AclResource::Keyring));
    case Access::KeyringWrite: return by_rule(to_write(AclResource::Keyring));
    case Access::MeshRead: return to_read(AclResource::Mesh);
    case Access::PeeringRead: return to_read(AclResource::Peering);
    case Access::PeeringWrite: return by_rule(to_write(AclResource::Peering));
    case Access::AclRead: return by_rule(to_read(AclResource::Acl));
    case Access::AclWrite: return by_rule(to_write(AclResource::Acl));
  }
  return std::nullopt;
}

std::optional<Bearer> bearer_of(const AgentView& view, std::string_view secret) {
  if (secret.empty() || secret == model::kAnonymousSecret) return Bearer{};
  const model::AclObject* token = view.catalog.token_with(net::sha256(secret));
  if (token == nullptr || token->has_expired(wall_now() - view.clock_ahead.value_or(Duration{}))) return std::nullopt;
  return Bearer{.accessor = token->id};
}

std::string rejected_token_hint(const AgentView& view, std::string_view secret) {
  if (secret.starts_with(kUiSessionPrefix)) return "the UI session has expired or belongs to another agent; run 'meshctl ui' for a new link";
  if (secret == model::kHiddenSecret)
    return "the token is the placeholder <hidden>, not a secret; a secret can be read back only with acl:write, and only if "
           "'meshctl acl secrets readable' was run before its token was created";
  if (secret.starts_with(model::kJoinTicketPrefix))
    return "this is a join token, not an ACL token; create one with 'meshctl acl token create'";
  const model::AclObject* token = view.catalog.token_with(net::sha256(secret));
  if (token == nullptr || !token->expires_at)
    return "the token is mistyped, deleted, expired or from another mesh; create a new one with 'meshctl acl token create'";
  const std::string expired = fmt::format("the token with AccessorID {} expired at {}", token->id, format_time(*token->expires_at));
  if (!token->auth_method.empty()) return expired + "; log in again";
  return expired + "; create a new one with 'meshctl acl token create'";
}

model::Rights rights_of(const AgentView& view, const Bearer& bearer) {
  if (bearer.may_do_all) return {};
  return {view.catalog, bearer.accessor.empty() ? model::kAnonymousAccessor : std::string_view(bearer.accessor), view.made_at};
}

Status check_migrated_access(std::string_view route_path, const net::HttpRequest& request, const Target& target,
                             const ApiCaller& caller, const AgentView& view) {
  if (!model::has_migrated_acls(view.catalog)) return {};
  // Consul does not substitute the anonymous token here.
  if (route_path == "/v1/acl/token/self" && caller.token == model::kAnonymousSecret && token_of(request, target.query).empty())
    return model::acl_not_found();
  const bool is_host = route_path == "/v1/agent/host";
  if (!is_host && route_path != "/v1/connect/ca/configuration") return {};
  model::Rights rights = rights_of(view, target.bearer);
  Status allowed = rights.require({model::AclResource::Operator, is_host ? model::AclAccess::Read : model::AclAccess::Write});
  log_refusal(rights, target.bearer);
  return allowed;
}

model::Rights RightsCache::of(const AgentViewPtr& view, const Bearer& bearer) {
  if (bearer.may_do_all) return {};
  if (view_.owner_before(view) || view.owner_before(view_) || accessor_ != bearer.accessor) {
    view_ = view;
    accessor_ = bearer.accessor;
    rights_ = rights_of(*view, bearer);
  }
  return rights_;
}

void log_refusal(const model::Rights& rights, const Bearer& bearer) {
  if (rights.refusal().empty()) return;
  const std::string from = !bearer.origin.empty() ? "node " + bearer.origin : bearer.from.is_unix() ? "the unix socket" : bearer.from.to_string();
  if (rights.refused()) LOG_INFO("request refused", {"from", from}, {"why", rights.refusal()});
  else LOG_INFO("request would be refused", {"from", from}, {"why", rights.refusal()});
}

}  // namespace mesh::agent
