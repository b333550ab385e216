// PeeringService: connects the raft loop to the peering thread, which runs only while it is needed. It
// publishes the catalog to that thread, and serves the reads and writes that come from it.
//
// Thread: the raft loop.
#pragma once

#include "federation/inbound_control.h"
#include "server/peering/context.h"
#include "server/peering/peer_channels.h"
#include "server/rpc/service_parts.h"

namespace mesh::server {

class PeeringThread;

class PeeringService final : public Service, public PeerChannels {
 public:
  explicit PeeringService(ServiceParts parts);
  ~PeeringService() override;

  void serve(RpcService& rpc) override;
  void on_role() override { schedule_review(); }
  void on_changes(const model::ChangeSet& changes) override;
  void on_loaded() override { schedule_review(); }

  [[nodiscard]] std::unique_ptr<net::RpcCall> call(std::string_view alias, net::RpcMethod method,
                                                   Bytes request, MonoTime deadline,
                                                   net::RpcChannel::OnReply on_reply) override;
  void handle(net::RpcMethod method, Handler handler) override;

  void set_identity(std::shared_ptr<const net::TlsIdentity> identity,
                    std::shared_ptr<const net::TrustBundle> trust);
  // Takes a connection from a peer's server, before its TLS handshake.
  void accept(federation::InboundControl connection);
  // Calls the peering thread, which keeps running at least until `until`. Fails if the thread cannot start.
  [[nodiscard]] std::unique_ptr<net::RpcCall> call_thread(net::RpcMethod method, Bytes request,
                                                          MonoTime deadline, MonoTime until,
                                                          net::RpcChannel::OnReply on_reply);

 private:
  [[nodiscard]] const model::Catalog& catalog() const { return parts_.state().catalog(); }
  [[nodiscard]] std::uint64_t leader_term() const;
  void schedule_review();
  void review();
  Status start_thread();
  void publish();

  void read(const net::RpcRequest& request, net::RpcReply reply);
  void propose(const net::RpcRequest& request, net::RpcReply reply);
  void establish(const net::RpcRequest& request, net::RpcReply reply);
  void goodbye(const net::RpcRequest& request, net::RpcReply reply);
  void commit(model::Command command, net::RpcReply reply, Bytes response = {});

  ServiceParts parts_;
  std::shared_ptr<const net::TlsIdentity> identity_;
  std::shared_ptr<const net::TrustBundle> trust_;
  net::RpcServer methods_;
  std::vector<std::string_view> peer_methods_;
  net::LocalRpcListener listener_;
  std::unique_ptr<PeeringThread> thread_;
  MonoTime needed_until_{};
  net::Timer review_;
};

}  // namespace mesh::server
