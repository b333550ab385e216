#include "agent/dns/tcp_session.h"

#include "net/loop/loop.h"

namespace mesh::dns {
namespace {

constexpr std::size_t kLengthSize = 2;

}  // namespace

TcpSession::TcpSession(net::Loop& loop, Server& server, std::unique_ptr<net::Stream> stream,
                       Origin origin, FairQuota::Slot slot)
    : server_(server),
      stream_(std::move(stream)),
      origin_(std::move(origin)),
      slot_(std::move(slot)),
      idle_(loop, [this] { on_idle(); }) {
  stream_->set_observer(this);
  stream_->resume_reading();
  idle_.start_after(kTcpIdleMax);
}

void TcpSession::on_data(ByteView data) {
  input_.append(data);
  if (take_queries()) read_if_wanted();
}

// Every complete query in input_, as long as answers can go out.
bool TcpSession::take_queries() {
  std::size_t used = 0;
  while (!blocked_ && forwards_ < kTcpForwardsMax && input_.size() - used >= kLengthSize) {
    const ByteView rest = ByteView(input_).substr(used);
    const std::size_t size = read_be16(rest);
    if (size > kTcpQueryBytesMax || size < kHeaderSize) {
      server_.remove(this);
      return false;
    }
    if (rest.size() < kLengthSize + size) break;
    used += kLengthSize + size;
    idle_.start_after(kTcpIdleMax);
    answer(rest.substr(kLengthSize, size));
  }
  input_.erase(0, used);
  return true;
}

void TcpSession::answer(ByteView packet) {
  const Step step = server_.answer_packet(packet, origin_);
  switch (step) {
    case Step::Reply: return send(server_.reply_);
    case Step::Silence: return;
    case Step::Wait:
    case Step::Forward: break;
  }
  ++forwards_;
  server_.answer_later(step, packet, origin_, callbacks_.bind([this](const Bytes& reply) { forwarded(reply); }));
}

void TcpSession::send(ByteView reply) {
  char length[kLengthSize];
  store_be16(length, reply.size());
  const ByteView pieces[] = {{length, sizeof length}, reply};
  if (!stream_->write(pieces)) blocked_ = true;
}

void TcpSession::forwarded(ByteView reply) {
  --forwards_;
  idle_.start_after(kTcpIdleMax);
  send(reply);
  if (!take_queries()) return;
  read_if_wanted();
  end_if_done();
}

void TcpSession::on_writable() {
  blocked_ = false;
  if (!take_queries()) return;
  read_if_wanted();
  end_if_done();
}

void TcpSession::read_if_wanted() {
  if (ended_) return;
  if (blocked_ || forwards_ >= kTcpForwardsMax) {
    stream_->pause_reading();
  } else {
    stream_->resume_reading();
  }
}

// The peer may still be waiting for answers (RFC 7766 section 6.2.4).
void TcpSession::on_end() {
  ended_ = true;
  end_if_done();
}

void TcpSession::end_if_done() {
  if (!ended_ || forwards_ > 0) return;
  if (stream_->queued_bytes() == 0) {
    server_.remove(this);
  } else {
    stream_->shutdown_write();  // the idle time, or a stalled write, removes it
  }
}

void TcpSession::on_failed(const Error&) { server_.remove(this); }

void TcpSession::on_idle() {
  if (forwards_ > 0) {
    idle_.start_after(kTcpIdleMax);
  } else {
    server_.remove(this);
  }
}

}  // namespace mesh::dns
