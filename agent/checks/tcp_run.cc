#include "agent/checks/tcp_run.h"

#include "agent/checks/target.h"

namespace mesh::agent {
namespace {

// The preface, SETTINGS without any, and a PING.
constexpr char kHelloAndPing[] = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" "\0\0\0\4\0\0\0\0\0" "\0\0\10\6\0\0\0\0\0" "meshd...";
constexpr std::size_t kFrameHeadBytes = 9;
constexpr std::size_t kFrameBytesMax = 16 * 1024;  // unless we allow more
constexpr std::string_view kPingAck = "\6\1";      // type and flags

DialOptions dial_of(const RunParts& parts) {
  if (parts.check.h2ping.empty()) return {parts.check, parts.deadline, parts.check.tcp_use_tls ? &parts.tls : nullptr, {}, parts.client_certificate, parts.own_namespace, parts.may_probe};
  return {parts.check, parts.deadline, parts.check.h2ping_use_tls.value_or(true) ? &parts.tls : nullptr, {"h2"}, parts.client_certificate, parts.own_namespace, parts.may_probe};
}

}  // namespace

TcpRun::TcpRun(const RunParts& parts, OnDone on_done)
    : pings_(!parts.check.h2ping.empty()),
      where_(pings_ ? parts.check.h2ping : parts.check.tcp),
      deadline_(parts.deadline),
      check_peer_(parts.peer_check()),
      on_done_(std::move(on_done)),
      timer_(parts.loop, [this] { finish(model::CheckStatus::Critical, "timed out"); }),
      dial_(parts.loop, dial_target(parse_host_port(where_), dial_of(parts)), [this](Result<std::unique_ptr<net::ByteStream>> stream) { connected(std::move(stream)); }) {}

void TcpRun::connected(Result<std::unique_ptr<net::ByteStream>> stream) {
  if (!stream.ok()) return finish(model::CheckStatus::Critical, stream.error().message);
  if (const Status allowed = check_peer_((*stream)->remote()); !allowed.ok()) return finish(model::CheckStatus::Critical, allowed.error().message);
  stream_ = std::move(*stream);
  if (!pings_) return finish(model::CheckStatus::Passing, "connected to " + stream_->remote().to_string());
  timer_.start_at(deadline_);
  stream_->set_observer(this);
  stream_->write(ByteView(kHelloAndPing, sizeof kHelloAndPing - 1));
  stream_->resume_reading();
}

void TcpRun::on_data(ByteView data) {
  frames_.append(data);
  while (frames_.size() >= kFrameHeadBytes) {
    const std::size_t size = read_be32(frames_) >> 8;
    if (size > kFrameBytesMax) return finish(model::CheckStatus::Critical, "the application does not speak HTTP/2");
    if (frames_.size() < kFrameHeadBytes + size) return;
    if (ByteView(frames_).substr(3, 2) == kPingAck) return finish(model::CheckStatus::Passing, "answered");
    frames_.erase(0, kFrameHeadBytes + size);
  }
}

void TcpRun::finish(model::CheckStatus status, std::string_view what) {
  CheckResult result{status, fmt::format("{} {}: {}", pings_ ? "H2PING" : "TCP", where_, what)};
  timer_.stop();
  stream_.reset();
  on_done_(std::move(result));
}

}  // namespace mesh::agent
