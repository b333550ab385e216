// What the tests of the RPC transports share: a service whose handlers they drive, recorders, and one type per transport
// (client loop, channel, how to run on the server's loop, how to end the server).
#pragma once

#include <atomic>
#include <functional>
#include <string>
#include <vector>

#include "base/os/thread.h"
#include "net/rpc/rpc.h"
#include "net/rpc/rpc_http2.h"
#include "net/rpc/rpc_local.h"
#include "tests/unit/net/net_fixture.h"

namespace mesh::net {

inline constexpr RpcMethod kEcho{"/test.Service/Echo"};
inline constexpr RpcMethod kFail{"/test.Service/Fail"};
inline constexpr RpcMethod kPark{"/test.Service/Park"};
inline constexpr RpcMethod kDrop{"/test.Service/Drop"};
inline constexpr RpcMethod kWho{"/test.Service/Who"};
inline constexpr RpcMethod kCount{"/test.Service/Count"};
inline constexpr RpcMethod kHold{"/test.Service/Hold"};
inline constexpr RpcMethod kMirror{"/test.Service/Mirror"};
inline constexpr RpcMethod kUnknown{"/test.Service/Unknown"};

// Sends back what comes, and ends when the client has. Owns itself through the service.
struct Mirror final : RpcServerStreamObserver {
  void on_message(ByteView message) override { stream->send(share("re: " + Bytes(message))); }
  void on_end() override { stream->end({}); }
  void on_writable() override {}
  void on_closed() override {}
  std::unique_ptr<RpcServerStream> stream;
};

// A server whose handlers the tests drive. Lives on the server's loop; the counters are read by the client's.
struct TestService {
  struct Held final : RpcServerStreamObserver {
    void on_message(ByteView message) override {
      service->received_bytes += message.size();
      ++service->received;
    }
    void on_end() override { ++service->half_closed; }
    void on_writable() override { ++service->writable; }
    void on_closed() override {
      ++service->closed;
      service->held.reset();
    }
    TestService* service = nullptr;
  };

  explicit TestService(RpcServer& server) {
    held_observer.service = this;
    server.handle(kEcho, [](RpcRequest request, RpcReply reply) { reply.finish(std::move(request.body)); });
    server.handle(kFail, [](RpcRequest, RpcReply reply) { reply.finish(error(Code::Conflict, "as asked")); });
    server.handle(kDrop, [](RpcRequest, RpcReply) {});
    server.handle(kWho, [](RpcRequest request, RpcReply reply) {
      reply.finish(fmt::format("{} {}", static_cast<int>(request.peer.kind), request.peer.id));
    });
    server.handle(kPark, [this](RpcRequest, RpcReply reply) {
      parked = std::make_unique<RpcReply>(std::move(reply));
      parked->on_cancelled([this] {
        ++cancelled;
        parked.reset();
      });
      ++parked_total;
    });
    server.handle_stream(kCount, [](RpcRequest request, std::unique_ptr<RpcServerStream> stream) {
      for (int n = 0; n < std::stoi(request.body); ++n) stream->send(share(std::to_string(n)));
      stream->end({});
    });
    server.handle_stream(kHold, [this](RpcRequest, std::unique_ptr<RpcServerStream> stream) {
      held = std::move(stream);
      held->set_observer(&held_observer);
      ++held_total;
    });
    server.handle_stream(kMirror, [this](RpcRequest request, std::unique_ptr<RpcServerStream> stream) {
      stream->send(share("first " + request.body));
      mirrors.push_back(std::make_unique<Mirror>());
      mirrors.back()->stream = std::move(stream);
      mirrors.back()->stream->set_observer(mirrors.back().get());
    });
  }
  // On the server's loop.
  void drop() {
    held.reset();
    parked.reset();
    mirrors.clear();
  }

  std::unique_ptr<RpcReply> parked;
  std::vector<std::unique_ptr<Mirror>> mirrors;
  std::unique_ptr<RpcServerStream> held;
  Held held_observer;
  std::atomic<int> parked_total{0}, held_total{0}, cancelled{0}, writable{0}, closed{0};
  std::atomic<int> received{0}, half_closed{0};
  std::atomic<std::size_t> received_bytes{0};
};

struct Recorder final : RpcStreamObserver {
  void on_message(ByteView message) override {
    messages.emplace_back(message);
    if (on_each) on_each();
  }
  void on_writable() override { ++writable; }
  void on_end(Status status) override {
    EXPECT_FALSE(end.has_value());
    end = std::move(status);
  }
  std::vector<std::string> messages;
  std::optional<Status> end;
  int writable = 0;
  std::function<void()> on_each;
};

// A client and a server that a transport joins. The service lives on the server's loop.
struct Ends {
  explicit Ends(std::string loop) : client(std::move(loop)) {}
  virtual ~Ends() = default;
  virtual void on_server(UniqueFunction<void()> fn) = 0;
  virtual void end_server() = 0;

  Loop client;
  RpcServer server;
  TestService service{server};
  std::unique_ptr<RpcChannel> channel;
};

// Both on one loop.
template <class Listener>
struct OneLoop : Ends {
  OneLoop() : Ends("both") {}
  void on_server(UniqueFunction<void()> fn) final { client.post(std::move(fn)); }
  void end_server() final { listener.reset(); }
  ~OneLoop() override {
    service.drop();
    channel.reset();
  }
  std::unique_ptr<Listener> listener;
};

// The server on a loop and thread of its own. What inherits this starts and stops the thread.
template <class Listener>
struct TwoLoops : Ends {
  TwoLoops() : Ends("client") {}
  void on_server(UniqueFunction<void()> fn) final { server_loop.post(std::move(fn)); }
  void end_server() final {
    server_loop.post([this] { listener.reset(); });
  }
  void start() {
    thread = server_loop.start_thread().value();
  }
  void stop() {
    server_loop.post([this] {
      service.drop();
      listener.reset();
    });
    server_loop.stop();
    thread.join();
    channel.reset();
  }
  Loop server_loop{"server"};
  std::unique_ptr<Listener> listener;
  Thread thread;
};

struct LocalOneLoop final : OneLoop<LocalRpcListener> {
  LocalOneLoop() {
    listener = std::make_unique<LocalRpcListener>(client, server);
    channel = listener->connect(client, RpcPeer{RpcPeer::Kind::Agent, "node-7"});
  }
};

struct LocalTwoLoops final : TwoLoops<LocalRpcListener> {
  LocalTwoLoops() {
    listener = std::make_unique<LocalRpcListener>(server_loop, server);
    channel = listener->connect(client, RpcPeer{RpcPeer::Kind::Agent, "node-7"});
    start();
  }
  ~LocalTwoLoops() override { stop(); }
};

// The server's side of HTTP/2: plain TCP on loopback, whoever connects is agent node-7.
struct Http2Server {
  Http2Server(Loop& loop, RpcServer& server, const RpcHttp2ListenerOptions& options = {}) : rpc(loop, server, options) {
    auto made = StreamListener::listen(loop, any_loopback_port(), {}, [this](std::unique_ptr<Stream> stream) {
      rpc.adopt(std::move(stream), peer);
    });
    REQUIRE(made.ok());
    sockets = std::move(*made);
  }
  RpcPeer peer{RpcPeer::Kind::Agent, "node-7"};
  RpcHttp2Listener rpc;
  std::unique_ptr<StreamListener> sockets;
};

inline std::unique_ptr<Stream> connect_to(Loop& loop, const Endpoint& where) {
  std::unique_ptr<Stream> stream;
  StreamConnect connect(loop, where, ConnectOptions{.deadline = loop.now() + kTestPatience},
                        [&](Result<std::unique_ptr<Stream>> result) {
                          REQUIRE(result.ok());
                          stream = std::move(*result);
                        });
  REQUIRE(wait_for(loop, [&] { return stream != nullptr; }));
  return stream;
}

inline std::unique_ptr<RpcChannel> http2_channel(std::unique_ptr<ByteStream> stream) {
  return std::make_unique<RpcHttp2Channel>(std::move(stream), RpcHttp2ChannelOptions{}, [](const Status&) {});
}

struct Http2OneLoop final : OneLoop<Http2Server> {
  Http2OneLoop() {
    listener = std::make_unique<Http2Server>(client, server);
    channel = http2_channel(connect_to(client, listener->sockets->local()));
  }
};

struct Http2TwoLoops final : TwoLoops<Http2Server> {
  Http2TwoLoops() {
    listener = std::make_unique<Http2Server>(server_loop, server);
    const Endpoint where = listener->sockets->local();
    start();
    channel = http2_channel(connect_to(client, where));
  }
  ~Http2TwoLoops() override { stop(); }
};

// Turns the client's loop until the other loop has done something that posts nothing here.
inline bool spin_until(Loop& client, UniqueFunction<bool()> condition) {
  return client.run_until(
      [&] {
        client.post([] {});
        return condition();
      },
      kTestPatience);
}

struct Answer {
  std::optional<Result<Bytes>> result;
  std::unique_ptr<RpcCall> call;
  [[nodiscard]] bool done() const { return result.has_value(); }
  void take(Result<Bytes> taken) {
    REQUIRE_FALSE(done());
    result = std::move(taken);
  }
};

// Of whatever has a channel and a loop `client`.
template <class Rig>
void ask(Rig& rig, Answer& answer, RpcMethod method, Bytes request, Duration within = kTestPatience) {
  answer.call = rig.channel->call(method, std::move(request), rig.client.now() + within,
                                  [&answer](Result<Bytes> result) { answer.take(std::move(result)); });
}

}  // namespace mesh::net
