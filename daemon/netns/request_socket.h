// A socket on which root sends one JSON request per connection (docs/internals/formats/netns.md). The client
// is in cli/cni/protocol.h. Loop thread.
#pragma once

#include <list>
#include <memory>
#include <string>

#include "net/socket/packet_socket.h"

namespace mesh::netns {

inline constexpr std::size_t kRequestClientsMax = 64;

class RequestSocket {
 public:
  // Returns Unavailable if the client should repeat the request. Must not destroy the socket.
  using Handler = UniqueFunction<Status(std::string_view json)>;

  RequestSocket(net::Loop& loop, Handler handler) : loop_(loop), handler_(std::move(handler)) {}
  [[nodiscard]] Status listen(const std::string& path);

 private:
  void accept();
  void on_readable(std::list<net::PacketSocket>::iterator client);

  net::Loop& loop_;
  Handler handler_;
  UniqueFd listener_;
  std::unique_ptr<net::Readable> connections_;
  std::list<net::PacketSocket> clients_;
};

}  // namespace mesh::netns
