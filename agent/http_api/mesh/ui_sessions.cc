#include "agent/http_api/mesh/ui_sessions.h"
#include "base/text/base64.h"
#include "net/crypto/crypto.h"

namespace mesh::agent {
namespace {

constexpr std::size_t kUiSecretBytes = 24;
constexpr std::size_t kUiLoginBytesMax = 64;

std::string new_ui_secret() { return base64url_encode(net::random_bytes(kUiSecretBytes)); }

}  // namespace

Result<std::string> UiSessions::create_code(const ApiCaller& creator, std::string_view login, MonoTime now) {
  for (auto* table : {&codes_, &sessions_})
    std::erase_if(*table, [now](const auto& entry) { return entry.second.expires <= now; });
  FairQuota::Slot slot = quota_.acquire(creator.token);
  if (slot == nullptr) return error(Code::Overloaded, "too many UI sessions; sign out of one or retry later");
  std::string code = new_ui_secret();
  codes_.emplace(net::sha256(code), Entry{creator, std::string(login.substr(0, kUiLoginBytesMax)),
                                          now + kUiCodeLifetime, std::move(slot)});
  return code;
}

Result<std::string> UiSessions::redeem(std::string_view code, MonoTime now) {
  auto entry = codes_.extract(net::sha256(code));
  if (entry.empty() || entry.mapped().expires <= now)
    return error(Code::Denied,
                 "the sign-in code is invalid, used or expired; run 'meshctl ui' for a new link");
  std::string token = std::string(kUiSessionPrefix) + new_ui_secret();
  entry.key() = net::sha256(token);
  entry.mapped().expires = now + kUiSessionLifetime;
  sessions_.insert(std::move(entry));
  return token;
}

void UiSessions::end(std::string_view token) { sessions_.erase(net::sha256(token)); }

bool UiSessions::is_open(std::string_view token, MonoTime now) const {
  const auto found = sessions_.find(net::sha256(token));
  return found != sessions_.end() && found->second.expires > now;
}

bool UiSessions::resolve(ApiCaller& caller, net::HttpHeaders& headers, const model::AgentTokens& tokens,
                         MonoTime now) const {
  if (!caller.token.starts_with(kUiSessionPrefix)) return true;
  const auto found = sessions_.find(net::sha256(caller.token));
  if (found == sessions_.end() || found->second.expires <= now) return false;
  const ApiCaller& creator = found->second.creator;
  caller.session = std::exchange(caller.token, creator.trusted ? tokens.for_operators : creator.token);
  caller.trusted = creator.trusted;
  caller.uid = creator.uid;
  headers.set(std::string(model::kLoginHeader), found->second.login);
  return true;
}

}  // namespace mesh::agent
