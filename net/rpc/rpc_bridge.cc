#include "net/rpc/rpc_bridge.h"

#include <algorithm>

namespace mesh::net {
namespace {

// Calls per round, by priority. No queue starves, because any member can send calls of high priority.
constexpr std::array<std::size_t, 4> kBridgeTurns = {16, 8, 8, 1};
constexpr std::size_t kBridgeBytesPerCall = std::size_t{16} << 10;

Error bridge_overloaded() { return error(Code::Overloaded, "this server is overloaded; retry later"); }

}  // namespace

// A call or stream. It removes itself when either side ends it.
class RpcBridge::Exchange {
 public:
  Exchange(RpcBridge& owner, RpcMethod called, RpcPriority rank, RpcRequest asked)
      : bridge(owner), method(called), priority(rank), request(std::move(asked)), since(owner.loop_.now()) {}
  virtual ~Exchange() = default;
  Exchange(const Exchange&) = delete;
  Exchange& operator=(const Exchange&) = delete;

  virtual void start(RpcChannel& to) = 0;
  virtual void fail(Error why) = 0;

  RpcBridge& bridge;
  RpcMethod method;
  RpcPriority priority;
  RpcRequest request;
  MonoTime since;
  Exchanges::iterator position{};
  std::unique_ptr<RpcChannel> channel{};  // null while it waits
};

class RpcBridge::Call final : public Exchange {
 public:
  Call(RpcBridge& owner, RpcMethod called, RpcPriority rank, RpcRequest asked, RpcReply reply)
      : Exchange(owner, called, rank, std::move(asked)), reply_(std::move(reply)) {
    reply_.on_cancelled([this] { bridge.remove(*this); });
  }

  void start(RpcChannel& to) override {
    call_ = to.call(method, std::move(request.body), request.deadline, [this](Result<Bytes> result) {
      RpcReply reply = std::move(reply_);
      bridge.remove(*this);
      reply.finish(std::move(result));
    });
  }
  void fail(Error why) override { reply_.finish(std::move(why)); }

 private:
  RpcReply reply_;
  std::unique_ptr<RpcCall> call_;
};

// Each direction pauses its source while its destination is full.
class RpcBridge::Stream final : public Exchange, private RpcStreamObserver {
 public:
  Stream(RpcBridge& owner, RpcMethod called, RpcPriority rank, RpcRequest asked,
         std::unique_ptr<RpcServerStream> stream)
      : Exchange(owner, called, rank, std::move(asked)), client_(std::move(stream)) {
    client_->pause();
    client_->set_observer(&from_client_);
  }
  ~Stream() override { client_->set_observer(nullptr); }
  Stream(const Stream&) = delete;
  Stream& operator=(const Stream&) = delete;

  void start(RpcChannel& to) override {
    handler_ = to.open(method, std::move(request.body), *this);
    client_->resume();
  }
  void fail(Error why) override { client_->end(std::move(why)); }

 private:
  struct FromClient final : RpcServerStreamObserver {
    explicit FromClient(Stream& owner) : stream(owner) {}
    void on_message(ByteView message) override {
      if (!stream.handler_->send(share(Bytes(message)))) stream.client_->pause();
    }
    void on_end() override { stream.handler_->end_sending(); }
    void on_writable() override { stream.handler_->resume(); }
    void on_closed() override { stream.bridge.remove(stream); }

    Stream& stream;
  };

  void on_message(ByteView message) override {
    if (!client_->send(share(Bytes(message)))) handler_->pause();
  }
  void on_writable() override { client_->resume(); }
  void on_end(Status status) override {
    client_->end(std::move(status));
    bridge.remove(*this);
  }

  FromClient from_client_{*this};
  std::unique_ptr<RpcServerStream> client_;
  std::unique_ptr<RpcStream> handler_;
};

RpcBridge::RpcBridge(Loop& front, LoopRef back, const LocalRpcListener& target, RpcBridgeLimits limits)
    : loop_(front), back_(std::move(back)), target_(target), limits_(limits) {
  queue_of(RpcPriority::Paced).started_max = limits.paced_started;
  queue_of(RpcPriority::Low).started_max = limits.low_priority_started;
}

RpcBridge::~RpcBridge() = default;

void RpcBridge::serve(RpcServer& server, RpcMethod method, RpcServer::Shape shape, RpcPriority priority) {
  if (shape == RpcServer::Shape::Stream) {
    return server.handle_stream(
        method, [this, method, priority](RpcRequest request, std::unique_ptr<RpcServerStream> stream) {
          enqueue(std::make_unique<Stream>(*this, method, priority, std::move(request), std::move(stream)));
        });
  }
  server.handle(method, [this, method, priority](RpcRequest request, RpcReply reply) {
    enqueue(std::make_unique<Call>(*this, method, priority, std::move(request), std::move(reply)));
  });
}

void RpcBridge::enqueue(std::unique_ptr<Exchange> exchange) {
  Queue& queue = queue_of(exchange->priority);
  const std::size_t bytes = exchange->request.body.size();
  if (queue.waiting.size() >= limits_.queued_calls || queue.bytes + bytes > limits_.queued_bytes)
    return exchange->fail(bridge_overloaded());
  queue.bytes += bytes;
  Exchange& added = *exchange;
  added.position = queue.waiting.insert(queue.waiting.end(), std::move(exchange));
  pump();
}

bool RpcBridge::is_late(const Exchange& exchange) const {
  return exchange.priority == RpcPriority::Low && loop_.now() - exchange.since > limits_.low_priority_wait;
}

RpcBridge::Queue& RpcBridge::queue_of(RpcPriority priority) {
  return queues_.at(static_cast<std::size_t>(priority));
}

RpcBridge::Queue* RpcBridge::next_queue() {
  for (int round = 0; round < 2; ++round) {
    for (Queue& queue : queues_) {
      if (queue.waiting.empty() || queue.turns == 0) continue;
      if (queue.started >= queue.started_max && !is_late(*queue.waiting.front())) continue;
      --queue.turns;
      return &queue;
    }
    for (std::size_t i = 0; i < queues_.size(); ++i) queues_.at(i).turns = kBridgeTurns.at(i);
  }
  return nullptr;
}

void RpcBridge::pump() {
  while (undispatched_ < limits_.window) {
    Queue* const queue = next_queue();
    if (queue == nullptr) return;
    Exchange& next = *queue->waiting.front();
    if (is_late(next)) {
      next.fail(bridge_overloaded());
      remove(next);
      continue;
    }
    const std::size_t bytes = next.request.body.size();
    queue->bytes -= bytes;
    ++queue->started;
    started_.splice(started_.end(), queue->waiting, next.position);
    next.channel = target_.connect(loop_, std::move(next.request.peer));
    next.start(*next.channel);
    charge(bytes);
  }
}

// The other loop runs posted work in order, so one confirmation covers all earlier calls.
void RpcBridge::charge(std::size_t request_bytes) {
  const std::size_t cost = 1 + request_bytes / kBridgeBytesPerCall;
  undispatched_ += cost;
  unconfirmed_ += cost;
  if (2 * unconfirmed_ < limits_.window) return;
  UniqueFunction<void()> confirm = callbacks_.bind([this, dispatched = std::exchange(unconfirmed_, 0)] {
    undispatched_ -= dispatched;
    pump();
  });
  (void)back_.post([front = loop_.ref(), confirm = std::move(confirm)]() mutable {
    (void)front.post(std::move(confirm));
  });
}

void RpcBridge::remove(Exchange& exchange) {
  Queue& queue = queue_of(exchange.priority);
  if (exchange.channel != nullptr) {
    if (queue.started-- == queue.started_max) loop_.defer(callbacks_.bind([this] { pump(); }));
    started_.erase(exchange.position);
    return;
  }
  queue.bytes -= exchange.request.body.size();
  queue.waiting.erase(exchange.position);
}

}  // namespace mesh::net
