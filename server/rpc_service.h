// RpcService: what agents ask of a server (model/rpc/protocol.h).
//
//   Apply    checks the command, puts in the leader's time and random bytes, proposes it, answers its result
//   Barrier  answers an index that a fresh enough answer must have reached; callers that wait share one quorum round
//   KvRead   waits for freshness as Barrier does, then answers or blocks (KvReads)
//   History  a page of it, as fresh as Barrier
//   Watch    hands the stream to the WatchHub
//   Save     the whole state as a file (SaveStreams)
//   Transfer hands leadership over, to anybody or to the server that is named
//   Forward  another server's call for somebody else: answered as that caller's own
//   MemberRevoke, of a server, is refused if too few would be left; Raft lets the server go first (MembershipDuty), and only
//   then is the command proposed: whoever is in Raft's configuration has a row and is spoken with
//   Join, Sign and what concerns tokens: IdentityService; the keys of gossip: KeyringService; roots: CaService; SessionRenew: SessionService; CanaryReport: CanaryDuty; RateReport: RateDuty; FlowReport, Flows: FlowService; Login: LoginService; Rollout: RolloutService
//
// At a server that does not lead: writes and identity go to the leader (LeaderCalls); reads are answered here, after the
// leader has said how far this server's state must be (ReadIndex), blocking ones from then on by this server's own state,
// so that a wait costs the leader nothing. Status and Watch are any server's.
//
// Each call is decided by server/rpc/authorize.h first; a refusal by a state that may be behind is decided again by a fresh one.
// A member that is removed loses its watch and Raft streams at once.
//
// Thread: the raft loop. Ownership: it registers its handlers in an RpcServer that must not be used after it;
// host, machine, CA and loop outlive it.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "net/rpc/rpc.h"
#include "server/rpc/authorize.h"
#include "server/ca/ca.h"
#include "server/ca/ca_service.h"
#include "server/traffic/canary_duty.h"
#include "server/traffic/flow_service.h"
#include "server/membership/health_duty.h"
#include "server/auth/identity_service.h"
#include "server/auth/keyring_service.h"
#include "server/kv/kv_limit.h"
#include "server/kv/kv_reads.h"
#include "server/rpc/leader_calls.h"
#include "server/auth/login_service.h"
#include "server/membership/membership_duty.h"
#include "server/rpc/policy_change.h"
#include "server/consensus/raft_host.h"
#include "server/traffic/rate_duty.h"
#include "server/membership/reap_duty.h"
#include "server/traffic/rollout_service.h"
#include "server/consensus/rpc_transport.h"
#include "server/backup/save_streams.h"
#include "server/rpc/retry_window.h"
#include "server/kv/session_service.h"
#include "server/fsm/state_machine.h"
#include "server/rpc/watch_hub.h"

namespace mesh::server {

class RpcService final : private StateObserver {
 public:
  struct Parts {
    net::Loop& loop;
    RaftHost& host;
    StateMachine& machine;
    Ca& ca;
    RpcTransport& transport;
  };
  struct Options {
    std::string node_id;      // of this server
    Duration refusal_delay = LateRefusals::kRefusalDelay;
    MetricRegistry* metrics = nullptr;
    Duration hold_max = LeaderCalls::kHoldMax;
    bool keeps_membership = true;  // see ServerOptions
    std::uint64_t kv_bytes_max = kKvBytesMax;
    MembershipOptions membership{};
    NodeHealthOptions health{};
    // Of the agent with this node id: the stream of its watch was ended by its side.
    std::function<void(const std::string& node_id)> on_stream_end = nullptr;
  };

  // From here on it observes the machine.
  RpcService(Parts parts, Options options);
  ~RpcService() override;
  RpcService(const RpcService&) = delete;
  RpcService& operator=(const RpcService&) = delete;

  void serve(net::RpcServer& server);

  // Fills in time and random bytes and proposes; also for the server's own commands. The command is checked
  // already.
  void propose(model::Command command, RaftHost::OnResult on_result);

  void on_role();
  // Hears what this host's gossip tells.
  [[nodiscard]] HealthDuty& health() { return health_; }
  // By another server, that this one is no member any more. Its own state never says so; the agent beside it is told.
  void told_removed() { told_removed_ = true; }
  // The state is not to be relied on until it was loaded anew: watch streams and blocking reads end.
  void on_state_lost();
  // Calls that have no answer yet.
  [[nodiscard]] std::size_t under_way() const { return calls_.under_way(); }

 private:
  void apply(net::RpcRequest request, net::RpcReply reply);
  [[nodiscard]] std::optional<PolicyChange> policy_change_in(const net::RpcRequest& request, model::ApplyRequest& message) const;
  void revoke(model::Command command, MonoTime deadline, net::RpcReply reply);
  void end_membership(model::Command command, MembershipDuty::Leaving leaving, net::RpcReply reply);
  void barrier(net::RpcRequest request, net::RpcReply reply);
  void kv_read(net::RpcRequest request, net::RpcReply reply);
  void history(net::RpcRequest request, net::RpcReply reply);
  void status(net::RpcRequest request, net::RpcReply reply);
  void watch(net::RpcRequest request, std::unique_ptr<net::RpcServerStream> stream);
  void save(net::RpcRequest request, std::unique_ptr<net::RpcServerStream> stream);
  void transfer(net::RpcRequest request, net::RpcReply reply);
  void forward(net::RpcRequest request, net::RpcReply reply);

  [[nodiscard]] ServiceParts service_parts();
  template <class M>
  [[nodiscard]] Result<M> read_member_request(const net::RpcRequest& request) const;
  [[nodiscard]] Status allow(const net::RpcRequest& request, std::string_view token, Wish wish) const;
  void allow_fresh(const net::RpcRequest& request, const std::string& token, Wish wish, UniqueFunction<void(Status)> then);
  [[nodiscard]] Status allow_write(const net::RpcRequest& request, const model::ApplyRequest& message) const;
  void drop_removed_members(const model::ChangeSet& changes, const State& state);

  void on_changes(const model::ChangeSet& changes, const State& state) override;
  void on_loaded(const State& state) override;

  Parts parts_;
  Options options_;
  WatchHub watches_;
  KvReads kv_reads_;
  IdentityService identity_;
  KeyringService keyring_;
  CaService authority_;
  LeaderCalls calls_;
  MembershipDuty duty_;
  HealthDuty health_;
  ReapDuty reaper_;
  SessionService sessions_;
  CanaryDuty canaries_;
  FlowService flows_;
  RateDuty rates_;
  LoginService logins_;
  RolloutService rollout_;
  KvLimit kv_limit_;
  RetryWindow retries_;
  bool told_removed_ = false;
  SaveStreams saves_;
};

}  // namespace mesh::server
