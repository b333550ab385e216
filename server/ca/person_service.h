// Signs people's certificates on the leader: only for a live token of that person, and only for a host that
// an operator has enabled. The certificates are not recorded, because destinations check both conditions
// again for as long as a connection lasts. Raft loop.
#pragma once

#include <map>
#include <string>

#include "model/identity/person_certificate.h"
#include "server/rpc/service_parts.h"

namespace mesh::server {

inline constexpr std::size_t kPersonSignaturesPendingMax = 64;  // of one host

class PersonService final : public Service {
 public:
  explicit PersonService(ServiceParts parts) : parts_(std::move(parts)) {}

  void serve(RpcService& rpc) override;

 private:
  void sign(const Request<model::PersonSignRequest>& request, net::RpcReply reply);
  // All of it but the CSR.
  [[nodiscard]] Result<Ca::Order> order_for(const model::NodeId& node, const std::string& secret) const;
  void finish(const model::NodeId& node, net::RpcReply& reply, Result<Bytes> response);

  ServiceParts parts_;
  std::map<model::NodeId, std::size_t> pending_;
};

}  // namespace mesh::server
