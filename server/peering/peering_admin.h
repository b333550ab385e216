// PeeringAdmin: serves the RPCs in model/peering/protocol.h on the leader. Thread: the raft loop.
#pragma once

#include "model/peering/protocol.h"
#include "model/peering/token.h"
#include "server/peering/peering_service.h"

namespace mesh::server {

class WatchHub;

class PeeringAdmin final : public Service {
 public:
  PeeringAdmin(ServiceParts parts, PeeringService& peers, WatchHub& watches);

  void serve(RpcService& rpc) override;

 private:
  using Write = Request<model::PeeringWriteRequest>;
  using Read = Request<model::PeeringReadRequest>;
  // Gateways start listening, and publish their addresses, only after the first peering is created.
  struct PendingToken {
    model::PeeringToken token;
    std::string name;
    MonoTime since;
    net::RpcReply reply;
  };

  void generate_token(Write& request, net::RpcReply reply);
  void finish_tokens();
  [[nodiscard]] bool finish_token(PendingToken& pending);
  void establish(Write& request, net::RpcReply reply);
  [[nodiscard]] Result<model::PeeringPutCommand> prepare_join(
      const model::PeeringWriteRequest& request) const;
  void update(Write& request, net::RpcReply reply);
  void remove(Write& request, net::RpcReply reply);
  void status(Read& request, net::RpcReply reply);
  void barrier(Read& request, net::RpcReply reply);

  [[nodiscard]] const model::Catalog& catalog() const { return parts_.state().catalog(); }
  [[nodiscard]] Result<model::PeeringPutCommand> prepare_put(const model::PeeringWriteRequest& request) const;
  [[nodiscard]] std::string author_of(const Write& request) const;
  void write(model::Command command, std::string author, net::RpcReply reply);
  [[nodiscard]] model::PeeringWriteResponse written();
  // `start` begins a call with the completion that it is given.
  void await(UniqueFunction<std::unique_ptr<net::RpcCall>(net::RpcChannel::OnReply)> start,
             net::RpcChannel::OnReply then);
  void call_thread(std::string_view path, Bytes body, MonoTime deadline, net::RpcChannel::OnReply then);

  ServiceParts parts_;
  PeeringService& peers_;
  WatchHub& watches_;
  std::list<PendingToken> tokens_;
  std::list<std::unique_ptr<net::RpcCall>> calls_;
  net::Timer token_timer_;
};

}  // namespace mesh::server
