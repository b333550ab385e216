// Browser login with OpenID Connect. agent/proxy/login has its parts.
#include <utility>

#include "agent/proxy/http/call/http_call.h"
#include "agent/proxy/http/client_address.h"
#include "agent/proxy/http/local_response.h"
#include "agent/proxy/login/flow.h"
#include "agent/proxy/login/logins.h"
#include "agent/proxy/login/token_client.h"
#include "agent/proxy/worker_context.h"
#include "base/clock.h"
#include "model/policy/login_routes.h"
#include "model/telemetry/checks.h"
#include "net/crypto/crypto.h"
#include "net/loop/callback_scope.h"

namespace mesh::proxy {
namespace {

constexpr std::uint32_t kMissedRefreshesMax = 32;
constexpr Duration kInlineRefreshDelayMax = seconds(2);

Verdict admit_session(const LoginFlow& flow, const LoginSession& session, ProxiedRequest& request) {
  const Status status = flow.authenticate(session, request.head.headers);
  request.has_session = status.ok();
  return status.ok() ? Verdict() : login_failure(status.error());
}

// It responds in a hook, so that `explain` can continue as if the user had logged in.
class LoginUnavailable final : public StreamFilter {
  Verdict on_start(StageContext&) override {
    return login_failure(error(Code::Unavailable, "the gateway has not loaded its login settings"));
  }
};

// An API client's own token.
class BearerLogin final : public StreamFilter {
 public:
  explicit BearerLogin(LoginFlow flow) : flow_(std::move(flow)) {}

 private:
  Verdict on_start(StageContext& context) override {
    const model::ConfigEntry& provider = *flow_.provider()->declared;
    const model::HttpFacts facts = context.request.facts({});
    RequestTokens tokens(context.worker.snapshot()->tokens, context.worker.tokens(), facts, {});
    const auto claims = tokens.claims(provider.name);
    if (!claims.ok() && claims.error().code == Code::Unavailable) return login_failure(claims.error());
    if (!claims.ok()) return flow_.challenge(claims.error().message, wall_now());
    set_identity_headers(*provider.oidc, **claims, context.request.head.headers);
    return std::nullopt;
  }

  const LoginFlow flow_;
};

// Holds a request until the token endpoint has responded.
class TokenExchange : public StreamFilter {
 protected:
  explicit TokenExchange(LoginFlow flow) : flow_(std::move(flow)) {}

  [[nodiscard]] virtual net::HttpRequest token_request() const = 0;
  // Sets the grant's type and ID, and the fields of a refresh.
  virtual void identify(TokenRequest& request) const = 0;
  // Whether these tokens must be exchanged in turn.
  [[nodiscard]] virtual bool continue_with(const GrantedTokens&, WallTime) { return false; }
  [[nodiscard]] virtual Result<LoginSession> verify(const TokenProvider& keys, const GrantedTokens& tokens,
                                                    WallTime now) const = 0;
  [[nodiscard]] virtual Verdict conclude(const Result<LoginSession>& session, ProxiedRequest& request) = 0;

  const LoginFlow flow_;
  std::optional<bool> older_gateways_;  // for conclude()

 private:
  // Exists while the request waits.
  struct Waiting {
    Waiting(TokenExchange& exchange, StageContext& context, Resume next)
        : worker(context.worker),
          request(context.request),
          resume(std::move(next)),
          timer(worker.loop(), [&exchange] { exchange.proceed(); }) {}

    WorkerContext& worker;
    ProxiedRequest& request;
    Resume resume;
    net::Timer timer;
    ClientKey client;
    GrantResult tokens;
    std::shared_ptr<const TokenProvider> rejected_by;
    net::CallbackScope callbacks;
  };

  Wait on_before_forward(StageContext& context, Resume resume) final {
    waiting_ = std::make_unique<Waiting>(*this, context, std::move(resume));
    waiting_->client =
        ClientKey::of(client_address(*context.worker.snapshot(), context.from, context.request).ip);
    send();
    return Wait::Resume;
  }
  void send() {
    const ProxySnapshot& snapshot = *waiting_->worker.snapshot();
    const TokenProvider& provider = *flow_.provider();
    auto deliver_tokens = waiting_->callbacks.bind([this](const GrantResult& result) {
      waiting_->tokens = result;
      proceed();
    });
    auto done = [deliver_tokens, loop = waiting_->worker.loop().ref()](GrantResult tokens) {
      loop.post([deliver_tokens, result = std::move(tokens)] { deliver_tokens(result); });
    };
    // Without keys, the response could not be verified, and a single-use grant would be lost.
    const Status ready = snapshot.token_requests
                             ? flow_.check_provider()
                             : Status(error(Code::Unavailable, "this process cannot send token requests"));
    if (!ready.ok()) return done(std::make_shared<const Result<GrantedTokens>>(ready.error()));
    TokenRequest request{
        {provider.declared->name, GrantType::Code, {}, waiting_->client}, flow_.provider(), token_request()};
    identify(request);
    snapshot.token_requests->send(std::move(request), waiting_->worker.loop().now(), std::move(done));
  }
  void on_finish() final { waiting_.reset(); }

  // A token with an unknown key makes the agent fetch the provider's keys, which is worth a short wait.
  void proceed() {
    const auto& providers = waiting_->worker.snapshot()->tokens->by_name;
    const auto newest = providers.find(flow_.provider()->declared->name);
    const auto keys = newest == providers.end() ? flow_.provider() : newest->second;
    const auto refreshing = [&] {
      return keys->refresh && keys->refresh->pending(waiting_->worker.loop().now());
    };
    if (keys == waiting_->rejected_by && refreshing()) return waiting_->timer.start_after(kKeyRefreshPoll);
    const Result<GrantedTokens>& tokens = *waiting_->tokens;
    const WallTime now = wall_now();
    if (tokens.ok() && continue_with(*tokens, now)) return send();
    if (tokens.ok()) older_gateways_ = tokens->older_gateways;
    const Result<LoginSession> session = tokens.ok() ? verify(*keys, *tokens, now) : tokens.error();
    if (tokens.ok() && !session.ok() && !waiting_->rejected_by && refreshing()) {
      waiting_->rejected_by = keys;
      return waiting_->timer.start_after(kKeyRefreshPoll);
    }
    Verdict verdict = conclude(session, waiting_->request);
    Resume resume = std::move(waiting_->resume);
    waiting_.reset();
    resume(std::move(verdict));
  }

  std::unique_ptr<Waiting> waiting_;
};

class CodeExchange final : public TokenExchange {
 public:
  CodeExchange(LoginFlow flow, LoginCallback callback)
      : TokenExchange(std::move(flow)), callback_(std::move(callback)) {}

 private:
  [[nodiscard]] net::HttpRequest token_request() const override { return flow_.code_request(callback_); }
  void identify(TokenRequest& request) const override {
    request.grant.id = net::sha256(callback_.attempt.verifier + callback_.code);
  }
  [[nodiscard]] Result<LoginSession> verify(const TokenProvider& keys, const GrantedTokens& tokens,
                                            WallTime now) const override {
    return flow_.start_session(keys, tokens, callback_.attempt, now);
  }
  Verdict conclude(const Result<LoginSession>& session, ProxiedRequest&) override {
    const SessionWrite write = older_gateways_ == false ? SessionWrite::Login : SessionWrite::Inline;
    return session.ok() ? flow_.finish(callback_.attempt, *session, wall_now(), write)
                        : login_failure(session.error());
  }

  const LoginCallback callback_;
};

// First in the chain, so that it has the last word on a response's caching.
class RenewedCookies final : public StreamFilter {
 public:
  SetCookies cookies;
  // A gateway of release 0.3.0 would send the spent token in the session cookie. While there is one, a prompt
  // response replaces that cookie instead.
  SetCookies inline_cookies;

 private:
  void on_response_headers(net::HttpResponse& response, const EndReport*) override { on_upgrade(response); }
  void on_upgrade(net::HttpResponse& response) override {
    if (!inline_cookies.empty() && mono_now() < started_ + kInlineRefreshDelayMax) cookies = inline_cookies;
    if (!cookies.empty()) add_login_cookies(cookies, response.headers);
  }

  const MonoTime started_ = mono_now();
};

class SessionRefresh final : public TokenExchange {
 public:
  SessionRefresh(LoginFlow flow, LoginSession session, RenewedCookies& response)
      : TokenExchange(std::move(flow)),
        session_(std::move(session)),
        latest_(session_),
        response_(response) {}

 private:
  [[nodiscard]] net::HttpRequest token_request() const override { return flow_.refresh_request(latest_); }
  static Bytes refresh_id(const LoginSession& of) {
    return net::sha256(
        fmt::format("{} {} {}", of.logged_in_at.time_since_epoch().count(), of.generation, of.refresh_token));
  }
  void identify(TokenRequest& request) const override {
    request.grant.type = GrantType::Refresh;
    request.grant.id = refresh_id(latest_);
    request.refresh_token = latest_.refresh_token;
    request.id_token = session_.id_token;
    request.shared_claims = session_.userinfo.shared;
    request.superseded = session_.refresh_id;
    request.session_left = session_.logged_in_at + flow_.cookies().lifetime() - wall_now();
  }
  // The result of a refresh that never reached the browser may have expired in turn.
  bool continue_with(const GrantedTokens& tokens, WallTime now) override {
    Result<JwtTimes> times = JwtTimes{.until = tokens.received_at + tokens.lifetime};
    if (const auto token = parse_jwt(tokens.id_token); token.ok()) times = times_of(token->claims, {});
    if (!times.ok() || times->until > now || times->until <= tokens.received_at ||
        latest_.generation - session_.generation == kMissedRefreshesMax)
      return false;
    if (!tokens.refresh_token.empty()) latest_.refresh_token = tokens.refresh_token;
    ++latest_.generation;
    return true;
  }
  [[nodiscard]] Result<LoginSession> verify(const TokenProvider& keys, const GrantedTokens& tokens,
                                            WallTime now) const override {
    MESH_TRY(renewed, flow_.renew_session(keys, tokens, latest_, now));
    renewed.refresh_id = refresh_id(session_);
    return renewed;
  }
  // A failure leaves the cookie in place: the provider may recover, or another gateway may just have renewed
  // it.
  Verdict conclude(const Result<LoginSession>& renewed, ProxiedRequest& request) override {
    const WallTime now = wall_now();
    Result<SetCookies> cookies =
        renewed.ok() ? flow_.cookies().store(*renewed, now, SessionWrite::Refresh) : renewed.error();
    if (cookies.ok() && older_gateways_ == true && renewed->refresh_token != session_.refresh_token)
      response_.inline_cookies = flow_.cookies().store(*renewed, now).value();
    if (cookies.ok())
      response_.cookies = std::move(*cookies);
    else if (now >= session_.expires_at && cookies.error().code == Code::Unauthenticated)
      return flow_.challenge("the session has expired", now);
    else if (now >= session_.expires_at)
      return login_failure(cookies.error());
    return admit_session(flow_, renewed.ok() ? *renewed : session_, request);
  }

  const LoginSession session_;  // in the request
  LoginSession latest_;
  RenewedCookies& response_;
};

// A session can outlive its ID token. A peer, an agent of release 0.3.0 or new signing keys then cause a
// rejection, which only another login ends.
class OldIdToken final : public StreamFilter {
 public:
  explicit OldIdToken(LoginFlow flow) : flow_(std::move(flow)) {}

 private:
  void on_response_headers(net::HttpResponse& response, const EndReport*) override {
    if (response.headers.get(kReasonHeader) != enum_text(model::ReasonCode::TokenRequired)) return;
    const EndReport login = flow_.challenge({}, wall_now());
    if (login.reason != model::ReasonCode::LoginRequired) return;
    response.status = login.answer->status;
    for (const auto& [name, value] : login.answer->headers.fields()) response.headers.add(name, value);
  }

  const LoginFlow flow_;
};

struct LoginProvider {
  std::shared_ptr<const TokenProvider> tokens;
  std::shared_ptr<const model::OidcSecrets> secrets;
};

Result<LoginProvider> find_login_provider(const ProxySnapshot& snapshot, const std::string& name) {
  const auto provider = snapshot.tokens->by_name.find(name);
  if (provider == snapshot.tokens->by_name.end() || !provider->second->declared->oidc)
    return error(Code::Unavailable, "there is no jwt-provider {} with OIDC", name);
  if (const Logins* logins = snapshot.logins.get())
    if (const auto secrets = logins->secrets.find(name);
        secrets != logins->secrets.end() && secrets->second->belong_to(*provider->second->declared))
      return LoginProvider{provider->second, secrets->second};
  return error(Code::Unavailable, "the gateway has not received the secrets of jwt-provider {}", name);
}

Verdict check_session(FilterContext& context, LoginFlow flow, WallTime now) {
  std::optional<LoginSession> session = flow.cookies().session(now);
  FilterChain& chain = *context.chain;
  const bool is_current = session && now < session->refresh_at;
  if (session && (session->extended || !is_current) && context.request.login->navigation)
    chain.push_back(std::make_unique<OldIdToken>(flow));
  if (is_current) return admit_session(flow, *session, context.request);
  if (session && !session->refresh_token.empty()) {
    auto response = std::make_unique<RenewedCookies>();
    chain.push_back(std::make_unique<SessionRefresh>(std::move(flow), std::move(*session), *response));
    chain.insert(chain.begin(), std::move(response));
  } else if (carries_token(*flow.provider(), context.request.facts({}))) {
    chain.push_back(std::make_unique<BearerLogin>(std::move(flow)));
  } else {
    return flow.challenge(session ? "the session has expired" : "the request has no session", now);
  }
  return std::nullopt;
}

Verdict require_login(FilterContext& context) {
  if (context.way == nullptr || !context.way->acts || !context.way->acts->login) return std::nullopt;
  context.request.is_private = true;
  const std::string& name = context.way->acts->login->provider;
  auto provider = find_login_provider(context.snapshot, name);
  if (!provider.ok()) return login_failure(provider.error());
  if (!context.request.login) {
    context.chain->push_back(std::make_unique<LoginUnavailable>());
    return std::nullopt;
  }
  LoginFlow flow(std::move(provider->tokens), std::move(provider->secrets), context.request.login);
  const WallTime now = wall_now();
  if (context.request.path == model::login_logout_path(name)) return flow.logout(now);
  if (context.request.path != model::login_callback_path(name))
    return check_session(context, std::move(flow), now);
  auto callback = flow.read_callback(now);
  if (!callback.ok()) {
    const auto& requests = context.snapshot.token_requests;
    if (const std::string code = flow.registration_error(now); requests && !code.empty())
      requests->note_login_error(flow.provider()->declared->name, code, mono_now());
    return flow.recover_callback(callback.error(), now);
  }
  context.chain->push_back(std::make_unique<CodeExchange>(std::move(flow), std::move(*callback)));
  return std::nullopt;
}

std::optional<model::Finding> explain_login(const model::RouteWay& way, const std::string&) {
  if (!way.acts || !way.acts->login) return std::nullopt;
  return model::Finding{
      .level = model::FindingLevel::Ok,
      .check = "login",
      .what = fmt::format("requires a login with jwt-provider {}; every account of its issuer is admitted "
                          "unless the service's intention has VerifyClaims",
                          way.acts->login->provider)};
}

}  // namespace

extern const HttpFilter kLoginFilter{FilterPhase::Route, require_login, explain_login};

}  // namespace mesh::proxy
