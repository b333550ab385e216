// Lets gateways share the refreshes of browser sessions. Its state is only in the leader's memory. Raft loop.
#pragma once

#include "model/policy/shared_refresh.h"
#include "server/rpc/service_parts.h"

namespace mesh::server {

class RefreshService final : public Service {
 public:
  explicit RefreshService(ServiceParts parts) : parts_(std::move(parts)) {}
  void serve(RpcService& rpc) override;

 private:
  [[nodiscard]] Result<model::RefreshResponse> handle(Request<model::RefreshRequest>& request);
  void find_gateways(const model::Catalog& catalog);

  ServiceParts parts_;
  std::uint64_t config_index_ = 0;
  std::map<std::string, std::set<std::string>> gateways_;  // by folded provider name, as is the next
  std::map<std::string, model::RefreshTable> tables_;
};

}  // namespace mesh::server
