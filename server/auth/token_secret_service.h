// Readable token secrets. The leader encrypts a secret before it enters the log, and decrypts it only for a
// caller with acl:write. Raft loop.
#pragma once

#include "model/acl/token_secrets.h"
#include "server/rpc/service_parts.h"

namespace mesh::server {

// Removes every plaintext secret from the command, and adds its encrypted form if secrets are readable.
// The command must not be proposed after an error.
[[nodiscard]] Status seal_token_secrets(const Ca& ca, const model::Catalog& catalog, model::Command& command);

class TokenSecretService final : public Service {
 public:
  explicit TokenSecretService(ServiceParts parts) : parts_(std::move(parts)) {}
  void serve(RpcService& rpc) override;

 private:
  [[nodiscard]] Result<model::TokenSecretsResponse> reveal(
      const Request<model::TokenSecretsRequest>& request) const;

  ServiceParts parts_;
};

}  // namespace mesh::server
