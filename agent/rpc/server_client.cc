#include "agent/rpc/server_client.h"

#include <algorithm>
#include <optional>

#include "base/backoff.h"
#include "model/peering/protocol.h"
#include "net/loop/loop.h"
#include "net/loop/timer.h"

namespace mesh::agent {
namespace {

// The outcome of an attempt with these is "not done, or done and recognised by its request id": try again.
bool may_retry(Code code) { return code == Code::Unavailable || code == Code::Overloaded; }

constexpr std::size_t kSharersOfKeyMax = 64;  // each has a copy of the value made, all in one turn of the loop

}  // namespace

// One call with its tries. Owned by the client; removed before its completion runs, so that the completion may do
// anything, destroying the client included.
class ServerClient::Operation {
 public:
  Operation(ServerClient& client, CallId id, net::RpcMethod method, Bytes request, MonoTime deadline, bool waits, Done<Bytes> done)
      : client_(client),
        id_(id),
        waits_(waits),
        method_(method),
        request_(std::move(request)),
        deadline_(deadline),
        done_(std::move(done)),
        began_(client.loop_.now()) {}

  [[nodiscard]] bool waits() const { return waits_; }
  [[nodiscard]] std::size_t bytes() const { return request_.size(); }

  // Only for a blocking KvRead.
  void limit_reconnect_wait(Duration limit) { reconnect_wait_ = limit; }

  void attempt() {
    call_ = client_.channel_.call(method_, request(), deadline(), [this](Result<Bytes> reply) { on_reply(std::move(reply)); });
  }

 private:
  [[nodiscard]] bool reconnecting() const { return reconnect_by_ != kNever; }
  [[nodiscard]] MonoTime deadline() const { return std::min(deadline_, reconnect_by_); }

  // A parked read gives no sign of life, so a small read that does not wait tests the connection first.
  [[nodiscard]] Bytes repeated_read() const {
    auto read = decode<model::KvReadRequest>(request_);
    if (!read.ok()) return request_;
    read->wait = std::max(read->wait - (client_.loop_.now() - began_), Duration{});
    if (reconnecting()) {
      read->min_index = 0;
      read->recurse = read->keys_only = false;
      if (read->subject != model::KvSubject::Keys) read->subject = model::KvSubject::Session;
    }
    return encode(*read);
  }

  // A command that is tried again says for how long: messages one behind the other are one (docs/internals/formats/wire.md).
  [[nodiscard]] Bytes request() const {
    if (last_refusal_ && reconnect_wait_) return repeated_read();
    if (!last_refusal_ || method_.path != model::kApplyPath) return request_;
    model::ApplyRequest again;
    again.tried_for = std::max(client_.loop_.now() - began_, Duration(1));
    return request_ + encode(again);
  }

  void on_reply(Result<Bytes> reply) {
    const MonoTime now = client_.loop_.now();
    if (reconnecting() && (reply.ok() || !(may_retry(reply.error().code) || reply.error().code == Code::Timeout))) {
      reconnect_by_ = kNever;
      return timer_->start_after(Duration{});
    }
    if (reconnect_wait_ && !reconnecting() && !reply.ok() && reply.error().code == Code::Unavailable) {
      reconnect_by_ = now + *reconnect_wait_;
    }
    const Duration pause = backoff_.next_jittered(client_.rng_);
    if (!reply.ok() && may_retry(reply.error().code) && now + pause < deadline()) {
      if (!timer_) timer_.emplace(client_.loop_, [this] { attempt(); });
      timer_->start_after(pause);
      last_refusal_ = std::move(reply).error();
      return;
    }
    // Why it was tried so long says more than that the time is over.
    if (!reply.ok() && reply.error().code == Code::Timeout && last_refusal_)
      reply = error(Code::Timeout, "request timed out: {}", last_refusal_->message);
    auto done = std::move(done_);
    client_.loop_.destroy_later(client_.take(id_));
    done(std::move(reply));
  }

  ServerClient& client_;
  CallId id_;
  bool waits_;
  net::RpcMethod method_;
  Bytes request_;
  MonoTime deadline_;
  Done<Bytes> done_;
  MonoTime began_;
  std::optional<Duration> reconnect_wait_;
  MonoTime reconnect_by_ = kNever;
  Backoff backoff_{kServerRetryMin, kServerRetryMax};
  std::optional<Error> last_refusal_;
  std::optional<net::Timer> timer_;  // for a further try
  std::unique_ptr<net::RpcCall> call_;
};

ServerClient::ServerClient(net::Loop& loop, net::RpcChannel& channel, Rng rng) : loop_(loop), channel_(channel), rng_(std::move(rng)) {}

ServerClient::~ServerClient() = default;

void ServerClient::request(net::RpcMethod method, Bytes body, MonoTime deadline, Done<Bytes> done) {
  const std::size_t calls = operations_.size() - waits_;
  if (calls >= kServerCallsMax || call_bytes_ >= kServerCallBytesMax)
    return refuse(error(Code::Overloaded, "too many server requests in flight on this agent ({} requests, {} bytes); try again later", calls, call_bytes_), std::move(done));
  begin(method, std::move(body), deadline, false, std::move(done));
}

ServerClient::CallId ServerClient::begin(net::RpcMethod method, Bytes request, MonoTime deadline, bool waits, Done<Bytes> done) {
  const CallId id = next_id_++;
  if (waits) ++waits_;
  else call_bytes_ += request.size();
  (operations_[id] = std::make_unique<Operation>(*this, id, method, std::move(request), deadline, waits, std::move(done)))->attempt();
  return id;
}

void ServerClient::refuse(Error why, Done<Bytes> done) {
  loop_.defer([alive = callbacks_.watch(), why = std::move(why), done = std::move(done)]() mutable {
    if (alive()) done(std::move(why));
  });
}

// Null: it is over.
std::unique_ptr<ServerClient::Operation> ServerClient::take(CallId id) {
  auto node = operations_.extract(id);
  if (node.empty()) return nullptr;
  if (node.mapped()->waits()) --waits_;
  else call_bytes_ -= node.mapped()->bytes();
  return std::move(node.mapped());
}

void ServerClient::cancel(CallId id) { take(id).reset(); }

// The call that is under way began before this one was asked for, so its answer may be too old: it is the next one that is shared.
void ServerClient::share(Question question, std::size_t sharers_max, MonoTime deadline, Done<Bytes> done) {
  const auto [next, is_first] = next_calls_.try_emplace(std::move(question));
  if (next->second.sharers.size() >= sharers_max) return request({next->first.first}, next->first.second, deadline, std::move(done));
  next->second.sharers.push_back(std::move(done));
  next->second.deadline = std::max(next->second.deadline, deadline);
  if (is_first) start_shared(next);
}

void ServerClient::start_shared(NextCalls::iterator next) {
  if (next->second.sharers.empty()) return (void)next_calls_.erase(next);
  SharedCall call = std::exchange(next->second, {});
  request({next->first.first}, next->first.second, call.deadline, [this, next, sharers = std::move(call.sharers)](const Result<Bytes>& reply) mutable {
    start_shared(next);
    for (Done<Bytes>& done : sharers) done(reply);
  });
}

void ServerClient::apply(model::Command command, std::string token, MonoTime deadline, Done<model::CommandResult> done) {
  Bytes id;
  while (id.size() < model::kRequestIdBytes) append_be64(id, rng_.next());
  command.request_id = std::move(id);
  model::ApplyRequest request;
  request.command = std::move(command);
  request.token = std::move(token);
  ask<model::CommandResult>({model::kApplyPath}, encode(request), deadline,
                            [done = std::move(done)](Result<model::CommandResult> result) mutable {
                              const Status said = result.ok() ? model::status_of(*result) : Status();
                              if (said.ok()) done(std::move(result));
                              else done(said.error());
                            });
}

void ServerClient::peer_barrier(const std::string& peer, MonoTime deadline, Done<std::uint64_t> done) {
  using Response = model::PeeringBarrierResponse;
  share({model::kPeeringBarrierPath, encode(model::PeeringReadRequest{{}, peer})}, SIZE_MAX, deadline,
        decoding<Response>([done = std::move(done)](const Result<Response>& response) mutable {
          response.ok() ? done(response->index) : done(response.error());
        }));
}

void ServerClient::barrier(model::ReadMode mode, MonoTime deadline, Done<std::uint64_t> done) {
  share({model::kBarrierPath, encode(model::BarrierRequest{.mode = mode})}, SIZE_MAX, deadline,
        decoding<model::BarrierResponse>([done = std::move(done)](const Result<model::BarrierResponse>& response) mutable {
          response.ok() ? done(response->index) : done(response.error());
        }));
}

std::optional<ServerClient::CallId> ServerClient::kv_read(model::KvReadRequest request, MonoTime deadline, Done<model::KvReadResponse> done) {
  return kv_read_encoded(request, deadline, decoding(std::move(done)));
}

std::optional<ServerClient::CallId> ServerClient::kv_read_encoded(const model::KvReadRequest& request, MonoTime deadline, Done<Bytes> on_reply,
                                                                  Duration reconnect_wait) {
  const bool waits = request.min_index != 0;
  const bool of_one_key = request.subject == model::KvSubject::Keys && !request.recurse && !request.keys_only;
  if (waits || !of_one_key) {
    const auto id = read({model::kKvReadPath}, encode(request), waits, deadline, std::move(on_reply));
    if (id) operations_.at(*id)->limit_reconnect_wait(reconnect_wait);
    return id;
  }
  share({model::kKvReadPath, encode(request)}, kSharersOfKeyMax, deadline, std::move(on_reply));
  return std::nullopt;
}

std::optional<ServerClient::CallId> ServerClient::read(net::RpcMethod method, Bytes body, bool waits, MonoTime deadline, Done<Bytes> on_reply) {
  if (waits && waits_ < kServerWaitsMax) return begin(method, std::move(body), deadline, true, std::move(on_reply));
  if (waits) refuse(error(Code::Overloaded, "too many pending KV and session reads on this agent ({}); try again later", waits_), std::move(on_reply));
  else request(method, std::move(body), deadline, std::move(on_reply));
  return std::nullopt;
}

void ServerClient::sign(model::SignRequest request, MonoTime deadline, Done<model::SignResponse> done) {
  ask<model::SignResponse>({model::kSignPath}, encode(request), deadline, std::move(done));
}

void ServerClient::status(MonoTime deadline, Done<model::StatusResponse> done) {
  ask<model::StatusResponse>({model::kStatusPath}, encode(model::StatusRequest{}), deadline, std::move(done));
}

}  // namespace mesh::agent
