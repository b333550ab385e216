// Sign-in codes and UI sessions. A session is an alias for its creator's credentials, so it never has more
// permissions than they do. Both live only in this agent's memory. No I/O; one thread.
#pragma once

#include "agent/http_api/access.h"
#include "base/fair_quota.h"

namespace mesh::agent {

inline constexpr std::string_view kUiSessionPrefix = "meshui-";
inline constexpr Duration kUiCodeLifetime = minutes(1);
inline constexpr Duration kUiSessionLifetime = hours(8);
inline constexpr std::size_t kUiSessionsMax = 1024;  // including unused codes

class UiSessions {
 public:
  // `login` names the user in the change history. Errors: Overloaded.
  [[nodiscard]] Result<std::string> create_code(const ApiCaller& creator, std::string_view login,
                                                MonoTime now);
  // Returns a session token. Errors: Denied.
  [[nodiscard]] Result<std::string> redeem(std::string_view code, MonoTime now);
  void end(std::string_view token);
  [[nodiscard]] bool is_open(std::string_view token, MonoTime now) const;

  // Replaces a session token with its creator's credentials. False if the session is unknown or has expired.
  [[nodiscard]] bool resolve(ApiCaller& caller, net::HttpHeaders& headers, const model::AgentTokens& tokens,
                             MonoTime now) const;

 private:
  struct Entry {
    ApiCaller creator;
    std::string login;
    MonoTime expires;
    FairQuota::Slot slot;
  };

  std::map<Bytes, Entry> codes_;  // both by the secret's SHA-256
  std::map<Bytes, Entry> sessions_;
  FairQuota quota_{kUiSessionsMax};
};

}  // namespace mesh::agent
