#include "server/auth/oidc_service.h"

#include <fmt/format.h>

#include <algorithm>

#include "base/telemetry/log.h"
#include "base/text/time_text.h"
#include "net/crypto/crypto.h"
#include "net/loop/loop.h"
#include "net/oidc/fetch.h"
#include "net/oidc/id_token.h"
#include "net/oidc/requests.h"
#include "net/oidc/responses.h"
#include "server/auth/login_command.h"
#include "server/auth/oidc_secrets.h"

namespace mesh::server {
namespace {

using model::OidcLoginResponse;
using model::OidcStep;

Error oidc_state_used() {
  return error(Code::Unauthenticated, "State was already used; start the login again");
}

// The client's request was correct, so this must not look like a denial. Nor may it be retried at once.
Error oidc_provider_failure(const Error& why) {
  if (why.code == Code::Unauthenticated) return why;
  return Error(Code::Precondition, why.message);
}

// A provider may ignore acr_values, and the user can remove them from the URL. If the claim is mapped, the
// binding rules decide instead.
Status check_oidc_acr(const model::JwtLogin& config, const JsonValue& claims) {
  const auto is_acr = [](const auto& mapping) { return mapping.first == "acr" || mapping.first == "/acr"; };
  if (config.acr_values.empty() || std::ranges::any_of(config.values, is_acr)) return {};
  const JsonValue* acr = claims.find("acr");
  if (acr != nullptr && std::ranges::count(config.acr_values, acr->string().value_or("")) != 0) return {};
  return error(Code::Unauthenticated,
               "the ID token's acr is {}, but OIDCACRValues requires one of: {}; to let binding rules "
               "decide, add acr to ClaimMappings",
               acr == nullptr ? "missing" : acr->describe(), fmt::join(config.acr_values, ", "));
}

// OpenID Connect Core section 5.6.2. Such a claim would read as empty, which a "not in" selector matches.
Status reject_distributed_claims(const model::JwtLogin& config, const JsonValue& claims) {
  const JsonValue* distributed = claims.find("_claim_names");
  if (distributed == nullptr) return {};
  for (const auto* mappings : {&config.values, &config.lists}) {
    for (const auto& [path, name] : *mappings) {
      const std::string claim = path.starts_with('/') ? path.substr(1, path.find('/', 1) - 1) : path;
      if (distributed->find(claim) != nullptr)
        return error(Code::Unauthenticated,
                     "the provider sent a reference (_claim_names) instead of the claim {}; configure it to "
                     "send the value, in Entra ID by emitting only the groups assigned to the application",
                     claim);
    }
  }
  return {};
}

Result<OidcLoginResponse> oidc_outcome(const State& state, const Result<Bytes>& proposed,
                                       ByteView secret_hash) {
  if (!proposed.ok()) return proposed.error();
  MESH_TRY(result, decode<model::CommandResult>(*proposed));
  const Status created = model::status_of(result);
  if (!created.ok() && created.error().code != Code::Conflict) return created.error();
  // For a request ID that it knows, the state machine repeats the result of the first use.
  const model::AclObject* token = state.catalog().token_with(secret_hash);
  if (token == nullptr) return oidc_state_used();
  return OidcLoginResponse{.token_id = token->id, .index = token->modify_index};
}

}  // namespace

// One request. Its methods are in the order in which they run. finish() and fail() destroy it.
class OidcService::Step {
 public:
  Step(OidcService& service, Request<model::OidcLoginRequest>& request, net::RpcReply reply,
       FairQuota::Slot slot)
      : service_(service),
        parts_(service.parts_),
        request_(std::move(request.message)),
        node_(login_node(parts_, request.peer)),
        reply_(std::move(reply)),
        slot_(std::move(slot)) {}

  void run() {
    const model::Catalog& catalog = parts_.state().catalog();
    method_ = catalog.acl_named(model::AclKind::AuthMethod, request_.method);
    if (method_ == nullptr || !model::is_oidc_method(*method_))
      return fail(error(Code::Unauthenticated, "there is no such auth method of type oidc"));
    const bool is_first = request_.step == OidcStep::AuthUrl || request_.step == OidcStep::DeviceCode;
    if (const Status valid = is_first ? create_state() : open_state(); !valid.ok())
      return is_first ? finish(valid.error()) : fail(valid.error());
    if (const model::AclObjectPtr token = catalog.acl_object(model::AclKind::Token, key_->token_id())) {
      if (token->secret_hash != net::sha256(request_.secret)) return fail(oidc_state_used());
      return finish(OidcLoginResponse{.token_id = token->id, .index = token->modify_index});  // a retry
    }
    keys_ = service_.keys_.of(catalog, method_);
    keys_->discover([this](const Status& found) { found.ok() ? on_provider() : fail(found.error()); });
  }

 private:
  using OnResponse = void (Step::*)(const net::HttpResponse&);

  [[nodiscard]] const model::JwtLogin& config() const { return method_->method->config; }

  Status create_state() {
    state_ = {.method_id = method_->id,
              .method_index = method_->modify_index,
              .expires_at = parts_.clock.now() + model::kOidcLoginTime,
              .client_nonce_hash = net::sha256(request_.client_nonce),
              .description = model::login_description("OIDC login", request_.meta)};
    MESH_TRY_STATUS(model::rules_of({.description = state_.description}, {}).context("Meta"));
    if (request_.step == OidcStep::AuthUrl) {
      const auto allows = [this](const std::string& one) {
        return net::oidc_redirect_matches(one, request_.redirect_uri);
      };
      if (std::none_of(config().redirect_uris.begin(), config().redirect_uris.end(), allows))
        return error(Code::Invalid, "RedirectURI: add {} to the AllowedRedirectURIs of auth method {}",
                     JsonValue(request_.redirect_uri).describe(), method_->name);
      state_.redirect_uri = request_.redirect_uri;
    }
    MESH_TRY(key, OidcLoginKey::generate(parts_.ca));
    key_ = std::move(key);
    return {};
  }

  Status open_state() {
    MESH_TRY(key, OidcLoginKey::of_state(parts_.ca, request_.state));
    MESH_TRY(state, key.open(request_.state));
    if (parts_.clock.now() >= state.expires_at)
      return error(Code::Unauthenticated, "the login was started over {} ago; start it again",
                   format_duration(model::kOidcLoginTime));
    if (state.method_id != method_->id || state.device_code.empty() != (request_.step == OidcStep::Callback))
      return error(Code::Unauthenticated, "State belongs to another auth method or flow");
    if (state.method_index != method_->modify_index)
      return error(Code::Unauthenticated, "the auth method has changed; start the login again");
    if (!net::equal_constant_time(state.client_nonce_hash, net::sha256(request_.client_nonce)))
      return error(Code::Unauthenticated, "ClientNonce differs from the one that started the login");
    if (request_.step == OidcStep::Callback && request_.code.empty())
      return error(Code::Unauthenticated, "Code is missing");
    key_ = std::move(key);
    state_ = std::move(state);
    return {};
  }

  void on_provider() {
    const auto secret = open_client_secret(parts_.ca, *method_->method);
    if (!secret.ok()) return fail(secret.error());
    provider_ = keys_->provider();
    const net::OidcClient client{config().client_id, *secret};
    switch (request_.step) {
      case OidcStep::AuthUrl:
        return finish(OidcLoginResponse{
            .auth_url = net::oidc_authorization_url(
                provider_, {client.id, state_.redirect_uri, config().scopes, key_->seal(state_),
                            key_->nonce(), key_->verifier(), config().acr_values})});
      case OidcStep::Callback:
        if (!request_.issuer.empty() && request_.issuer != provider_.issuer)
          return fail(error(Code::Unauthenticated, "the redirect came from another issuer"));
        return send(
            provider_.token_url,
            net::oidc_code_request(provider_, client, {request_.code, state_.redirect_uri, key_->verifier()}),
            &Step::on_tokens);
      case OidcStep::DeviceCode:
        if (provider_.device_url.empty())
          return fail(
              error(Code::Unsupported, "the provider of auth method {} has no device flow", method_->name));
        return send(provider_.device_url,
                    net::oidc_device_request(provider_, client,
                                             {config().scopes, key_->verifier(), config().acr_values}),
                    &Step::on_device_code);
      case OidcStep::DevicePoll:
        return send(provider_.token_url,
                    net::oidc_device_poll_request(provider_, client, state_.device_code, key_->verifier()),
                    &Step::on_tokens);
    }
  }

  void send(const std::string& url, net::HttpRequest request, OnResponse then) {
    const auto options = net::provider_call(net::oidc_url(url).value(), keys_->roots(),
                                            parts_.loop.now() + kLoginFetchTime, net::kOidcResponseBytesMax);
    fetch_ =
        std::make_unique<net::OidcFetch>(parts_.loop, options, std::move(request), keys_->unencoded_secret(),
                                         [this, then, url](const Result<net::HttpResponse>& response) {
                                           if (response.ok()) return (this->*then)(*response);
                                           fail(error(Code::Precondition, "the request to {} failed: {}", url,
                                                      with_ca_remedy(config(), response.error()).message));
                                         });
  }

  void on_device_code(const net::HttpResponse& response) {
    auto code = net::parse_oidc_device_code(response);
    if (!code.ok()) return fail(oidc_provider_failure(code.error()));
    state_.device_code = code->device_code;
    finish(OidcLoginResponse{
        .auth_url = code->complete_url.empty() ? code->verification_url : code->complete_url,
        .user_code = code->user_code,
        .state = key_->seal(state_),
        .interval = code->interval});
  }

  void on_tokens(const net::HttpResponse& response) {
    if (request_.step == OidcStep::DevicePoll) {
      const std::string code = net::oidc_error_code(response);
      if (code == "authorization_pending" || code == "slow_down")
        return finish(OidcLoginResponse{.pending = code});
    }
    auto tokens = net::parse_oidc_tokens(response);
    if (!tokens.ok()) return fail(oidc_provider_failure(tokens.error()));
    tokens_ = std::move(*tokens);
    if (const Status valid = read_id_token(); !valid.ok()) return fail(valid.error());
    keys_->check_signature(id_token_,
                           [this](const Status& valid) { valid.ok() ? on_verified() : fail(valid.error()); });
  }

  Status read_id_token() {
    if (tokens_.id_token.empty()) return error(Code::Precondition, "the OIDC provider returned no ID token");
    MESH_TRY(token, parse_jwt(tokens_.id_token));
    id_token_ = std::move(token);
    model::JwtLogin rules = config();
    rules.issuer = provider_.issuer;
    if (rules.audiences.empty()) rules.audiences = {rules.client_id};
    MESH_TRY_STATUS(model::check_claims(rules, id_token_, parts_.clock.now()));
    MESH_TRY_STATUS(check_oidc_acr(rules, id_token_.claims));
    const std::string nonce = request_.step == OidcStep::Callback ? key_->nonce() : "";
    return net::check_id_token(id_token_.claims,
                               {rules.issuer, rules.client_id, nonce, model::leeway_of(rules)},
                               parts_.clock.now());
  }

  // Many providers return the email address and groups only from their UserInfo endpoint.
  void on_verified() {
    const JsonValue& claims = id_token_.claims;
    const bool complete = claims.find("email") != nullptr && model::has_mapped_claims(config(), claims);
    if (complete || provider_.userinfo_url.empty() || tokens_.access_token.empty())
      return create_token(claims);
    send(provider_.userinfo_url, net::oidc_userinfo_request(tokens_.access_token), &Step::on_userinfo);
  }

  void on_userinfo(const net::HttpResponse& response) {
    const auto claims = net::add_oidc_userinfo(id_token_.claims, response);
    claims.ok() ? create_token(*claims) : fail(oidc_provider_failure(claims.error()));
  }

  void create_token(const JsonValue& claims) {
    const std::string user = model::user_name_of(claims);
    if (user.empty())
      return fail(error(Code::Unauthenticated,
                        "email, preferred_username and sub are missing or exceed {} bytes",
                        model::kUserNameBytesMax));
    if (const Status complete = reject_distributed_claims(config(), claims); !complete.ok())
      return fail(Error(complete.error()).context("signing in {}", user));
    model::AclPutCommand put{.life = model::kOidcTokenLifeDefault, .secret = request_.secret};
    put.object.id = key_->token_id();
    put.object.description = state_.description;
    put.object.secret_hash = net::sha256(request_.secret);
    put.object.user = user;
    auto command = login_command(parts_, method_, claims, put, node_);
    if (!command.ok()) return fail(std::move(command).error().context("signing in {}", user));
    command->request_id = key_->request_id();
    parts_.propose(std::move(*command),
                   [&parts = parts_, reply = std::move(reply_), token = std::move(put.object), node = node_,
                    method = method_->name, subject = std::string(*claims.find("sub")->string())](
                       const Result<Bytes>& result) mutable {
                     const auto outcome = oidc_outcome(parts.state(), result, token.secret_hash);
                     if (!outcome.ok()) return reply.finish(login_failure(method, node, outcome.error()));
                     LOG_INFO("user signed in", {"user", token.user}, {"subject", subject},
                              {"method", method}, {"node", node}, {"token", token.id});
                     reply.finish(encode(*outcome));
                   });
    service_.steps_.erase(this);
  }

  void fail(const Error& why) { finish(login_failure(request_.method, node_, why)); }

  void finish(const Result<OidcLoginResponse>& response) {
    reply_.finish(response.ok() ? Result<Bytes>(encode(*response)) : response.error());
    service_.steps_.erase(this);
  }

  OidcService& service_;
  const ServiceParts& parts_;
  model::OidcLoginRequest request_;
  std::string node_;
  net::RpcReply reply_;
  FairQuota::Slot slot_;
  model::AclObjectPtr method_;
  std::optional<OidcLoginKey> key_;
  OidcState state_;
  std::shared_ptr<LoginKeys> keys_;
  net::OidcProvider provider_;
  std::unique_ptr<net::OidcFetch> fetch_;
  net::OidcTokens tokens_;
  JsonWebToken id_token_;  // borrows from tokens_
};

OidcService::OidcService(ServiceParts parts) : parts_(std::move(parts)), keys_(parts_.loop) {}

OidcService::~OidcService() = default;

void OidcService::serve(RpcService& rpc) {
  rpc.add<model::OidcLoginRequest>({model::kOidcLoginPath,
                                    Wish::CheckToken,
                                    retry_safe,
                                    rpc.leader(),
                                    {.size_max = 2 * model::kOidcRequestBytesMax}},
                                   this, &OidcService::start);
}

void OidcService::start(Request<model::OidcLoginRequest>& request, net::RpcReply reply) {
  FairQuota::Slot slot = quota_.acquire(request.message.client);
  if (slot == nullptr)
    return reply.finish(error(Code::Overloaded,
                              "too many logins from this client are waiting for the provider; retry later"));
  auto step = std::make_unique<Step>(*this, request, std::move(reply), std::move(slot));
  Step* started = step.get();
  steps_[started] = std::move(step);
  started->run();
}

}  // namespace mesh::server
