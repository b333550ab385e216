// LoginService: the leader's side of a login (model/acl/login.h): claims, signature, binding rules, and then the command that makes the token.
//
// Thread: the raft loop. Everything that it is given outlives it.
#pragma once

#include <string>

#include "model/acl/login.h"
#include "server/auth/jwt_verifier.h"
#include "server/rpc/service_parts.h"

namespace mesh::server {

class LoginService final : public Service {
 public:
  explicit LoginService(ServiceParts parts) : parts_(std::move(parts)) {}

  void serve(RpcService& rpc) override;

 private:
  struct Login;

  void start(Request<model::LoginRequest>& request, net::RpcReply reply);
  [[nodiscard]] Result<model::Command> command_of(const Login& login, const VerifiedJwt& jwt) const;
  void finish(Login& login, const Result<VerifiedJwt>& jwt);

  ServiceParts parts_;
  JwtVerifier verifier_{parts_};
};

}  // namespace mesh::server
