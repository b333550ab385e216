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
#include "net/loop/callback_scope.h"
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
inline constexpr Duration kReconnectWaitMin = seconds(5);   // outlasts an election
inline constexpr Duration kReconnectWaitMax = seconds(15);  // outlasts a gap of 10 s and the reconnection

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
  // The local index at which the import has everything that the peer committed before this call.
  void peer_barrier(const std::string& peer, MonoTime deadline, Done<std::uint64_t> done);

  // Of a read that waits for a change: what cancel() takes.
  std::optional<CallId> kv_read(model::KvReadRequest request, MonoTime deadline, Done<model::KvReadResponse> done);
  // A read that waits fails once no server has been able to serve it for `reconnect_wait`, because it may guard a lock.
  std::optional<CallId> kv_read_encoded(const model::KvReadRequest& request, MonoTime deadline, Done<Bytes> on_reply,
                                        Duration reconnect_wait = kReconnectWaitMax);
  // Its completion is destroyed without a call; nothing happens if it has fired.
  void cancel(CallId id);
  void sign(model::SignRequest request, MonoTime deadline, Done<model::SignResponse> done);
  // Of the server that answers.
  void status(MonoTime deadline, Done<model::StatusResponse> done);

  // The whole state: a model::SaveOpening, then the bytes of the file. Once and not again: who asked sees why it broke.
  [[nodiscard]] std::unique_ptr<net::RpcStream> save(const model::SaveRequest& request, net::RpcStreamObserver& observer) {
    return channel_.open({model::kSavePath}, encode(request), observer);
  }

  // Any method that is safe to retry; model/rpc/protocol.h lists them with their messages.
  void request(net::RpcMethod method, Bytes body, MonoTime deadline, Done<Bytes> done);
  // The same, with the response decoded.
  template <Message Response>
  void ask(net::RpcMethod method, Bytes body, MonoTime deadline, Done<Response> done) {
    request(method, std::move(body), deadline, decoding(std::move(done)));
  }
  // Any read. If it is a blocking query, the result is for cancel().
  std::optional<CallId> read(net::RpcMethod method, Bytes body, bool waits, MonoTime deadline, Done<Bytes> on_reply);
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

  CallId begin(net::RpcMethod method, Bytes request, MonoTime deadline, bool waits, Done<Bytes> done);
  void refuse(Error why, Done<Bytes> done);
  [[nodiscard]] std::unique_ptr<Operation> take(CallId id);
  void share(Question question, std::size_t sharers_max, MonoTime deadline, Done<Bytes> done);
  void start_shared(NextCalls::iterator next);

  template <Message Response>
  static Done<Bytes> decoding(Done<Response> done) {
    return [done = std::move(done)](Result<Bytes> reply) mutable { reply.ok() ? done(decode<Response>(*reply)) : done(std::move(reply).error()); };
  }

  net::Loop& loop_;
  net::RpcChannel& channel_;
  Rng rng_;
  net::CallbackScope callbacks_;
  std::map<CallId, std::unique_ptr<Operation>> operations_;
  CallId next_id_ = 1;
  std::size_t waits_ = 0;       // of these
  std::size_t call_bytes_ = 0;  // of the others
  NextCalls next_calls_;  // has a question for as long as a call of it is under way
};

}  // namespace mesh::agent
