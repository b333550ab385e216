// CaService: the roots of the mesh: which there are, who lives by them, and their rotation under load.
//
//   operator -> Ca rotate -> a new key and root (worker), signed by the present root, too -> propose RootReplace -> committed: it signs,
//   and both are trusted -> each agent renews its certificates, spread over time (agent/identity) -> when the last certificate of the old
//   root has run out a later command takes that root away (apply_roots.cc), or an operator does before: Ca revoke
//
// Ca adopt is the same with a certificate and key that the operator gives (docs/internals/decisions/own-authority.md).
//
// One command is the whole change, so no leader has to remember where a rotation is. Nobody waits for hosts that have not heard of the
// new root: what it signs comes with the way back to the old one (chain_above).
//
// Thread: the raft loop. One rotation at a time (Conflict). Whatever reads all certificates or members runs on the CPU pool, with a
// copy of the state.
#pragma once

#include <string>

#include "model/rpc/protocol.h"
#include "net/loop/work_queue.h"
#include "server/rpc/service_parts.h"

namespace mesh::server {

inline constexpr std::size_t kCaReadsPendingMax = 32;  // requests for the CA's status or a list of certificates

class CaService final : public Service {
 public:
  explicit CaService(ServiceParts parts) : parts_(std::move(parts)) {}

  void serve(RpcService& rpc) override;

 private:
  void handle(const Request<model::CaRequest>& request, net::RpcReply reply);
  void certificates(const Request<model::CertificatesRequest>& request, net::RpcReply reply);
  template <class Message, class Read>
  void read_off_loop(const Request<Message>& request, net::RpcReply reply, Read read);
  void report_roots(net::RpcReply reply, model::CaOp op);
  [[nodiscard]] Result<Ca::Replacement> replacement() const;
  void make_request(net::RpcReply reply);
  void rotate(const model::CaRequest& asked, std::string by, net::RpcReply reply);
  void drill(net::RpcReply reply);
  void revoke(const Request<model::CaRequest>& request, std::string by, net::RpcReply reply);
  [[nodiscard]] Result<model::RootRevokeCommand> revocation(const model::CaRequest& asked, const model::CaResponse& use) const;
  [[nodiscard]] Status check_servers_follow() const;
  void change(model::Command command, std::string by, net::RpcReply reply);

  ServiceParts parts_;
  bool making_ = false;
  net::WorkQueue reads_{parts_.loop.ref(), net::WorkerPool::cpu(), {.what = "certificate queries", .capacity = kCaReadsPendingMax}};
};

}  // namespace mesh::server
