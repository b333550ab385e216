#include "cli/forward/forward_relay.h"

#include <poll.h>

#include <array>

#include "cli/output.h"
#include "model/identity/forward_protocol.h"
#include "model/reason_code.h"
#include "net/loop/loop.h"
#include "net/socket/tcp_limits.h"

namespace mesh::cli {
namespace {

constexpr Duration kForwardStallMax = hours(24 * 365);  // a reader, such as a pager, may pause indefinitely
constexpr Duration kEndedSideInterval = seconds(1);
constexpr Duration kForwardRetryPause = milliseconds(200);
constexpr Duration kForwardRetryPeriod = seconds(3);

}  // namespace

bool has_unread_data(const net::Stream& client) {
  std::array<char, 1> first{};
  return !client.peek(first).empty();
}

bool has_hung_up(const net::ByteStream& client) {
  pollfd socket{.fd = client.descriptor(), .events = POLLRDHUP, .revents = 0};
  return poll(&socket, 1, 0) == 1 && (socket.revents & POLLRDHUP) != 0;
}

ForwardRelay::ForwardRelay(std::unique_ptr<net::Stream> client, UniqueFunction<void()> dial_again,
                           OnEnd on_end)
    : retry_until_(client->loop().now() + kForwardRetryPeriod),
      timer_(client->loop(), [this] { on_timer(); }),
      dial_again_(std::move(dial_again)),
      on_end_(std::move(on_end)) {
  client_.adopt(std::move(client));
}

// The service may still be reading the end of an upload, which a reset would discard.
ForwardRelay::~ForwardRelay() {
  if (!is_over() && client_.ended && !has_unsent())
    net::set_on_close(host_.stream->descriptor(), net::OnClose::End);
}

void ForwardRelay::start(net::HttpConnection host, Duration timeout) {
  host_.adopt(std::move(host.stream));
  timer_.start_after(timeout);
  host_.stream->resume_reading();
  read_status(host.early);
}

// Nothing of the client's has been read yet.
void ForwardRelay::retry(const std::string& reason) {
  if (is_over() || client_.stream->loop().now() >= retry_until_) return reject(reason);
  host_.stream.reset();
  status_.clear();
  timer_.start_after(kForwardRetryPause);
}

void ForwardRelay::read_status(ByteView data) {
  const std::size_t end = data.find('\n');
  status_ += data.substr(0, end == ByteView::npos ? end : end + 1);
  if (status_.size() > model::kForwardLineBytesMax)
    return reject("the forwarding host sent an invalid status");
  if (end == ByteView::npos) return;
  if (status_ != model::kForwardConnected) {
    const std::string reason = printable(status_.substr(0, status_.size() - 1));
    return reason.starts_with(enum_text(model::ReasonCode::Draining)) ? retry(reason) : reject(reason);
  }
  connected_ = true;
  timer_.stop();
  client_.stream->resume_reading();
  if (end + 1 < data.size()) host_.on_data(data.substr(end + 1));
}

bool ForwardRelay::has_unsent() const {
  if (is_over()) return lost_data_;
  if (!client_.ended && has_unread_data(static_cast<const net::Stream&>(*client_.stream))) return true;
  return connected_ && (host_.stream->queued_bytes() != 0 || !net::is_delivered(host_.stream->descriptor()));
}

void ForwardRelay::check_end() {
  if (is_over() || !client_.ended || !host_.ended || !client_.is_flushed() || !host_.is_flushed()) return;
  timer_.stop();
  for (const Side* side : {&client_, &host_})
    net::set_on_close(side->stream->descriptor(), net::OnClose::End);
  std::exchange(on_end_, nullptr)(End::Closed, "");
}

// A side that has ended is not read, so its reset would go unnoticed. What it sent before is delivered first.
void ForwardRelay::on_timer() {
  if (host_.stream == nullptr) return dial_again_();
  if (!connected_) return reject("the forwarding host did not report a result in time");
  for (Side* side : {&client_, &host_})
    if (side->ended && net::is_broken(side->stream->descriptor()) && side->other.is_flushed() &&
        net::is_delivered(side->other.stream->descriptor()))
      return side->on_failed(error(Code::Unavailable, "connection reset"));
  timer_.start_after(kEndedSideInterval);
}

void ForwardRelay::abort(End end, const std::string& reason) {
  if (is_over()) return;
  // A client that resets its connection does not expect its last, unacknowledged message to arrive.
  lost_data_ =
      end == End::Closed ? has_unread_data(static_cast<const net::Stream&>(*client_.stream)) : has_unsent();
  failed_unnoticed_ = has_hung_up(*client_.stream);
  timer_.stop();
  for (const Side* side : {&client_, &host_})
    if (side->stream != nullptr) side->stream->reset();
  std::exchange(on_end_, nullptr)(end, reason);
}

// Even if this process is killed, a truncated stream must not look complete.
void ForwardRelay::Side::adopt(std::unique_ptr<net::ByteStream> connected) {
  stream = std::move(connected);
  stream->set_observer(this);
  stream->set_options({.write_stall_max = kForwardStallMax});
  net::set_on_close(stream->descriptor(), net::OnClose::Reset);
}

void ForwardRelay::Side::on_data(ByteView data) {
  if (!relay.connected_) return relay.read_status(data);
  if (!other.stream->write(data)) stream->pause_reading();
}

void ForwardRelay::Side::on_end() {
  if (!relay.connected_) return relay.retry("the forwarding host closed the connection");
  ended = true;
  other.stream->shutdown_write();
  relay.timer_.start_after(kEndedSideInterval);
  relay.check_end();
}

void ForwardRelay::Side::on_writable() {
  if (!other.ended) other.stream->resume_reading();
}

void ForwardRelay::Side::on_write_closed() {
  write_closed = true;
  relay.check_end();
}

void ForwardRelay::Side::on_failed(const Error& error) {
  if (this == &relay.client_) return relay.abort(End::Closed, "");
  relay.connected_ ? relay.abort(End::Cut, error.message) : relay.retry(error.message);
}

}  // namespace mesh::cli
