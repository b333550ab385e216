// The helper's socket: lets in root and one user, hands their messages to the backend, answers. One thread, poll(2).
#pragma once

#include <sys/types.h>

#include <memory>
#include <string>
#include <vector>

#include "base/bytes.h"
#include "base/os/fd.h"
#include "base/result.h"
#include "base/time.h"
#include "daemon/steer/backend.h"
#include "daemon/steer/capture_watch.h"
#include "daemon/steer/direct_counter.h"
#include "daemon/steer/nft/netlink.h"

namespace mesh::steer {

inline constexpr std::size_t kClientsMax = 8;                // more are hung up on at once
inline constexpr Duration kFrameTimeMax = seconds(5);        // from its first byte (or the connect) to its last
inline constexpr Duration kUdpDropsLookEvery = seconds(2);
inline constexpr Duration kUdpDropsRecent = seconds(300);

// Whether a helper takes connections at this path.
[[nodiscard]] bool helper_answers(const std::string& socket_path);

class Service {
 public:
  struct Options {
    std::string socket_path;
    uid_t user = 0;       // may connect, besides root
    UniqueFd listening{}; // from socket activation; else the path is made, and removed at the end
    CaptureWatch* captures = nullptr;  // looked after meanwhile; must outlive the service
    bool loopback_address = true;      // see loopback_address.h
  };
  // Conflict: another helper answers there. A path that nobody answers on is replaced. `backend` must outlive the service.
  static Result<std::unique_ptr<Service>> open(Options options, Backend& backend);
  ~Service();
  Service(const Service&) = delete;
  Service& operator=(const Service&) = delete;

  // Serves until `stop` can be read (a signalfd).
  [[nodiscard]] Status serve(int stop);

 private:
  struct Client {
    UniqueFd fd;
    Bytes input{};
    std::vector<UniqueFd> descriptors{};
    MonoTime deadline = kNever;
    bool reports = false;  // understands those of egress policies
    bool finished = false;  // it has its counts
  };

  Service(Options options, Backend& backend) : options_(std::move(options)), backend_(backend) {}
  void accept_one();
  [[nodiscard]] bool allowed(int fd) const;
  [[nodiscard]] Status serve_client(Client& client);
  [[nodiscard]] Status answer(Client& client, const HandOver& message);
  [[nodiscard]] Status send_counts(Client& client);
  [[nodiscard]] EgressReport report() const;
  [[nodiscard]] bool look_at_udp_drops(MonoTime now);
  void tell_egress();
  void restore_nftables();
  void follow_addresses() const;
  [[nodiscard]] int poll_time_ms() const;

  Options options_;
  Backend& backend_;
  UniqueFd listener_;
  NetlinkWatch tables_ = NetlinkWatch::deleted_nft_tables();
  NetlinkWatch addresses_ = NetlinkWatch::addresses();
  bool own_path_ = false;
  std::vector<Client> clients_;
  DirectCounter direct_;
  UdpDrops udp_drops_;
  UdpDrops udp_drops_seen_;  // in the kernel
  MonoTime udp_drops_recent_until_ = kNever;  // kNever: they are not recent
  MonoTime next_udp_look_{};
};

}  // namespace mesh::steer
