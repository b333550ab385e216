#include "server/auth/jwt_verifier.h"

#include "model/acl/oidc_login.h"
#include "model/names.h"
#include "net/loop/loop.h"

namespace mesh::server {

struct JwtVerifier::Pending {
  model::AclObjectPtr method;
  std::string bearer;
  Done done;
  JsonWebToken token{};  // borrows from `bearer`
};

void JwtVerifier::verify(std::string_view method, std::string bearer, Done done) {
  const model::Catalog& catalog = parts_.state().catalog();
  auto pending = std::make_unique<Pending>(
      Pending{catalog.acl_named(model::AclKind::AuthMethod, method), std::move(bearer), std::move(done)});
  if (const Status valid = check_claims(*pending); !valid.ok()) return pending->done(valid.error());
  const auto keys = keys_.of(catalog, pending->method);
  const JsonWebToken& token = pending->token;
  keys->check_signature(token, [own = std::move(pending)](const Status& verified) {
    if (!verified.ok()) return own->done(verified.error());
    own->done(VerifiedJwt{own->method, own->token.claims});
  });
}

Status JwtVerifier::check_claims(Pending& pending) {
  if (pending.method == nullptr) return error(Code::Unauthenticated, "there is no such auth method");
  if (model::is_oidc_method(*pending.method))
    return error(Code::Unauthenticated,
                 "an auth method of type oidc accepts no BearerToken; run 'meshctl login'");
  MESH_TRY(token, parse_jwt(pending.bearer));
  pending.token = std::move(token);
  MESH_TRY_STATUS(model::check_claims(pending.method->method->config, pending.token, parts_.clock.now()));
  if (parts_.loop.now() >= counted_since_ + seconds(1)) {
    counted_since_ = parts_.loop.now();
    counted_ = 0;
  }
  if (++counted_ <= kLoginsPerSecond) return {};
  return error(Code::Overloaded, "login rate limit exceeded ({} per second); retry later", kLoginsPerSecond);
}

Status check_bound_node(const model::Catalog& catalog, const VerifiedJwt& jwt, std::string_view node) {
  if (catalog.acl_object(model::AclKind::AuthMethod, jwt.method->id) != jwt.method)
    return error(Code::Unavailable, "the auth method changed during the join; retry");
  MESH_TRY(token, model::bound_token(catalog, *jwt.method, jwt.claims));
  const std::string wanted = fmt::format("{}.join", node);
  for (const auto& identity : token.nodes)
    if (model::same_name(identity.name, wanted)) return {};
  return error(Code::Denied, "no binding rule gives the JWT the node name {}", wanted);
}

}  // namespace mesh::server
