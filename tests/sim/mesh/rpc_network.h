// RPC between simulated processes: a net::RpcChannel at one end, a net::RpcServer at the other, with what HTTP/2 over TCP
// gives. A connection carries messages whole and in order, however late; a link that is cut holds them back, and one that
// is cut for long, a crash or a fault breaks the connection: what is on its way is lost then, and each end hears of it by
// itself. A client then connects to any server that takes it.
//
// One thread; whatever is passed by reference must outlive the object. A client must go with its process.
#pragma once

#include <array>
#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "base/rng.h"
#include "net/rpc/rpc.h"
#include "tests/sim/network.h"
#include "tests/sim/process.h"

namespace mesh::sim {

class RpcClient;

class RpcConnection final : public std::enable_shared_from_this<RpcConnection> {
 public:
  enum class Side : std::uint8_t { Client, Server };
  struct End {
    HostId host;
    Process& process;
    MonoTime last_arrival{};
    std::deque<UniqueFunction<void()>> held{};  // has arrived and waits
    bool waits = false;                         // until the link is whole, or the end has time
    MonoTime cut_since = kNever;                // as far as this end knows
  };
  RpcConnection(EventQueue& queue, Network& network, Rng rng, End client, End server)
      : queue_(queue), network_(network), rng_(rng), ends_{std::move(client), std::move(server)} {}

  // `arrival` runs in that end's process, unless the connection breaks before.
  void send(Side to, UniqueFunction<void()> arrival);
  void close(Duration heard_within);
  [[nodiscard]] bool closed() const { return closed_; }
  [[nodiscard]] const End& end(Side side) const { return ends_[static_cast<std::size_t>(side)]; }

 private:
  friend class RpcClient;
  friend class RpcNetwork;
  class CallSink;
  class StreamSink;

  void arrive(Side to, UniqueFunction<void()> arrival);
  void hand_over(Side to);
  void hand_over_later(Side to, Duration delay);
  [[nodiscard]] bool is_cut(Side to) const;
  [[nodiscard]] Duration draw_delay();
  void call(std::uint64_t id, std::string_view path, Bytes request, Duration time);
  void open(std::uint64_t id, std::string_view path, Bytes request);
  void cancel(std::uint64_t id);
  void server_hears_end();

  EventQueue& queue_;
  Network& network_;
  Rng rng_;
  std::array<End, 2> ends_;
  bool closed_ = false;
  RpcClient* client_ = nullptr;       // null once it is gone
  net::RpcServer* server_ = nullptr;  // likewise
  net::RpcPeer peer_;
  std::size_t high_mark_bytes_ = 0;
  std::map<std::uint64_t, CallSink*> calls_;      // owned by their handlers
  std::map<std::uint64_t, StreamSink*> streams_;  // likewise
};

class RpcNetwork {
 public:
  // high_mark_bytes: of a stream (net/rpc/rpc.h).
  RpcNetwork(EventQueue& queue, Network& network, Rng rng, std::size_t high_mark_bytes)
      : queue_(queue), network_(network), rng_(rng), high_mark_bytes_(high_mark_bytes) {}

  // The server takes connections until close(), which comes before its end.
  void listen(HostId host, Process& process, net::RpcServer& server) { ports_.insert_or_assign(host, Port{&process, &server}); }
  void close(HostId host, Duration heard_within);
  // Null: it does not answer.
  [[nodiscard]] std::shared_ptr<RpcConnection> connect(RpcClient& client, HostId to);
  // Some connection breaks.
  void strike();

 private:
  struct Port {
    Process* process;
    net::RpcServer* server;
  };
  EventQueue& queue_;
  Network& network_;
  Rng rng_;
  std::size_t high_mark_bytes_;
  std::map<HostId, Port> ports_;
  std::vector<std::shared_ptr<RpcConnection>> connections_;
};

class RpcClient final : public net::RpcChannel {
 public:
  struct Options {
    HostId host;
    net::RpcPeer peer;              // who calls, as the server sees it; its id is the host's number
    std::vector<HostId> servers;    // any of them will do
  };
  RpcClient(RpcNetwork& network, Process& process, Rng rng, Options options);
  ~RpcClient() override;  // whoever is at the other end hears of it soon

  [[nodiscard]] std::unique_ptr<net::RpcCall> call(net::RpcMethod method, Bytes request, MonoTime deadline, OnReply on_reply) override;
  [[nodiscard]] std::unique_ptr<net::RpcStream> open(net::RpcMethod method, Bytes request, net::RpcStreamObserver& observer) override;

  // Takes at most one message in this time.
  void set_pace(Duration pace) { pace_ = pace; }
  [[nodiscard]] bool connected() const { return connection_ != nullptr; }

 private:
  friend class RpcConnection;
  friend class RpcNetwork;
  class Call;
  class Stream;

  void connect_later(Duration within);
  void on_reply(std::uint64_t id, Result<Bytes> reply);
  void on_message(std::uint64_t id, const Bytes& message);
  void on_end(std::uint64_t id, Status status);
  void on_broken();
  void send(std::uint64_t id, net::SharedBytes message);
  void cancel(std::uint64_t id);

  RpcNetwork& network_;
  Process& process_;
  Rng rng_;
  Options options_;
  Duration pace_{};
  std::shared_ptr<RpcConnection> connection_;
  std::uint64_t last_id_ = 0;
  std::map<std::uint64_t, OnReply> calls_;
  std::map<std::uint64_t, net::RpcStreamObserver*> streams_;
};

}  // namespace mesh::sim
