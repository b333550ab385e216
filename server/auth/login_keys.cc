#include "server/auth/login_keys.h"

#include "base/telemetry/log.h"
#include "model/acl/oidc_login.h"
#include "net/loop/loop.h"
#include "net/tls/system_roots.h"
#include "server/auth/login_command.h"

namespace mesh::server {
namespace {

const std::string& own_roots(const model::JwtLogin& config) { return config.jwks_url.empty() ? config.discovery_roots : config.jwks_roots; }

std::string first_url(const model::JwtLogin& config) {
  return config.discovery_url.empty() ? config.jwks_url : net::oidc_discovery_url(config.discovery_url);
}

}  // namespace

Status check_key_source(const model::JwtLogin& config) {
  if (config.public_keys.size() > net::kTokenKeysTriedMax) return error(Code::Invalid, "JWTValidationPubKeys: at most {}", net::kTokenKeysTriedMax);
  MESH_TRY_STATUS(net::KeySet::from_pems(config.public_keys).context("JWTValidationPubKeys"));
  if (!own_roots(config).empty()) MESH_TRY_STATUS(net::TrustBundle::from_pem({own_roots(config)}, net::TlsWorld::Outside).context("JWKSCACert, OIDCDiscoveryCACert"));
  if (config.public_keys.empty()) MESH_TRY_STATUS(net::HttpUrl::parse(first_url(config), net::HttpUrl::Schemes::HttpAndHttps).context("JWKSURL, OIDCDiscoveryURL"));
  if (!config.client_id.empty()) MESH_TRY_STATUS(net::oidc_url(config.discovery_url).context("OIDCDiscoveryURL"));
  for (const std::string& uri : config.redirect_uris) MESH_TRY_STATUS(net::HttpUrl::parse(uri, net::HttpUrl::Schemes::HttpAndHttps).context("AllowedRedirectURIs"));
  return {};
}

LoginKeys::LoginKeys(net::Loop& loop, std::optional<net::WorkQueue>& disk, model::AclObjectPtr method)
    : loop_(loop), disk_(disk), method_(std::move(method)), keys_(net::KeySet::from_pems(config().public_keys)) {}

void LoginKeys::check_signature(const JsonWebToken& token, Done done) { check(&token, std::move(done)); }

void LoginKeys::discover(Done done) { check(nullptr, std::move(done)); }

void LoginKeys::check(const JsonWebToken* token, Done done) {
  const Status known = check_now(token);
  const bool due = !tried_at_ || loop_.now() >= *tried_at_ + (known.ok() ? kLoginKeysKept : kLoginFetchPause);
  if (!config().public_keys.empty() || !due) return done(known);
  if (waiting_.size() >= kLoginsWaitingMax) return done(error(Code::Overloaded, "too many logins ({}) are waiting for the keys of auth method {}; retry later", waiting_.size(), method_->name));
  waiting_.emplace_back(token, std::move(done));
  if (waiting_.size() == 1) find_roots();
}

Status LoginKeys::check_now(const JsonWebToken* token) const {
  if (keys_.ok() && token != nullptr) return keys_->check_signature(*token);
  if (keys_.ok()) return provider_ ? Status() : error(Code::Precondition, "the provider of auth method {} is not known yet", method_->name);
  return error(Code::Precondition, "cannot fetch the keys of auth method {}: {}", method_->name, keys_.error().message).because(keys_.error().cause);
}

// Off the loop: a host's list takes long to read.
void LoginKeys::find_roots() {
  const auto begin = [this] { fetch(first_url(config()), config().jwks_url.empty() ? &LoginKeys::on_discovery : &LoginKeys::on_key_set); };
  if (!disk_) disk_.emplace(loop_.ref(), net::WorkerPool::blocking());
  if (roots_ != nullptr) return begin();
  disk_->run([pem = own_roots(config())] { return pem.empty() ? net::load_system_roots() : net::TrustBundle::from_pem({pem}, net::TlsWorld::Outside); },
             callbacks_.bind([this, begin](const Result<std::shared_ptr<const net::TrustBundle>>& roots) {
               roots_ = roots.ok() ? *roots : nullptr;  // the fetch says so, if it needs them
               begin();
             }));
}

void LoginKeys::fetch(std::string_view url, void (LoginKeys::*then)(const std::string&)) {
  auto parsed = net::HttpUrl::parse(url, net::HttpUrl::Schemes::HttpAndHttps);
  if (!parsed.ok()) return finish(parsed.error());
  auto options = net::provider_call(std::move(*parsed), roots_, loop_.now() + kLoginFetchTime, kJwksBytesMax);
  fetch_ = std::make_unique<net::DocumentFetch>(loop_, std::move(options), [this, then](const Result<std::string>& text) {
    loop_.destroy_later(std::move(fetch_));
    text.ok() ? (this->*then)(*text) : finish(with_ca_remedy(config(), text.error()));
  });
}

// OpenID Connect Discovery 1.0, section 4.
void LoginKeys::on_discovery(const std::string& text) {
  if (model::is_oidc_method(*method_)) {
    auto provider = net::parse_oidc_discovery(text, config().discovery_url);
    if (!provider.ok()) return finish(provider.error());
    provider_ = std::move(*provider);
    return fetch(provider_->jwks_url, &LoginKeys::on_key_set);
  }
  const auto url = net::parse_oidc_jwks_url(text, config().discovery_url);
  url.ok() ? fetch(*url, &LoginKeys::on_key_set) : finish(url.error());
}

void LoginKeys::on_key_set(const std::string& text) {
  std::vector<std::string> left_out;
  finish(net::KeySet::from_jwks(text, left_out));
}

void LoginKeys::finish(Result<net::KeySet> keys) {
  tried_at_ = loop_.now();
  if (!keys.ok()) LOG_WARN("cannot fetch the keys of an auth method", {"method", method_->name}, {"why", keys.error()});
  if (keys.ok() || !keys_.ok() || keys_->size() == 0) keys_ = std::move(keys);
  for (auto& [token, done] : std::exchange(waiting_, {})) done(check_now(token));
}

std::shared_ptr<LoginKeys> LoginKeyCache::of(const model::Catalog& catalog, const model::AclObjectPtr& method) {
  std::erase_if(keys_, [&catalog](const auto& one) { return catalog.acl_object(model::AclKind::AuthMethod, one.first) != one.second->method(); });
  std::shared_ptr<LoginKeys>& keys = keys_[method->id];
  if (keys == nullptr) keys = std::make_shared<LoginKeys>(loop_, disk_, method);
  return keys;
}

}  // namespace mesh::server
