// Keeps the stream on which a server delivers the requests of other nodes (model/rpc/relay.h). When the
// channel replaces its connection, the next stream opens before the previous one closes. API loop only.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <utility>
#include <vector>

#include "base/backoff.h"
#include "base/bytes.h"
#include "base/function.h"
#include "net/loop/timer.h"
#include "net/rpc/rpc.h"

namespace mesh::agent {

// The time for a server to accept the next stream. Two servers may deliver the same request meanwhile.
inline constexpr Duration kRelayOverlap = milliseconds(500);
inline constexpr std::size_t kReplacedRelayStreamsMax = 2;  // beyond that, the oldest closes

class RelayStream {
  struct Link;

 public:
  // The way back for one request, whose ID belongs to the stream that delivered it. A replaced stream stays
  // open while a copy exists. It may outlive the RelayStream.
  class Reply {
   public:
    [[nodiscard]] bool is_open() const;
    void send(Bytes message) const;  // REQUIRES is_open()

   private:
    friend class RelayStream;
    explicit Reply(std::shared_ptr<Link> link) : link_(std::move(link)) {}

    std::shared_ptr<Link> link_;
  };
  using OnMessage = UniqueFunction<void(ByteView message, const Reply& reply)>;

  // `loop` and `channel` outlive it.
  RelayStream(net::Loop& loop, net::RpcChannel& channel, OnMessage on_message);
  ~RelayStream();
  RelayStream(const RelayStream&) = delete;
  RelayStream& operator=(const RelayStream&) = delete;

  // Call this regularly, which is how it notices a new connection. `connected`: the agent has a server.
  void update(bool connected);

 private:
  void open();
  void on_end(Link& link, const Status& status);
  void close_replaced();

  net::Loop& loop_;
  net::RpcChannel& channel_;
  OnMessage on_message_;
  bool connected_ = false;
  std::shared_ptr<Link> current_;                // null between two attempts
  std::vector<std::shared_ptr<Link>> replaced_;  // the oldest first
  Backoff backoff_{milliseconds(20), seconds(1)};
  net::Timer reopen_{loop_, [this] { open(); }};
  net::Timer close_{loop_, [this] { close_replaced(); }};
};

}  // namespace mesh::agent
