// The private keys of inline-certificate entries. The leader encrypts a key before it enters the log, and
// decrypts it only for a host whose gateway uses the certificate. Raft loop.
#pragma once

#include "model/routing/inline_certificate.h"
#include "server/rpc/service_parts.h"

namespace mesh::server {

// Checks that the key matches the certificate, and replaces PrivateKey with its encrypted form. Without
// PrivateKey, the stored key is used. Does nothing for other kinds of entries.
[[nodiscard]] Status seal_private_key(const Ca& ca, const model::Catalog& catalog, model::ConfigEntry& entry);

class GatewayKeyService final : public Service {
 public:
  explicit GatewayKeyService(ServiceParts parts) : parts_(std::move(parts)) {}
  void serve(RpcService& rpc) override;

 private:
  [[nodiscard]] Result<model::GatewayKeyResponse> fetch(
      const Request<model::GatewayKeyRequest>& request) const;

  ServiceParts parts_;
};

}  // namespace mesh::server
