#include "net/socket/tcp_path.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>

#include <array>
#include <utility>

namespace mesh::net {
namespace {

constexpr Duration kLossPollInterval = milliseconds(250);
// One lost packet or one gap says nothing about the path. It takes two runs, each with a few disturbed
// segments among others, and at least one in a thousand.
constexpr std::uint32_t kRunSegmentsMin = 20;
constexpr std::int32_t kDisturbedSegmentsMin = 4;
constexpr std::uint32_t kSegmentsPerDisturbedMax = 1000;

// Linux's struct tcp_info in 32-bit words. The C library's copy ends before these fields, and the kernel's
// header cannot be included together with it.
using TcpInfoWords = std::array<std::uint32_t, 57>;
enum TcpInfoWord : std::uint8_t {
  Rtt = 17,
  TotalRetrans = 25,
  SegsOut = 34,
  SegsIn = 35,
  MinRtt = 37,
  DataSegsOut = 39,
  DsackDups = 54,
  RcvOooPack = 56,
};

TcpInfoWords tcp_info_words(int socket) {
  TcpInfoWords info{};
  socklen_t size = sizeof info;
  (void)getsockopt(socket, IPPROTO_TCP, TCP_INFO, info.data(), &size);
  return info;
}

}  // namespace

Duration shortest_round_trip(int socket) { return sample_path(socket).shortest; }

PathSample sample_path(int socket) {
  const TcpInfoWords info = tcp_info_words(socket);
  return {{info[DataSegsOut], info[TotalRetrans]},
          microseconds(info[Rtt]),
          microseconds(info[MinRtt] == UINT32_MAX ? 0 : info[MinRtt])};
}

bool PacketLoss::update(const Counters& counters) {
  const std::uint64_t segments = counters.segments - baseline_.segments;
  const auto disturbed = static_cast<std::int32_t>(counters.disturbed - baseline_.disturbed);
  const bool enough = disturbed >= kDisturbedSegmentsMin && segments >= kRunSegmentsMin;
  if (!enough && segments <= std::uint64_t{kDisturbedSegmentsMin} * kSegmentsPerDisturbedMax) return false;
  baseline_ = counters;
  const bool run = enough && static_cast<std::uint64_t>(disturbed) * kSegmentsPerDisturbedMax >= segments;
  return std::exchange(had_run_, run) && run;
}

bool PacketLoss::sample(int socket, MonoTime now) {
  next_poll_ = now + kLossPollInterval;
  const TcpInfoWords info = tcp_info_words(socket);
  return update({.segments = info[SegsOut] + info[SegsIn],
                 .disturbed = info[TotalRetrans] - info[DsackDups] + info[RcvOooPack]});
}

}  // namespace mesh::net
