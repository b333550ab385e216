// LoginKeys: the public keys of one version of an auth method. They stand in it, or are fetched when a login needs them: at first, after
// kLoginKeysKept, and for a token that none of them has signed. What was fetched stays in use while nothing newer can be had.
//
// Thread: the raft loop. Limits: one fetch in kLoginFetchPause, for which kLoginsWaitingMax wait; more: Overloaded.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <vector>

#include "model/acl/acl.h"
#include "model/catalog/catalog.h"
#include "net/loop/callback_scope.h"
#include "net/loop/work_queue.h"
#include "net/http/document_fetch.h"
#include "net/crypto/key_set.h"
#include "net/oidc/discovery.h"

namespace mesh::server {

inline constexpr Duration kLoginKeysKept = minutes(5);
inline constexpr Duration kLoginFetchPause = seconds(1);
inline constexpr Duration kLoginFetchTime = seconds(5);
inline constexpr std::size_t kLoginsWaitingMax = 256;

// Invalid: keys, roots or a URL cannot be read.
[[nodiscard]] Status check_key_source(const model::JwtLogin& config);

class LoginKeys {
 public:
  using Done = UniqueFunction<void(Status)>;

  // `disk` outlives this, and is filled when it is needed. REQUIRES an auth method. Destroying it drops who waits.
  LoginKeys(net::Loop& loop, std::optional<net::WorkQueue>& disk, model::AclObjectPtr method);

  [[nodiscard]] const model::AclObjectPtr& method() const { return method_; }
  // `done` fires once, at once where the keys are there (an RPC may be answered so); the token lives until then. Unauthenticated; Precondition: there are no keys.
  void check_signature(const JsonWebToken& token, Done done);
  // For an auth method of type oidc; `done` fires as above. The three accessors REQUIRE its success.
  void discover(Done done);
  [[nodiscard]] const net::OidcProvider& provider() const { return *provider_; }
  [[nodiscard]] const std::shared_ptr<const net::TrustBundle>& roots() const { return roots_; }
  [[nodiscard]] bool& unencoded_secret() { return unencoded_secret_; }  // for net::OidcFetch

 private:
  [[nodiscard]] const model::JwtLogin& config() const { return method_->method->config; }
  void check(const JsonWebToken* token, Done done);
  [[nodiscard]] Status check_now(const JsonWebToken* token) const;  // null: only that there are keys
  void find_roots();
  void fetch(std::string_view url, void (LoginKeys::*then)(const std::string&));
  void on_discovery(const std::string& text);
  void on_key_set(const std::string& text);
  void finish(Result<net::KeySet> keys);

  net::Loop& loop_;
  std::optional<net::WorkQueue>& disk_;
  model::AclObjectPtr method_;
  Result<net::KeySet> keys_;
  std::optional<net::OidcProvider> provider_;
  bool unencoded_secret_ = false;
  std::optional<MonoTime> tried_at_;
  std::shared_ptr<const net::TrustBundle> roots_;
  std::unique_ptr<net::DocumentFetch> fetch_;
  std::vector<std::pair<const JsonWebToken*, Done>> waiting_;  // not empty while a fetch is under way
  net::CallbackScope callbacks_;
};

// The keys of each auth method's current version.
class LoginKeyCache {
 public:
  explicit LoginKeyCache(net::Loop& loop) : loop_(loop) {}

  // The result must not outlive the cache.
  [[nodiscard]] std::shared_ptr<LoginKeys> of(const model::Catalog& catalog, const model::AclObjectPtr& method);

 private:
  net::Loop& loop_;
  std::optional<net::WorkQueue> disk_;
  std::map<std::string, std::shared_ptr<LoginKeys>> keys_;  // by id of the method
};

}  // namespace mesh::server
