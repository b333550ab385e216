// Sends the state and its descriptors to each connected agent (docs/internals/formats/netns.md). Nothing is
// queued: a slow agent skips to the latest state. Loop thread.
#pragma once

#include <sys/types.h>

#include <list>
#include <map>
#include <optional>
#include <set>

#include "agent/containers/state.h"
#include "net/loop/timer.h"
#include "net/socket/packet_socket.h"

namespace mesh::netns {

inline constexpr std::size_t kNetnsClientsMax = 8;
inline constexpr Duration kNetnsReloadIntervalMin = milliseconds(250);

class Publisher {
 public:
  // on_reload runs when an agent connects or has reloaded its configuration. Rapid requests share one run.
  // on_requests runs when an agent has sent sidecar requests. An invalid list counts as empty.
  Publisher(net::Loop& loop, uid_t user, UniqueFunction<void()> on_reload,
            UniqueFunction<void(agent::containers::SidecarRequests)> on_requests);

  [[nodiscard]] Status listen(const std::string& path);
  [[nodiscard]] bool has_clients() const { return !clients_.empty(); }
  // The descriptors must stay open until the next call.
  void publish(const agent::containers::State& state, std::map<std::uint64_t, int> descriptors);

 private:
  struct Client {
    explicit Client(UniqueFd fd) : socket(std::move(fd)) {}
    net::PacketSocket socket;
    std::set<std::uint64_t> sent;
    bool up_to_date = false;
  };

  void accept();
  void on_readable(std::list<Client>::iterator client);
  void request_reload();
  void reload();
  void flush();
  Status update(Client& client, ByteView state);

  net::Loop& loop_;
  uid_t user_;
  UniqueFunction<void()> on_reload_;
  UniqueFunction<void(agent::containers::SidecarRequests)> on_requests_;
  UniqueFd listener_;
  std::unique_ptr<net::Readable> connections_;
  std::list<Client> clients_;
  std::optional<Bytes> state_;
  std::map<std::uint64_t, int> descriptors_;
  bool reload_pending_ = false;
  MonoTime next_reload_{};
  net::Timer reload_timer_{loop_, [this] { reload(); }};
  net::Timer retry_timer_{loop_, [this] { flush(); }};
};

}  // namespace mesh::netns
