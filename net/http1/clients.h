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
#include "net/http1/server.h"
#include "net/host/socket_owner.h"
#include "net/loop/timer.h"

namespace mesh::net {

inline constexpr Duration kClientTurnTime = microseconds(400);

class HttpClients {
 public:
  struct Share {
    std::size_t connections = 0;
    std::size_t bytes = 0;
    // Not in total():
    std::size_t ending = 0;  // connections whose end has come, and queues
    std::uint64_t turn = 0;
    Duration spent{};  // in that turn
  };
  using Client = std::pair<const std::string, Share>;  // its name: "uid 33", "uid 33 by socket", "10.0.0.7", "fd00:1::/64"

  HttpClients(Loop& loop, const Http1Limits& limits) : loop_(loop), limits_(limits) {}

  // One connection more, until leave(). The reference holds as long.
  Client& enter(const HttpPeer& peer);
  void leave(Client& client);
  // What one of its connections holds has changed.
  void hold(Client& client, std::size_t before, std::size_t now);
  // So many bytes count for it as long as the result lives, also after leave(). The result may outlive this object.
  [[nodiscard]] std::shared_ptr<void> keep(Client& client, std::size_t bytes);

  void spend(Client& client, Duration time);
  [[nodiscard]] bool has_time(const Client& client) const;
  // go_on is called once, in a later turn and in this client's order, also after leave(); false: there was nothing left to do. cost: of what it
  // sets off, beside the time that it takes itself.
  void await_turn(const Client& client, Duration cost, UniqueFunction<bool()> go_on);

  // How many connections it has beyond what it may.
  [[nodiscard]] std::size_t excess(const Client& client) const;
  [[nodiscard]] bool has_room(const Client& client, std::size_t bytes) const {
    return total_.bytes + client.second.bytes + bytes <= limits_.held_bytes_max;
  }
  [[nodiscard]] const Share& total() const { return total_; }

 private:
  struct Queued {
    Duration cost;
    UniqueFunction<bool()> go_on;
  };

  [[nodiscard]] std::string name_of(const HttpPeer& peer);
  void forget_if_idle(const Client& client);
  void resume_some();

  Loop& loop_;
  const Http1Limits& limits_;
  std::map<std::string, Share> clients_;
  Share total_;
  std::optional<SocketOwner> owner_;  // opened when first needed
  std::map<std::string, std::queue<Queued>> queued_;  // by client; none is empty. A connection has two places at most
  std::shared_ptr<char> alive_ = std::make_shared<char>();
  Timer next_turn_{loop_, [this] { resume_some(); }};
};

}  // namespace mesh::net
