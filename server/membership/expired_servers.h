// ExpiredServers: decides which servers may connect with an expired certificate. Renewal needs a leader, so
// servers that were all off for a week must accept each other before they can renew.
//
// This server may have missed a removal, so its own state is not enough. It asks the other voters
// (witnesses) over separate connections, on which it presents no certificate.
//
// Thread: the raft loop.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>

#include "net/rpc/rpc_redial.h"
#include "net/tls/handshake.h"
#include "server/rpc/peer.h"
#include "server/rpc/service_parts.h"

namespace mesh::server {

// Responds with those of the requested nodes that this server does not know to be removed.
inline constexpr std::string_view kWitnessPath = "/mesh.Server/Witness";
inline constexpr std::size_t kWitnessBytesMax = 4096;
inline constexpr Duration kWitnessResponseLife = minutes(1);

#define MESH_WITNESS_MESSAGE_FIELDS(F) F(1, ListOf<std::string>, node_ids, "NodeIDs", "")
struct WitnessMessage {
  MESH_MESSAGE(WitnessMessage, MESH_WITNESS_MESSAGE_FIELDS)
};

// Whether `server` is in the configuration, and `witnesses` are a majority of the voters without counting
// `server`. If there are too few other voters for that, all of them are required.
[[nodiscard]] bool has_enough_witnesses(const raft::Configuration& configuration, raft::ServerId server,
                                        const std::set<raft::ServerId>& witnesses);

class ExpiredServers final : public Service {
 public:
  using MakeDialer = std::function<std::unique_ptr<net::RpcDialer>(std::string node_id)>;

  // make_dialer: for connections to a witness; null on a standalone server.
  ExpiredServers(ServiceParts parts, model::ClusterName cluster, MakeDialer make_dialer, Rng rng);

  void serve(RpcService& rpc) override;
  void on_role() override;
  void on_loaded() override { on_role(); }

  void set_own_expiry(WallTime expiry) { own_expiry_ = expiry; }
  // A peer has connected with this certificate. A valid one ends the exception for that server.
  void on_connected(const net::RpcPeer& peer, const net::CertificateInfo& certificate);
  // For one handshake. Null if no expired certificate is acceptable.
  [[nodiscard]] net::TlsKeyPin accepted() const;

 private:
  struct Link {
    std::unique_ptr<net::RpcDialer> dialer;
    std::unique_ptr<net::RpcRedialChannel> channel;
    std::unique_ptr<net::RpcCall> call;
    bool pending = false;
  };
  struct Response {
    ListOf<std::string> node_ids;
    MonoTime until;
  };

  [[nodiscard]] Result<WitnessMessage> respond(const Request<WitnessMessage>& request) const;
  [[nodiscard]] bool is_confirmed(const model::Server& server) const;
  void on_timer();
  void ask(const model::Server& witness, const WitnessMessage& request);

  ServiceParts parts_;
  model::ClusterName cluster_;
  MakeDialer make_dialer_;
  Rng rng_;
  WallTime own_expiry_ = WallTime::max();
  std::map<raft::ServerId, Response> responses_;
  std::map<raft::ServerId, WallTime> valid_until_;  // of each server's last valid certificate
  std::map<raft::ServerId, Link> links_;
  net::Timer timer_;
};

}  // namespace mesh::server
