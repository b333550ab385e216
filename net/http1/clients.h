// Who holds how much of an HTTP server: connections, and bytes (requests not answered yet, answers not taken yet).
//
// A client is a user of this host, as the kernel tells it, else an address (IPv6: a network of 64 bits). It may hold as
// much as is still free: one client half of all, two a third each. So nobody is turned away while there is plenty, and no
// number of greedy clients leaves nothing to the next one. A user's connections by unix socket are a client of their own,
// so that an operator gets in when a program of the same user has taken what it may have by TCP.
//
// Time is shared, too: a turn of the loop reads kClientTurnBytes of a client, each read counted with kClientReadBytes besides. A connection that
// reads beyond that, or its end, queues up; a turn takes as much again from each client's queue. So who asks for much delays itself, not the
// others. Not net/stream_share.h: its streams are asked in each turn while they wait, too dear with thousands of them.
//
// Belongs to the server's loop. Cost: a question to the kernel for each local TCP connection (about 1.5 us).
#pragma once

#include <cstddef>
#include <map>
#include <optional>
#include <queue>
#include <string>

#include "net/http1/server.h"
#include "net/socket_owner.h"

namespace mesh::net {

inline constexpr std::size_t kClientTurnBytes = 256 * 1024;
inline constexpr std::size_t kClientReadBytes = 8 * 1024;  // about what a small request costs
// Of a connection's beginning, and of its end. They come in crowds, and the kernel's queues serve who came first: emptying those goes before.
inline constexpr std::size_t kClientConnectBytes = 48 * 1024;

class HttpClients {
 public:
  struct Share {
    std::size_t connections = 0;
    std::size_t bytes = 0;
    std::uint64_t turn = 0;  // in which it was last read,
    std::size_t read = 0;    // and how much
  };
  using Client = std::pair<const std::string, Share>;  // its name: "uid 33", "uid 33 by socket", "10.0.0.7", "fd00:1::/64"

  HttpClients(Loop& loop, const Http1Limits& limits) : loop_(loop), limits_(limits) {}

  // One connection more, until leave(). The reference holds as long.
  Client& enter(const HttpPeer& peer);
  void leave(Client& client);
  // What one of its connections holds has changed.
  void hold(Client& client, std::size_t before, std::size_t now);
  // One of its connections has read so much. False: that one is to await_turn() with that much, before it goes on.
  [[nodiscard]] bool count_read(Client& client, std::size_t bytes);
  void await_turn(const Client& client, std::size_t bytes, UniqueFunction<void()> go_on);

  // How many connections it has beyond what it may.
  [[nodiscard]] std::size_t excess(const Client& client) const;
  [[nodiscard]] bool has_room(const Client& client, std::size_t bytes) const {
    return total_.bytes + client.second.bytes + bytes <= limits_.held_bytes_max;
  }
  [[nodiscard]] const Share& total() const { return total_; }

 private:
  struct Queued {
    std::size_t bytes;
    UniqueFunction<void()> go_on;
  };

  [[nodiscard]] std::string name_of(const HttpPeer& peer);
  void resume_some();

  Loop& loop_;
  const Http1Limits& limits_;
  std::map<std::string, Share> clients_;
  Share total_;
  std::optional<SocketOwner> owner_;  // opened when first needed
  std::map<std::string, std::queue<Queued>> queued_;  // by client; none is empty
  Timer next_turn_{loop_, [this] { resume_some(); }};
};

}  // namespace mesh::net
