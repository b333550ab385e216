// KeyringService: the keys of the gossip pool: which there are, who holds them, and their rotation while the pool talks.
//
//   operator -> Keyring -> (Use, Remove: every host that lives has the keys as they are?) -> propose GossipKeys -> the cluster's
//   row changes -> each agent asks GossipKeys, takes the keys over, and asks again, which tells what it holds -> answer
//
// The state is the truth, and a host takes over all of it at once; so a host that was away needs nothing but a server to be
// one of the pool again. What hosts hold is remembered by the leader alone, in memory: they tell each new one.
//
// Thread: the raft loop. Limits: kWorkMax operations at a time (Overloaded); a host is
// remembered with as many ids as there may be keys.
#pragma once

#include <cstdint>
#include <list>
#include <map>
#include <string>
#include <vector>

#include "model/rpc/protocol.h"
#include "net/loop/timer.h"
#include "server/rpc/service_parts.h"

namespace mesh::server {

class KeyringService final : public Service {
 public:
  static constexpr std::size_t kWorkMax = 16;
  static constexpr Duration kSettleMax = seconds(4);       // for the hosts, before a change and after it
  static constexpr Duration kLook = milliseconds(50);      // whether they have, while somebody waits

  KeyringService(ServiceParts parts, Duration settle_max);

  void serve(RpcService& rpc) override;

 private:
  using KeyIds = std::vector<std::uint32_t>;  // the one that is sealed with first
  struct Work {
    model::KeyringRequest asked;
    net::RpcReply reply;
  };
  using Next = void (KeyringService::*)(Work);
  struct Waiting {
    Work work;
    MonoTime until;
    Next next;
  };

  [[nodiscard]] Result<model::GossipKeysResponse> gossip_keys(Request<model::GossipKeysRequest>& request);
  void keyring(Request<model::KeyringRequest>& request, net::RpcReply reply);
  void settle(Work work, Next next);
  void look();
  void change(Work work);
  void answer(Work work);

  [[nodiscard]] Result<Bytes> keys() const;
  [[nodiscard]] Result<Bytes> changed(const model::KeyringRequest& asked, const Bytes& keys) const;
  [[nodiscard]] std::vector<model::KeyringNode> nodes(const KeyIds& wanted) const;
  [[nodiscard]] std::string fault_of(const model::Member& member, const KeyIds& wanted) const;
  [[nodiscard]] std::vector<std::string> behind() const;

  ServiceParts parts_;
  Duration settle_max_;
  std::map<std::string, KeyIds> told_;  // by node id, of members
  std::list<Waiting> waiting_;
  net::Timer timer_;
};

}  // namespace mesh::server
