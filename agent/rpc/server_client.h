// Writes and reads that need a server, over one RpcChannel. Retries what may be retried until the caller's deadline:
// each write carries a request id, so a retry is applied once. Equal barriers, and equal reads of one key, that come while one is
// under way share the next call, and the latest of their deadlines.
//
// Thread and ownership: one loop, that of the channel; each loop that asks has a client of its own. Completions fire
// once, later, on that loop; destroying the client cancels all of them without a call. The channel must outlive it.
// Errors: those of the servers; Unavailable ("no leader", not connected) and Timeout when the deadline ends the tries.
//
// Limits: kServerWaitsMax reads that wait for a change, and apart from those kServerCallsMax operations with requests of kServerCallBytesMax
// together; more are refused with Overloaded.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "base/function.h"
#include "base/result.h"
#include "base/rng.h"
#include "base/time.h"
#include "model/rpc/command.h"
#include "model/telemetry/flow.h"
#include "model/catalog/history.h"
#include "model/acl/login.h"
#include "model/rpc/protocol.h"
#include "model/policy/rollout.h"
#include "net/rpc/rpc.h"

namespace mesh::net {
class Loop;
}

namespace mesh::agent {

inline constexpr std::size_t kServerCallsMax = 4096;
inline constexpr std::size_t kServerWaitsMax = 12'000;
inline constexpr std::size_t kServerCallBytesMax = 64 * 1024 * 1024;
static_assert(kServerCallsMax + kServerWaitsMax < net::kRpcCallsPendingMax);
inline constexpr Duration kServerRetryMin = milliseconds(20);
inline constexpr Duration kServerRetryMax = seconds(1);

class ServerClient {
 public:
  template <class T>
  using Done = UniqueFunction<void(Result<T>)>;
  using CallId = std::uint64_t;

  ServerClient(net::Loop& loop, net::RpcChannel& channel, Rng rng);
  ~ServerClient();
  ServerClient(const ServerClient&) = delete;
  ServerClient& operator=(const ServerClient&) = delete;

  // Errors also: what the command was refused with when it was applied. token: of whoever asked this agent; empty for what
  // the agent itself wants.
  void apply(model::Command command, MonoTime deadline, Done<model::CommandResult> done) {
    apply(std::move(command), {}, deadline, std::move(done));
  }
  void apply(model::Command command, std::string token, MonoTime deadline, Done<model::CommandResult> done);

  // The index that an answer of this mode must not be older than.
  void barrier(model::ReadMode mode, MonoTime deadline, Done<std::uint64_t> done);

  // Of a read that waits for a change: what cancel() takes.
  std::optional<CallId> kv_read(model::KvReadRequest request, MonoTime deadline, Done<model::KvReadResponse> done);
  std::optional<CallId> kv_read_encoded(const model::KvReadRequest& request, MonoTime deadline, Done<Bytes> on_reply);
  // Its completion is destroyed without a call; nothing happens if it has fired.
  void cancel(CallId id);
  // NotFound: it has ended.
  void renew_session(const model::SessionRenewRequest& request, MonoTime deadline, Done<model::SessionRenewResponse> done);
  void sign(model::SignRequest request, MonoTime deadline, Done<model::SignResponse> done);
  // Of the server that answers, or of the leader: Unavailable without one.
  void status(MonoTime deadline, Done<model::StatusResponse> done);
  void leader_status(MonoTime deadline, Done<model::StatusResponse> done);

  void transfer_leadership(const model::TransferRequest& request, MonoTime deadline, Done<model::TransferResponse> done);

  // The whole state: a model::SaveOpening, then the bytes of the file. Once and not again: who asked sees why it broke.
  [[nodiscard]] std::unique_ptr<net::RpcStream> save(const model::SaveRequest& request, net::RpcStreamObserver& observer) {
    return channel_.open({model::kSavePath}, encode(request), observer);
  }

  void history(const model::HistoryRequest& request, MonoTime deadline, Done<model::HistoryResponse> done);
  // Which node has which policy: what this one tells the leader, and what that knows.
  void report_rollout(const model::RolloutReport& report, MonoTime deadline, Done<Bytes> done);
  void rollout(MonoTime deadline, Done<model::Rollout> done);
  void certificates(const model::CertificatesRequest& request, MonoTime deadline, Done<model::CertificatesResponse> done);
  // Who calls whom, as the leader knows it.
  void flows(const model::FlowsRequest& request, MonoTime deadline, Done<model::FlowsResponse> done);

  // The result is that of the command that makes the token, not looked at.
  void login(const model::LoginRequest& request, MonoTime deadline, Done<model::CommandResult> done);
  // Denied: the servers do not know the token.
  void check_token(std::string token, MonoTime deadline, Done<model::TokenCheckResponse> done);
  void create_join_token(const model::JoinTokenCreateRequest& request, MonoTime deadline,
                         Done<model::JoinTokenCreateResponse> done);
  void list_join_tokens(const model::JoinTokenListRequest& request, MonoTime deadline,
                        Done<model::JoinTokenListResponse> done);

  // Of gossip: what this host is to have; what an operator sees and changes.
  void gossip_keys(const model::GossipKeysRequest& request, MonoTime deadline, Done<model::GossipKeysResponse> done);
  void keyring(const model::KeyringRequest& request, MonoTime deadline, Done<model::KeyringResponse> done);
  void ca(const model::CaRequest& request, MonoTime deadline, Done<model::CaResponse> done);

  // Any method that is safe to retry.
  void request(net::RpcMethod method, Bytes body, MonoTime deadline, Done<Bytes> done) { start(method, std::move(body), deadline, std::move(done)); }
  // For streams, and for calls that must not be retried.
  [[nodiscard]] net::RpcChannel& channel() const { return channel_; }

  [[nodiscard]] std::size_t calls() const { return operations_.size(); }

 private:
  class Operation;
  using Question = std::pair<std::string_view, Bytes>;  // path and request, which has the caller's token
  struct SharedCall {
    MonoTime deadline{};
    std::vector<Done<Bytes>> sharers;
  };
  using NextCalls = std::map<Question, SharedCall>;

  void start(net::RpcMethod method, Bytes request, MonoTime deadline, Done<Bytes> done);
  CallId begin(net::RpcMethod method, Bytes request, MonoTime deadline, bool waits, Done<Bytes> done);
  void refuse(Error why, Done<Bytes> done);
  [[nodiscard]] std::unique_ptr<Operation> take(CallId id);
  void share(Question question, std::size_t sharers_max, MonoTime deadline, Done<Bytes> done);
  void start_shared(NextCalls::iterator next);

  template <class Response>
  void start_typed(net::RpcMethod method, Bytes request, MonoTime deadline, Done<Response> done);

  net::Loop& loop_;
  net::RpcChannel& channel_;
  Rng rng_;
  std::shared_ptr<char> alive_ = std::make_shared<char>();
  std::map<CallId, std::unique_ptr<Operation>> operations_;
  CallId next_id_ = 1;
  std::size_t waits_ = 0;       // of these
  std::size_t call_bytes_ = 0;  // of the others
  NextCalls next_calls_;  // has a question for as long as a call of it is under way
};

}  // namespace mesh::agent
