#include "agent/proxy/login/token_client.h"

#include <utility>

#include "agent/proxy/login/cookies.h"
#include "base/clock.h"
#include "base/telemetry/log.h"
#include "model/telemetry/checks.h"
#include "net/loop/timer.h"
#include "net/oidc/fetch.h"
#include "net/oidc/requests.h"

namespace mesh::proxy {

constexpr Duration kSessionExtensionDefault = minutes(5);

// A request that the ledger admitted. However it ends, its waiters are notified.
class TokenRequests::Pending {
 public:
  Pending(std::shared_ptr<TokenRequests> of, TokenRequest sent)
      : owner(std::move(of)), request(std::move(sent)) {}
  ~Pending() {
    const auto shared = std::make_shared<const Result<GrantedTokens>>(std::move(result));
    auto waiters = owner->ledger_.change(
        [&](TokenLedger& ledger) { return ledger.finish(request.grant, shared, mono_now()); });
    for (TokenLedger::Waiter& waiter : waiters) waiter(shared);
  }
  Pending(const Pending&) = delete;
  Pending& operator=(const Pending&) = delete;

  const std::shared_ptr<TokenRequests> owner;
  TokenRequest request;
  Result<GrantedTokens> result = error(Code::Unavailable, "the gateway is restarting; retry");
  std::unique_ptr<net::OidcFetch> fetch;
  std::optional<net::Timer> poll;
  MonoTime lease_deadline{};
  MonoTime fetch_deadline{};
};

void TokenRequests::send(TokenRequest request, MonoTime now, TokenLedger::Waiter done) {
  TokenLedger::Begun begun =
      ledger_.change([&](TokenLedger& ledger) { return ledger.begin(request.grant, done, now); });
  if (begun.result) return done(std::move(begun.result));
  if (!begun.send) return;
  loop_.post([pending = std::make_unique<Pending>(shared_from_this(), std::move(request))]() mutable {
    const std::shared_ptr<TokenRequests> owner = pending->owner;
    owner->start_(std::move(pending));
  });
}

void TokenRequests::note_login_error(const std::string& provider, const std::string& code, MonoTime now) {
  if (login_errors_.change(
          [&](LoginErrors& all) { return all.insert_or_assign(provider, std::pair(code, now)).second; }))
    LOG_WARN("the OIDC provider rejected a login request", {"provider", provider}, {"error", code});
}

TokenClient::TokenClient(net::Loop& loop, MetricRegistry& metrics)
    : loop_(loop),
      sent_(metrics.counters({.name = "meshd_login_token_requests_total",
                              .help = "Requests of a gateway to an OIDC provider's token endpoint, by grant "
                                      "(code or refresh) and result: ok, rejected or failed.",
                              .labels = {"provider", "grant", "result"}})),
      requests_(std::make_shared<TokenRequests>(
          loop.ref(),
          callbacks_.bind([this](std::unique_ptr<Pending> pending) { start(std::move(pending)); }))) {}

TokenClient::~TokenClient() = default;

void TokenClient::start(std::unique_ptr<Pending> pending) {
  Pending& started = *pending;
  pending_.emplace(&started, std::move(pending));
  started.lease_deadline = loop_.now() + model::kRefreshLease + kRefreshLeaderWait;
  if (started.request.grant.type == GrantType::Refresh) return take_lease(started);
  ask_leader({.provider = started.request.grant.provider}, kRefreshLeaderWait);
  fetch(started);
}

void TokenClient::ask_leader(const model::RefreshRequest& request, Duration wait, OnLeader done) {
  if (!call_leader_) return;
  auto note = [this, provider = request.provider,
               next = std::move(done)](Result<model::RefreshResponse> response) mutable {
    // A leader of release 0.3.0 lacks the method.
    const bool reached = response.ok() || response.error().code == Code::Unsupported;
    if (reached) older_gateways_[provider] = !response.ok() || response->older_gateways;
    const bool responded = reached || response.error().code == Code::Denied;
    skip_leader_until_ = responded ? MonoTime{} : loop_.now() + kRefreshLeaderPause;
    if (next) next(std::move(response));
  };
  call_leader_(request, loop_.now() + wait, std::move(note));
}

void TokenClient::take_lease(Pending& pending) {
  const TokenGrant& grant = pending.request.grant;
  const model::RefreshRequest request{
      .provider = grant.provider, .id = grant.id, .superseded = pending.request.superseded};
  const Bytes known = refreshes_.apply(request, loop_.now()).result;
  if (!known.empty() || !call_leader_ || loop_.now() < skip_leader_until_)
    return recall_or_fetch(pending, known);
  ask_leader(request, kRefreshLeaderWait, [this, &pending](const Result<model::RefreshResponse>& response) {
    if (!response.ok()) return fetch(pending);
    if (!response->busy) return recall_or_fetch(pending, response->result);
    if (loop_.now() >= pending.lease_deadline)
      return finish(pending, error(Code::Unavailable, "another gateway is refreshing the session; retry"));
    if (!pending.poll) pending.poll.emplace(loop_, [this, &pending] { take_lease(pending); });
    pending.poll->start_after(kRefreshLeasePoll);
  });
}

void TokenClient::recall_or_fetch(Pending& pending, ByteView sealed) {
  const auto plain = open_login_data(pending.request.refresh_token, pending.request.grant.id, sealed);
  plain.ok() ? finish(pending, decode<GrantedTokens>(*plain)) : fetch(pending);
}

void TokenClient::fetch(Pending& pending) {
  const OidcEndpoints& endpoints = *pending.request.provider->oidc;
  pending.fetch_deadline = loop_.now() + kTokenRequestTimeout;
  const auto options = net::provider_call(endpoints.token_url, endpoints.roots, pending.fetch_deadline,
                                          net::kOidcResponseBytesMax);
  pending.fetch = std::make_unique<net::OidcFetch>(
      loop_, options, std::move(pending.request.http), unencoded_secret_[pending.request.grant.provider],
      [this, &pending](const Result<net::HttpResponse>& response) {
        const Result<net::OidcTokens> tokens = record(pending.request.grant, response);
        tokens.ok() ? read_userinfo(pending, *tokens) : conclude(pending, tokens.error());
      });
}

// A failure must not lose the tokens, because the provider may not accept the grant again. The worker
// verifies the ID token, whose subject the claims are checked against here.
void TokenClient::read_userinfo(Pending& pending, const net::OidcTokens& tokens) {
  const TokenRequest& request = pending.request;
  GrantedTokens granted{
      .id_token = tokens.id_token == request.id_token ? "" : tokens.id_token,
      .refresh_token = tokens.refresh_token,
      .received_at = wall_now(),
      .lifetime = tokens.lifetime == Duration{} ? kSessionExtensionDefault : tokens.lifetime};
  const bool is_earlier = granted.id_token.empty();
  const std::string& id_token = is_earlier ? request.id_token : granted.id_token;
  const OidcEndpoints& endpoints = *request.provider->oidc;
  auto token = parse_jwt(id_token);
  auto url = net::oidc_url(endpoints.metadata.userinfo_url);
  if (!token.ok() || !url.ok() || tokens.access_token.empty())
    return on_userinfo(pending, std::move(granted),
                       UserInfoResult{is_earlier ? std::nullopt : std::optional(UserInfo{})});
  UserInfoQuery query{std::move(token->claims), is_earlier, request.shared_claims,
                      id_token.size() + std::max(tokens.refresh_token.size(), request.refresh_token.size())};
  const MonoTime deadline = std::min(pending.fetch_deadline, loop_.now() + kUserInfoTimeout);
  const auto options =
      net::provider_call(std::move(*url), endpoints.roots, deadline, net::kOidcResponseBytesMax);
  loop_.destroy_later(std::move(pending.fetch));
  pending.fetch = std::make_unique<net::OidcFetch>(
      loop_, options, net::oidc_userinfo_request(tokens.access_token),
      unencoded_secret_[request.grant.provider],
      [this, &pending, result = std::move(granted),
       sent = std::move(query)](const Result<net::HttpResponse>& response) {
        const model::OidcClient& client = *pending.request.provider->declared->oidc;
        on_userinfo(pending, result,
                    response.ok() ? read_userinfo_response(client, sent, *response) : response.error());
      });
}

void TokenClient::on_userinfo(Pending& pending, GrantedTokens tokens, Result<UserInfoResult> result) {
  const std::string& provider = pending.request.grant.provider;
  if (!result.ok())
    report(provider, model::FindingLevel::Error,
           "the latest UserInfo request failed: " + result.error().message,
           "check that this host can reach the provider's userinfo_endpoint");
  else if (!result->warning.empty())
    report(provider, model::FindingLevel::Warning, result->warning,
           "check OIDC.Scopes, and list the claims that applications need in OIDC.ClaimHeaders");
  else if (faults_.erase(provider) != 0)
    LOG_INFO("OIDC token requests work again", {"provider", provider});
  if (result.ok()) tokens.userinfo = std::move(result->userinfo);
  conclude(pending, std::move(tokens));
}

void TokenClient::conclude(Pending& pending, Result<GrantedTokens> tokens) {
  if (pending.request.grant.type == GrantType::Refresh) publish(pending.request, tokens);
  finish(pending, std::move(tokens));
}

// The key is the spent refresh token, so only a request with the old cookie can read the result.
void TokenClient::publish(const TokenRequest& request, const Result<GrantedTokens>& tokens) {
  model::RefreshRequest message{.provider = request.grant.provider,
                                .id = request.grant.id,
                                .finished = true,
                                .lifetime = request.session_left};
  if (tokens.ok() && !tokens->refresh_token.empty() && tokens->refresh_token != request.refresh_token)
    message.result = seal_login_data(request.refresh_token, request.grant.id, encode(*tokens));
  if (message.result.size() > model::kRefreshResultBytesMax) message.result.clear();  // no cookie holds it
  refreshes_.apply(message, loop_.now());
  ask_leader(message, message.result.empty() ? kRefreshLeaderWait : kRefreshPublishTime);
}

void TokenClient::finish(Pending& pending, Result<GrantedTokens> tokens) {
  const auto older = older_gateways_.find(pending.request.grant.provider);
  if (tokens.ok() && older != older_gateways_.end()) tokens->older_gateways = older->second;
  pending.result = std::move(tokens);
  pending_.erase(&pending);
}

Result<net::OidcTokens> TokenClient::record(const TokenGrant& grant,
                                            const Result<net::HttpResponse>& response) {
  Result<net::OidcTokens> tokens = response.ok() ? net::parse_oidc_tokens(*response) : response.error();
  // Providers differ in their error for a forged code, and no client must be able to raise an alarm. Status
  // 401 is about the gateway's credentials, whatever its error (RFC 6749 section 5.2).
  const std::string code = response.ok() && !tokens.ok() ? net::oidc_error_code(*response) : "";
  const bool rejected = !code.empty() && tokens.error().code != Code::Unavailable &&
                        response->status != 401 && code != "invalid_client" && code != "unauthorized_client";
  const std::string_view failure = rejected ? "rejected" : "failed";
  sent_
      .with(
          {grant.provider, grant.type == GrantType::Code ? "code" : "refresh", tokens.ok() ? "ok" : failure})
      .add();
  if (tokens.ok() && grant.type == GrantType::Code)
    requests_->login_errors_.change([&grant](auto& all) { all.erase(grant.provider); });
  if (tokens.ok()) return tokens;
  if (!rejected)
    report(grant.provider, model::FindingLevel::Error,
           "the latest token request failed: " + tokens.error().message,
           "check that the provider is reachable and accepts OIDC.ClientID and ClientSecret");
  // Some providers send invalid_grant with 401. The user can then still log in again.
  if (rejected || (code == "invalid_grant" && response->status == 401))
    return error(Code::Unauthenticated, "{}", tokens.error().message);
  // The details may name internal addresses.
  const bool outage = !response.ok() || tokens.error().code == Code::Unavailable;
  return error(Code::Unavailable, "the gateway cannot obtain tokens from the OIDC provider {}; {}",
               grant.provider,
               outage ? "retry later" : "the operator can find the cause with 'meshctl doctor'");
}

void TokenClient::report(const std::string& provider, model::FindingLevel level, std::string what,
                         std::string fix) {
  if (!faults_.contains(provider))
    LOG_WARN("OIDC token request failed", {"provider", provider}, {"why", what});
  faults_.insert_or_assign(provider,
                           Fault{{level, "login", provider, std::move(what), std::move(fix)}, loop_.now()});
}

void TokenClient::add_findings(std::vector<model::Finding>& findings) const {
  for (const auto& [provider, latest] : requests_->login_errors_.change([](auto& all) { return all; }))
    if (loop_.now() < latest.second + kTokenFaultShown)
      findings.push_back(
          {model::FindingLevel::Warning, "login", provider,
           "the latest login returned from the provider with the error " + latest.first,
           "check that the provider allows this client PKCE with S256, the code flow and OIDC.Scopes"});
  for (const auto& [provider, fault] : faults_)
    if (loop_.now() < fault.at + kTokenFaultShown) findings.push_back(fault.finding);
}

}  // namespace mesh::proxy
