#include "agent/library/workload_api.h"

#include <tuple>
#include <utility>
#include <vector>

#include "agent/rpc/server_client.h"
#include "base/clock.h"
#include "federation/peer_trust.h"
#include "model/identity/jwt_svid.h"
#include "model/identity/spiffe.h"
#include "model/identity/workload_messages.h"
#include "net/crypto/key_set.h"
#include "net/loop/callback_scope.h"
#include "net/loop/loop.h"
#include "net/tls/key_export.h"

namespace mesh::agent {
namespace workload_api {
namespace {

constexpr Duration kServerTimeout = seconds(5);
constexpr Duration kClockSkew = seconds(30);

using Roots = std::shared_ptr<const net::TrustBundle>;

struct JwtKeys {
  std::string bundle;
  net::KeySet verifier;
};

// The state that all calls share.
struct Api {
  Api(net::Loop& on, net::RpcChannel& channel, Rng rng, std::string jwt_issuer)
      : loop(on), servers(on, channel, rng), issuer(std::move(jwt_issuer)) {}

  net::Loop& loop;
  ServerClient servers;
  std::string issuer;
  // The JWT keys change only with the roots, so they are cached until those do.
  Roots keys_fetched_for;
  std::shared_ptr<const JwtKeys> keys;
};

void fail(GrpcCall& call, const Error& why) {
  GrpcStatus status = GrpcStatus::Unavailable;
  if (why.code == Code::Invalid || why.code == Code::Corrupt) status = GrpcStatus::InvalidArgument;
  if (why.code == Code::Denied) status = GrpcStatus::PermissionDenied;
  if (why.code == Code::Overloaded) status = GrpcStatus::ResourceExhausted;
  if (why.code == Code::Precondition) status = GrpcStatus::FailedPrecondition;
  call.finish(status, why.message);
}

std::string spiffe_id_of(const GrpcCall& call) {
  const proxy::ProxySnapshot& snapshot = call.snapshot();
  return model::SpiffeId{model::SpiffeId::Kind::Service, snapshot.trust_domain, snapshot.datacenter,
                         call.service()}
      .uri();
}

model::SpiffeBundles federated_bundles(const proxy::ProxySnapshot& snapshot) {
  model::SpiffeBundles bundles;
  for (const auto& [alias, site] : snapshot.sites->by_alias)
    if (site.trust->cluster().trust_domain != snapshot.trust_domain)
      bundles["spiffe://" + site.trust->cluster().trust_domain] = net::export_roots(*site.trust->bundle());
  return bundles;
}

Result<Bytes> x509_svid_response(const GrpcCall& call) {
  const proxy::ProxySnapshot& snapshot = call.snapshot();
  const auto found = snapshot.identities->services.find(call.service());
  if (found == snapshot.identities->services.end() || found->second == nullptr ||
      snapshot.identities->trust == nullptr ||
      snapshot.revoked->serials.contains(found->second->leaf().serial))
    return error(Code::Unavailable, "{} has no valid certificate yet; see 'meshctl doctor'", call.service());
  MESH_TRY(key, net::export_pkcs8_key(*found->second));
  const model::X509Svid svid{spiffe_id_of(call), net::export_chain(*found->second), std::move(key),
                             net::export_roots(*snapshot.identities->trust)};
  return model::encode_x509_svid_response(svid, federated_bundles(snapshot));
}

Result<Bytes> x509_bundles_response(const GrpcCall& call) {
  const proxy::ProxySnapshot& snapshot = call.snapshot();
  if (snapshot.identities->trust == nullptr) return error(Code::Unavailable, "the agent has no CA roots yet");
  model::SpiffeBundles bundles = federated_bundles(snapshot);
  bundles["spiffe://" + snapshot.trust_domain] = net::export_roots(*snapshot.identities->trust);
  return model::encode_x509_bundles_response(bundles);
}

// A method with exactly one request message.
class Handler : public GrpcHandler {
 public:
  Handler(Api& api, GrpcCall& call) : api_(api), call_(call) {}

  void on_message(ByteView message) final {
    if (std::exchange(started_, true))
      return call_.finish(GrpcStatus::InvalidArgument, "more than one request");
    start(message);
  }
  void on_update() final {
    if (started_ && call_.writable()) update();
  }

 protected:
  virtual void start(ByteView /*request*/) { update(); }
  virtual void update() {}

  [[nodiscard]] Api& api() const { return api_; }
  [[nodiscard]] GrpcCall& call() const { return call_; }
  [[nodiscard]] bool has_responded() const { return !last_sent_.empty(); }
  // Expires with the handler.
  [[nodiscard]] const net::CallbackScope& callbacks() const { return callbacks_; }

  void send_if_changed(Bytes state) {
    if (state == last_sent_) return;
    last_sent_ = state;
    call_.send(std::move(state));
  }

  void respond(Result<Bytes> response) {
    if (!response.ok()) return fail(call_, response.error());
    call_.send(std::move(*response));
    call_.finish(GrpcStatus::Ok, {});
  }

  // Continues with the JWT keys, immediately if they are cached. A failure ends the call.
  void with_keys(UniqueFunction<void(const JwtKeys&)> next) {
    Roots roots = call_.snapshot().identities->trust;
    if (api_.keys != nullptr && api_.keys_fetched_for == roots) return next(*api_.keys);
    auto on_keys = [this, alive = callbacks_.watch(), wanted = std::move(roots),
                    then = std::move(next)](const Result<model::JwtPublicKeys>& keys) mutable {
      if (!alive()) return;
      if (!keys.ok()) return fail(call_, model::jwt_rpc_error(keys.error()));
      std::vector<std::string> faults;
      auto verifier = net::KeySet::from_jwks(model::jwt_svid_key_set(*keys, "sig"), faults);
      if (!verifier.ok()) return call_.finish(GrpcStatus::Internal, verifier.error().message);
      api_.keys = std::make_shared<JwtKeys>(
          JwtKeys{model::jwt_svid_key_set(*keys, "jwt-svid"), std::move(*verifier)});
      api_.keys_fetched_for = std::move(wanted);
      then(*api_.keys);
    };
    api_.servers.ask<model::JwtPublicKeys>({model::kJwtKeysPath}, {}, api_.loop.now() + kServerTimeout,
                                           std::move(on_keys));
  }

 private:
  Api& api_;
  GrpcCall& call_;
  bool started_ = false;
  Bytes last_sent_;
  net::CallbackScope callbacks_;
};

class X509Stream final : public Handler {
 public:
  using Response = Result<Bytes> (*)(const GrpcCall&);
  X509Stream(Api& shared, GrpcCall& rpc, Response response) : Handler(shared, rpc), response_(response) {}

 private:
  void update() override {
    const proxy::ProxySnapshot& snapshot = call().snapshot();
    Inputs inputs{snapshot.identities, snapshot.sites, snapshot.revoked};
    if (inputs == inputs_) return;
    inputs_ = std::move(inputs);
    Result<Bytes> state = response_(call());
    // An open stream waits for the replacement of a revoked certificate, which the agent requests
    // immediately.
    if (state.ok())
      send_if_changed(std::move(*state));
    else if (!has_responded())
      fail(call(), state.error());
  }

  using Inputs =
      std::tuple<std::shared_ptr<const void>, std::shared_ptr<const void>, std::shared_ptr<const void>>;
  Response response_;
  Inputs inputs_;
};

class JwtBundleStream final : public Handler {
 public:
  using Handler::Handler;

 private:
  void update() override {
    if (fetching_ || (has_responded() && roots_ == call().snapshot().identities->trust)) return;
    fetching_ = true;
    roots_ = call().snapshot().identities->trust;
    with_keys([this](const JwtKeys& keys) {
      fetching_ = false;
      send_if_changed(
          model::encode_jwt_bundles_response({{"spiffe://" + call().snapshot().trust_domain, keys.bundle}}));
      update();  // the roots may have changed in the meantime
    });
  }

  Roots roots_;
  bool fetching_ = false;
};

class JwtFetch final : public Handler {
 public:
  using Handler::Handler;

 private:
  void start(ByteView message) override {
    auto request = model::decode_jwt_svid_request(message);
    if (!request.ok()) return fail(call(), request.error());
    if (!request->id.empty() && request->id != spiffe_id_of(call()))
      return fail(call(), error(Code::Denied, "the caller may request only {}", spiffe_id_of(call())));
    const model::JwtSignRequest order{.node_id = call().snapshot().node_id,
                                      .service = call().service(),
                                      .audiences = std::move(request->audiences),
                                      .issuer = api().issuer};
    auto on_signed = callbacks().bind([this](const Result<model::JwtSignResponse>& reply) {
      if (!reply.ok()) return fail(call(), model::jwt_rpc_error(reply.error()));
      respond(model::encode_jwt_svid_response(spiffe_id_of(call()), reply->jwt));
    });
    api().servers.ask<model::JwtSignResponse>({model::kJwtSignPath}, encode(order),
                                              api().loop.now() + kServerTimeout, std::move(on_signed));
  }
};

class JwtValidation final : public Handler {
 public:
  using Handler::Handler;

 private:
  void start(ByteView message) override {
    auto request = model::decode_jwt_validation_request(message);
    if (!request.ok()) return fail(call(), request.error());
    with_keys([this, wanted = std::move(*request)](const JwtKeys& keys) {
      Result<Bytes> response = validate(wanted, keys.verifier);
      if (!response.ok()) return call().finish(GrpcStatus::InvalidArgument, response.error().message);
      respond(std::move(response));
    });
  }

  [[nodiscard]] Result<Bytes> validate(const model::JwtValidationRequest& request,
                                       const net::KeySet& keys) const {
    MESH_TRY(token, parse_jwt(request.token));
    MESH_TRY_STATUS(keys.check_signature(token));
    const JsonValue* subject = token.claims.find("sub");
    const JsonValue* audience = token.claims.find("aud");
    if (subject == nullptr || audience == nullptr || token.claims.find("exp") == nullptr)
      return error(Code::Invalid, "the token lacks sub, aud or exp");
    if (!claim_has(*audience, request.audience))
      return error(Code::Invalid, "the token is for another audience");
    MESH_TRY(times, times_of(token.claims, kClockSkew));
    MESH_TRY_STATUS(check_times(times, wall_now()));
    MESH_TRY(id, model::SpiffeId::parse(subject->string().value_or("")));
    if (id.trust_domain != call().snapshot().trust_domain)
      return error(Code::Invalid, "the token belongs to another trust domain");
    return model::encode_jwt_validation_response(id.uri(), token.claims);
  }
};

using HandlerPtr = std::unique_ptr<GrpcHandler>;

template <class H>
HandlerPtr make_handler(Api& api, GrpcCall& call) {
  return HandlerPtr(new H(api, call));
}

HandlerPtr make_svid_stream(Api& api, GrpcCall& call) {
  return HandlerPtr(new X509Stream(api, call, x509_svid_response));
}

HandlerPtr make_bundle_stream(Api& api, GrpcCall& call) {
  return HandlerPtr(new X509Stream(api, call, x509_bundles_response));
}

}  // namespace
}  // namespace workload_api

void serve_workload_api(GrpcServer& server, net::Loop& loop, net::RpcChannel& servers, Rng rng,
                        std::string jwt_issuer) {
  namespace api = workload_api;
  const auto shared = std::make_shared<api::Api>(loop, servers, rng, std::move(jwt_issuer));
  const auto add = [&](std::string_view path, api::HandlerPtr (*make)(api::Api&, GrpcCall&)) {
    server.add_method(
        GrpcApi::Workload, std::string(path), [shared, make](GrpcCall& call) -> api::HandlerPtr {
          if (call.header(model::kWorkloadApiHeader) == "true") return make(*shared, call);
          call.finish(GrpcStatus::InvalidArgument, "the metadata workload.spiffe.io: true is required");
          return nullptr;
        });
  };
  add(model::kFetchX509SvidPath, api::make_svid_stream);
  add("/SpiffeWorkloadAPI/FetchX509Bundles", api::make_bundle_stream);
  add("/SpiffeWorkloadAPI/FetchJWTSVID", api::make_handler<api::JwtFetch>);
  add("/SpiffeWorkloadAPI/FetchJWTBundles", api::make_handler<api::JwtBundleStream>);
  add("/SpiffeWorkloadAPI/ValidateJWTSVID", api::make_handler<api::JwtValidation>);
}

}  // namespace mesh::agent
