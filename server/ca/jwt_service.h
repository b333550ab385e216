// Signs JWT-SVIDs on the leader, and publishes the keys that verify them.
//
// The signing key is derived from ca.key and the active root's sealed key. It is therefore never stored,
// and it follows the root through rotations, backups and restores. A rotation destroys the old root's key,
// so the previous public key is served only by a leader that has used it.
//
// Thread: the raft loop. Signatures are computed on the CPU pool.
#pragma once

#include <map>
#include <string>
#include <utility>

#include "model/identity/jwt_svid.h"
#include "net/loop/work_queue.h"
#include "server/rpc/service_parts.h"

namespace mesh::server {

inline constexpr std::size_t kJwtSignaturesPerSecond = 50;  // for one service on one node
inline constexpr std::size_t kJwtSignaturesQueuedMax = 1024;

class JwtService final : public Service {
 public:
  explicit JwtService(ServiceParts parts);
  ~JwtService() override;

  void serve(RpcService& rpc) override;

 private:
  void sign(const Request<model::JwtSignRequest>& request, net::RpcReply reply);
  void keys(const Request<NoMessage>& request, net::RpcReply reply);
  [[nodiscard]] Result<std::string> signing_input(const Request<model::JwtSignRequest>& request);
  [[nodiscard]] Status load_key();

  ServiceParts parts_;
  std::string key_id_;  // the ID of its root
  Bytes scalar_;
  model::JwtPublicKeys public_keys_;
  MonoTime window_end_{};
  std::map<std::pair<std::string, std::string>, std::size_t> signed_in_window_;  // by node and service
  net::WorkQueue queue_;
};

}  // namespace mesh::server
