#include "agent/http_api/audit.h"

#include "agent/http_api/token_secrets.h"
#include "base/clock.h"
#include "base/text/message_decoder.h"
#include "model/identity/forward_protocol.h"
#include "net/crypto/crypto.h"

namespace mesh::agent {
namespace {

struct AuditLine {
  bool always;  // else if it is refused
  bool known;   // who asks
  std::string method, path, query, from, by, user, body_hash;
};

// What the route reads, each once and not too much of it: nothing else can push that out of the line, and a token is never among it.
std::string audited_query(const Route& route, const net::QueryParameters& query) {
  constexpr std::size_t kValueBytesMax = 64;
  std::string text;
  for (std::string_view names = route.parameters; !names.empty();) {
    const std::string_view name = names.substr(0, names.find(' '));
    names.remove_prefix(std::min(name.size() + 1, names.size()));
    const auto value = query.get(name);
    if (!value) continue;
    const std::string_view own = value->substr(0, std::min(value->find_first_of("?;"), kValueBytesMax));  // behind these it is a mistyped parameter
    text += fmt::format("{}{}{}{}", text.empty() ? "" : "&", name, own.empty() ? "" : "=", net::percent_encode(own, net::Slash::Keep));
  }
  return text;
}

// A log field is truncated, so a hash identifies a longer path.
std::string audited_path(std::string_view path) {
  constexpr std::size_t kShownBytes = 900;
  if (path.size() <= kLogValueBytesMax) return std::string(path);
  return fmt::format("{}...sha256:{}", path.substr(0, kShownBytes), to_hex(net::sha256(path)));
}

bool tells_secrets(const Route& route) { return route.access == Access::AclWrite || route.access == Access::KeyringRead || route.access == Access::AgentSecrets; }
bool is_always_audited(const Route& route) { return tells_secrets(route) || route.path.starts_with(model::kForwardRoutePath); }

std::string holder_of(const Bearer& bearer, const ApiCaller& caller) {
  if (caller.trusted) return "operator";
  if (!bearer.accessor.empty()) return "token " + bearer.accessor;
  return caller.token.empty() || caller.token == model::kAnonymousSecret ? "anonymous" : "unknown token";
}

// A token that has expired names its user until the servers delete it.
std::string audited_user(const AgentView* view, const Bearer& bearer, const ApiCaller& caller) {
  if (view == nullptr) return {};
  const model::AclObjectPtr known = view->catalog.acl_object(model::AclKind::Token, bearer.accessor);
  const model::AclObject* token = known != nullptr ? known.get() : view->catalog.token_with(net::sha256(caller.token));
  return token == nullptr ? std::string() : token->user;
}

// A listing that the token cannot read is empty instead of denied, and has the reason in its hint.
// Other hints explain no denial, and the bodies of other errors quote the request's body.
std::string_view denial_reason(const net::HttpResponse& response) {
  if (response.status == 403) return response.body;
  const std::string_view hint = response.headers.get("X-Mesh-Hint").value_or("");
  if (response.status >= 400) return hint;  // a partly denied transaction that failed has the failure's cause
  return is_permission_denial(received_cause(response.headers.get(kCauseHeader), Code::Denied, hint)) ? hint : std::string_view();
}

// Strangers who fail cannot turn the files over: they have kLogBurst lines a second.
void write_audit_line(LogSink* sink, const AuditLine& line, const net::HttpResponse& response) {
  static constinit LogSite strangers(__FILE__, __LINE__);
  const std::string_view why = denial_reason(response);
  const bool denied = response.status == 403 || !why.empty();
  if (!line.always && !denied && !response.headers.get(kSecretsHeader)) return;
  std::uint64_t left_out = 0;
  if (!line.known && (denied || response.status >= 400) && !strangers.admit(duration_cast<seconds>(mono_now().time_since_epoch()).count(), left_out)) return;
#define MESH_AUDIT_FIELDS                                                                                              \
  {"method", line.method}, {"path", line.path}, {"query", line.query}, {"status", response.status}, {"by", line.by}, {"from", line.from}, \
  {"user", response.headers.get(kUserHeader).value_or(line.user)}, {"body_sha256", line.body_hash}, {"why", why}, {"left_out", left_out}
  if (sink == nullptr) LOG_EVENT("audit", MESH_AUDIT_FIELDS);
  else sink->write(LogLevel::Info, format_log_json({.level = LogLevel::Info, .message = "audit", .time = wall_now(), .suppressed = 0}, {MESH_AUDIT_FIELDS}));
#undef MESH_AUDIT_FIELDS
}

}  // namespace

void AuditLog::follow(const Route* route, const net::HttpRequest& request, const Target& target, const ApiCaller& caller, const AgentView* view, net::HttpExchange& exchange) const {
  if (!on) return;
  AuditLine line{.always = (request.method != net::HttpMethod::Get && request.method != net::HttpMethod::Head) || (route != nullptr && is_always_audited(*route)),
                 .known = caller.trusted || !target.bearer.accessor.empty(),
                 .method = std::string(request.method_text),
                 .path = audited_path(request.path()),
                 .query = route == nullptr ? std::string() : audited_query(*route, target.query),
                 .from = caller.uid ? fmt::format("uid {}", *caller.uid) : target.bearer.from.to_string(),
                 .by = holder_of(target.bearer, caller),
                 .user = audited_user(view, target.bearer, caller),
                 .body_hash = request.body.empty() ? std::string() : to_hex(net::sha256(request.body))};
  if (!caller.origin_node.empty()) line.from = "node " + caller.origin_node;
  if (!caller.session.empty()) line.from = fmt::format("{} (UI session{})", target.bearer.from.to_string(), caller.uid ? " of " + line.from : "");
  exchange.set_on_answer([to = sink, line = std::move(line)](const net::HttpResponse& response) { write_audit_line(to, line, response); });
}

}  // namespace mesh::agent
