#include "net/socket/silence_watch.h"

#include <netinet/in.h>
#include <netinet/tcp.h>

#include <algorithm>
#include <utility>

#include "net/loop/loop.h"
#include "net/socket/tcp_limits.h"

namespace mesh::net {
namespace {

constexpr int kTcpRtoMaxMs = 44;  // TCP_RTO_MAX_MS, since Linux 6.15

Duration sample_interval(Duration limit) { return limit / SilenceJudge::kSamplesPerLimit; }

}  // namespace

bool SilenceJudge::is_lost(const SilenceSample& sample, Duration limit) {
  if (sample.quiet < sample_interval(limit) || sample.retransmits < answered_retransmits_)
    answered_retransmits_ = sample.retransmits;
  const bool ignored = sample.probes + sample.retransmits - answered_retransmits_ >= 2;
  return std::exchange(ignored_, ignored) && ignored && sample.quiet >= limit;
}

SilenceWatch::SilenceWatch(Loop& loop, int socket, UniqueFunction<void(Outcome)> on_done)
    : loop_(loop), socket_(socket), on_done_(std::move(on_done)), timer_(loop, [this] { sample(); }) {
  // The first sample is nearly always the last.
  timer_.start_at(sweep_time(loop.now(), sample_interval(keepalive_idle_time() + silence_timeout())));
}

// The kernel discards the output of a closed socket as soon as its probes reach the maximum backoff.
SilenceWatch::~SilenceWatch() { uncap_backoff(); }

void SilenceWatch::uncap_backoff() {
  if (uncapped_backoff_ms_ > 0) set_tcp_option(socket_, kTcpRtoMaxMs, std::exchange(uncapped_backoff_ms_, 0));
}

void SilenceWatch::sample() {
  tcp_info info{};
  socklen_t size = sizeof info;
  if (is_delivered(socket_) || getsockopt(socket_, IPPROTO_TCP, TCP_INFO, &info, &size) != 0 ||
      info.tcpi_state == TCP_CLOSE)
    return finish(Outcome::Delivered);
  // A healthy connection is quiet until its first keepalive probe, so that time does not count.
  const Duration limit = seconds(tcp_option(socket_, TCP_KEEPIDLE)) + silence_timeout();
  timer_.start_at(loop_.now() + sample_interval(limit));
  if (tcp_option(socket_, TCP_USER_TIMEOUT) != 0)
    return uncap_backoff();  // the service's own timeout applies
  if (uncapped_backoff_ms_ == 0) {
    // Frequent window probes reveal a dead host in time, and keep a firewall's state alive.
    uncapped_backoff_ms_ = tcp_option(socket_, kTcpRtoMaxMs);
    const std::int64_t cap = std::max<std::int64_t>(to_millis(sample_interval(limit)), 1'000);
    if (cap < uncapped_backoff_ms_) set_tcp_option(socket_, kTcpRtoMaxMs, cap);
  }
  const Duration quiet = milliseconds(std::min(info.tcpi_last_ack_recv, info.tcpi_last_data_recv));
  if (judge_.is_lost({quiet, info.tcpi_probes, info.tcpi_retransmits}, limit)) finish(Outcome::HostLost);
}

void SilenceWatch::finish(Outcome outcome) {
  timer_.stop();
  std::exchange(on_done_, nullptr)(outcome);
}

}  // namespace mesh::net
