// ThinChannel: lets one process run thousands of real agent::Agent objects, by sparing them the rows that
// they only store. The servers see an ordinary agent with a partial catalog.
//
// It follows the watch stream by its hashes, and keeps only the host's own rows and the small tables. The
// agent reads that catalog as if it shared a server's, so it receives only heartbeats. Nothing is verified.
//
// Thread: the loop's. Everything that the constructor refers to outlives the channel.
#pragma once

#include <functional>
#include <map>
#include <memory>

#include "agent/rpc/server_channel.h"
#include "base/monitor.h"
#include "model/catalog/catalog.h"
#include "net/loop/loop.h"
#include "net/rpc/rpc.h"

namespace mesh::bench {

// What a host remembers of the catalog, also while it is off.
struct ThinReplica {
  model::Catalog catalog;  // its node names are placeholders, and one row stands for the ACL table
  std::vector<model::TableHash> hashes{};  // the server's, like the next
  std::map<model::Topic, std::uint64_t> topic_hashes{};
  MonoTime intentions_changed_at{};
};

// Agents pace their certificate renewals by the number of nodes.
[[nodiscard]] model::Catalog catalog_with_node_names(std::size_t count);

class ThinChannel final : public net::RpcChannel {
 public:
  struct Parts {
    net::Loop& loop;
    agent::ServerChannel& servers;
    ThinReplica& replica;
    std::string node_id;
    std::function<model::TopicSet(const model::Catalog&)> topics;
    const Bytes& traffic;  // an encoded TrafficReport, whose pairs are added to each of the agent's
  };

  explicit ThinChannel(Parts parts) : parts_(std::move(parts)) {}

  // For AgentOptions::shared_catalog.
  [[nodiscard]] std::shared_ptr<const Monitor<model::Catalog>> catalog() const { return catalog_; }

  [[nodiscard]] std::unique_ptr<net::RpcCall> call(net::RpcMethod method, Bytes request, MonoTime deadline,
                                                   OnReply on_reply) override;
  [[nodiscard]] std::unique_ptr<net::RpcStream> open(net::RpcMethod method, Bytes request,
                                                     net::RpcStreamObserver& observer) override;
  [[nodiscard]] bool refused() const override { return parts_.servers.refused(); }
  [[nodiscard]] std::uint64_t generation() const override { return parts_.servers.generation(); }
  void set_ping_intervals(net::RpcPingIntervals intervals) override {
    parts_.servers.set_ping_intervals(intervals);
  }

 private:
  class Watch;

  Parts parts_;
  std::shared_ptr<Monitor<model::Catalog>> catalog_ = std::make_shared<Monitor<model::Catalog>>();
};

}  // namespace mesh::bench
