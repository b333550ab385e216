// Who holds how much of an HTTP server: connections, bytes (requests not answered yet, answers not taken yet), and time.
//
// A client is a user of this host, as the kernel tells it, else an address (IPv6: a network of 64 bits). It may hold as
// much as is still free: one client half of all, two a third each. So nobody is turned away while there is plenty, and no
// number of greedy clients leaves nothing to the next one. A user's connections by unix socket are a client of their own,
// so that an operator gets in when a program of the same user has taken what it may have by TCP.
//
// A turn of the loop gives each client kClientTurnTime. Beyond that its connections read once more and queue, with what they have read or with
// their end; each turn works as long again on the queues, an equal part on each. So who asks for much delays itself, not the others. A request is never
// interrupted. Not net/socket/stream_share.h: its streams are asked in each turn while they wait, too dear with thousands of them.
//
// Belongs to the server's loop. Cost: a question to the kernel for each local TCP connection (about 1.5 us).
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <queue>
#include <string>

#include "base/function.h"
#include "base/time.h"
#include "net/http/server.h"
#include "net/host/socket_owner.h"
#include "net/loop/timer.h"

namespace mesh::net {

inline constexpr Duration kClientTurnTime = microseconds(400);

class HttpClients {
 public:
  struct Client {
    std::string name;  // "uid 33", "uid 33 by socket", "10.0.0.7", "fd00:1::/64"
    FairShare slots;   // one per connection, plus one per HTTP/2 stream after its first
    FairShare bytes;
    std::uint64_t turn = 0;
    Duration spent{};  // in that turn
  };

  HttpClients(Loop& loop, const HttpServerLimits& limits) : loop_(loop), limits_(limits) {}

  // The result may outlive this object.
  [[nodiscard]] std::shared_ptr<Client> find(const HttpPeer& peer);

  void spend(Client& client, Duration time);
  [[nodiscard]] bool has_time(const Client& client) const;
  // go_on is called once, in a later turn and in this client's order; false: there was nothing left to do. cost: of what it
  // sets off, beside the time that it takes itself.
  void await_turn(const Client& client, Duration cost, UniqueFunction<bool()> go_on);

  // How many connections it has beyond what it may.
  [[nodiscard]] std::size_t excess(const Client& client) const;
  [[nodiscard]] std::size_t held_bytes() const { return bytes_->used; }

 private:
  struct Queued {
    Duration cost;
    UniqueFunction<bool()> go_on;
  };

  [[nodiscard]] std::string name_of(const HttpPeer& peer);
  void resume_some();

  Loop& loop_;
  const HttpServerLimits& limits_;
  ClientTable<Client> clients_;
  // One extra, because a slot is charged before it is checked.
  std::shared_ptr<FairBudget> slots_ = std::make_shared<FairBudget>(limits_.connections_max + 1);
  std::shared_ptr<FairBudget> bytes_ = std::make_shared<FairBudget>(limits_.held_bytes_max);
  std::optional<SocketOwner> owner_;  // opened when first needed
  std::map<std::string, std::queue<Queued>> queued_;  // by client; none is empty. A connection has one place at most
  Timer next_turn_{loop_, [this] { resume_some(); }};
};

}  // namespace mesh::net
