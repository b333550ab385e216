// Verifies a JWT with an auth method of type jwt, for a login or a join. Raft loop.
#pragma once

#include <string>
#include <string_view>

#include "model/acl/login.h"
#include "server/auth/login_keys.h"
#include "server/rpc/service_parts.h"

namespace mesh::server {

// Any client can request a verification, and a signature costs the loop up to 2 ms.
inline constexpr std::size_t kLoginsPerSecond = 100;

struct VerifiedJwt {
  model::AclObjectPtr method;
  JsonValue claims;
};

class JwtVerifier {
 public:
  using Done = UniqueFunction<void(Result<VerifiedJwt>)>;

  // `parts` outlives this object.
  explicit JwtVerifier(const ServiceParts& parts) : parts_(parts), keys_(parts.loop) {}

  // `done` is called once, immediately if the keys are known. Errors: Unauthenticated, Invalid, Overloaded;
  // Precondition if the keys cannot be fetched.
  void verify(std::string_view method, std::string bearer, Done done);

 private:
  struct Pending;

  [[nodiscard]] Status check_claims(Pending& pending);

  const ServiceParts& parts_;
  LoginKeyCache keys_;
  MonoTime counted_since_{};
  std::size_t counted_ = 0;
};

// Denied unless a binding rule of type node gives the JWT the name NODE.join. With the node's own name, the
// JWT could also log in with the rights of any host that has it.
[[nodiscard]] Status check_bound_node(const model::Catalog& catalog, const VerifiedJwt& jwt,
                                      std::string_view node);

}  // namespace mesh::server
