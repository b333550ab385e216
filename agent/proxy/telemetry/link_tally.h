// Counts the segments that one worker sends and retransmits to other agents, and finds the round trips to
// them. It reads the kernel's counters once per report, so calls pay nothing. Worker loop only.
//
// An acknowledgement waits up to 40 ms for the response, so a socket's average round trip includes part of
// the server's time. Its shortest one does not, but takes minutes to rise. The sockets therefore show the
// round trip only while the two agree. Otherwise LinkProbes measures it with a handshake.
#pragma once

#include <map>
#include <unordered_map>

#include "agent/proxy/snapshot/snapshot.h"
#include "net/socket/tcp_path.h"

namespace mesh::proxy {

inline constexpr std::size_t kSampledLinksMax = 256;  // sockets per worker and report

struct TalliedLink {
  const CallerName& source;
  const ServiceName& service;
  std::string_view node_id;
};

struct CalledHost {
  std::string node_id;
  std::string name;
  net::Address address;  // of its agent
  std::optional<Duration> round_trip{};
  bool needs_probe = false;
};

class LinkTally {
 public:
  void sample(const TalliedLink& link, int socket);
  void add(const TalliedLink& link, int socket, const net::PathSample& path);
  // For a socket from another process, which has reported its past.
  void adopt(const TalliedLink& link, int socket);
  void add_handshake(const std::string& node_id, Duration round_trip);
  // The growth since the previous report. Each link's is returned once.
  [[nodiscard]] net::SentSegments take(const TalliedLink& link);
  // Notes that the host was called since the previous report. None: its round trip was not measured.
  [[nodiscard]] std::optional<Duration> round_trip(CalledHost host);
  void end_report();
  // The hosts of the report that has ended, ordered by node ID.
  [[nodiscard]] const std::vector<CalledHost>& called() const { return called_; }

 private:
  struct Socket {
    std::uint64_t link = 0;
    net::SentSegments counters;
    std::uint32_t report = 0;  // in which it was last sampled
  };

  struct Host {
    std::optional<Duration> shortest;  // of the sockets that sent data
    Duration longest{};                // of their averages
    std::optional<Duration> handshake;
    std::optional<CalledHost> called;
  };

  std::map<std::string, Host, std::less<>> hosts_;  // by node ID, since the previous report
  std::vector<CalledHost> called_;
  std::unordered_map<int, Socket> sockets_;
  std::unordered_map<std::uint64_t, net::SentSegments> growth_;  // by the link's hash
  std::size_t sampled_ = 0;
  std::uint32_t report_ = 0;
};

}  // namespace mesh::proxy
