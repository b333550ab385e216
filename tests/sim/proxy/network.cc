#include "tests/sim/proxy/network.h"

#include <sys/epoll.h>

#include <algorithm>
#include <cerrno>

#include "base/hash.h"

namespace mesh::proxy_sim {

Time Path::arrival(Time now) const {
  Time time = now + delay;
  for (const Interval& gap : gaps)
    if (gap.overlaps({time - delay, time})) time = gap.until + delay;
  return time;
}

const Path& Network::path_to(std::uint32_t ip) const {
  const auto found = paths_.find(ip);
  return found == paths_.end() ? loopback_ : found->second;
}

void Network::break_connections(std::uint32_t ip, int error) {
  for (Socket& socket : sockets_)
    if (socket.path() == &path_to(ip) && socket.is_connected()) socket.fail(error);
}

void Network::record(std::size_t socket, ByteView event) {
  fingerprint_ = xxh3_64(event, fingerprint_ + socket + 1000 * clock.now().count());
}

// ---- opening ----

void Socket::listen() {
  state_ = State::Listening;
  network_.listeners[local.port] = this;
}

Socket* Socket::accept() {
  if (queue_.empty()) return nullptr;
  Socket* const accepted = queue_.front();
  queue_.pop_front();
  return accepted;
}

void Socket::connect(SocketAddress to) {
  state_ = State::Connecting;
  remote = to;
  local = {to.ip == kLoopback ? kLoopback : to.ip + 256, network_.free_port()};
  path_ = &network_.path_to(to.ip);
  PROXY_TRACE(network_.clock, "    socket {} connects to port {}", id_, to.port);
  send_syn(seconds(1));
}

void Socket::send_syn(Duration retransmit_after) {
  Clock& clock = network_.clock;
  const bool lost = path_->arrival(clock.now()) != clock.now() + path_->delay;
  clock.after(path_->delay, [this, &clock, lost, retransmit_after] {
    if (closed_) return;
    const auto found = network_.listeners.find(remote.port);
    const bool listens = found != network_.listeners.end();
    if (lost || (listens && found->second->queue_full_))
      return clock.after(retransmit_after, [this, retransmit_after] { send_syn(2 * retransmit_after); });
    if (listens) return found->second->on_syn(*this);
    clock.at(path_->arrival(clock.now()), [this] { fail(ECONNREFUSED); });
  });
}

void Socket::on_syn(Socket& client) {
  Socket& server = network_.open();
  server.state_ = State::Connected;
  server.path_ = client.path_;
  server.local = client.remote;
  server.remote = client.local;
  server.peer_ = &client;
  client.peer_ = &server;
  server.send_packet([this, &client, &server] {
    if (client.closed_) return;
    client.state_ = State::Connected;
    PROXY_TRACE(network_.clock, "    socket {} is connected to socket {}", client.id_, server.id_);
    client.wake();
    client.send_packet([this, &server] {
      if (state_ != State::Listening) return server.abort();
      queue_.push_back(&server);
      wake();
    });
  });
}

// ---- data ----

ssize_t Socket::write(ByteView data) {
  if (error_ != 0) return -take_error();
  if (state_ == State::Reset || shut_) return -EPIPE;
  if (state_ != State::Connected) return -EAGAIN;
  data = data.substr(0, network_.buffer_bytes - (written_ - sent_));
  if (data.empty()) return -EAGAIN;
  network_.record(id_, data);
  PROXY_TRACE(network_.clock, "    socket {} writes {} bytes", id_, data.size());
  output_.append(data);
  written_ += data.size();
  transmit();
  return static_cast<ssize_t>(data.size());
}

// Sends what the peer's buffer can take. Now and then that arrives in two parts.
void Socket::transmit() {
  if (state_ != State::Connected) return;
  const std::size_t end = std::min(written_, read_ + network_.buffer_bytes);
  const bool fin = shut_ && end == written_ && !fin_sent_;
  if (end == sent_ && !fin) return;
  if (end - sent_ > 1 && network_.rng.chance(1, 16)) {
    const std::size_t part = network_.rng.between(sent_ + 1, end - 1);
    send_packet([this, part] { peer_->on_data(part, false); });
    last_arrival_ += microseconds(50);
  }
  sent_ = end;
  fin_sent_ = fin;
  send_packet([this, end, fin] { peer_->on_data(end, fin); });
  wake();
}

void Socket::send_packet(Clock::Action on_arrival) {
  last_arrival_ = std::max(last_arrival_, path_->arrival(network_.clock.now()));
  network_.clock.at(last_arrival_, std::move(on_arrival));
}

void Socket::on_data(std::size_t arrived, bool fin) {
  if (state_ == State::Reset && peer_->state_ == State::Reset) return;
  if (state_ == State::Reset || (closed_ && arrived != peer_->arrived_)) return send_reset();
  peer_->arrived_ = arrived;
  fin_received_ = fin;
  wake();
}

ByteView Socket::readable() const {
  if (peer_ == nullptr) return {};
  return ByteView(peer_->output_).substr(peer_->read_ - peer_->base_, peer_->arrived_ - peer_->read_);
}

void Socket::consume(std::size_t bytes) {
  Socket& sender = *peer_;
  sender.read_ += bytes;
  if (sender.read_ - sender.base_ >= sender.output_.size() / 2)
    sender.output_.erase(0, sender.read_ - std::exchange(sender.base_, sender.read_));
  if (state_ == State::Connected) sender.transmit();
}

int Socket::read_status() {
  if (fin_received_) return 0;
  if (error_ != 0) return -take_error();
  return state_ == State::Reset ? 0 : -EAGAIN;
}

// ---- closing ----

int Socket::shutdown_write() {
  if (state_ != State::Connected) return -ENOTCONN;
  if (std::exchange(shut_, true)) return 0;
  network_.record(id_, "FIN");
  PROXY_TRACE(network_.clock, "    socket {} ends its output", id_);
  transmit();
  wake();
  return 0;
}

void Socket::close() {
  if (std::exchange(closed_, true)) return;
  if (state_ == State::Listening) {
    state_ = State::New;
    network_.listeners.erase(local.port);
    while (Socket* const waiting = accept()) waiting->abort();
  }
  if (state_ != State::Connected) return;
  if (resets_on_close || !readable().empty()) return send_reset();
  shutdown_write();
}

void Socket::abort() {
  resets_on_close = true;
  close();
}

// Output that has not been sent is lost.
void Socket::send_reset() {
  state_ = State::Reset;
  network_.record(id_, "RST");
  PROXY_TRACE(network_.clock, "    socket {} resets its connection", id_);
  send_packet([this] { peer_->fail(peer_->fin_received_ ? EPIPE : ECONNRESET); });
}

void Socket::fail(int error) {
  if (std::exchange(state_, State::Reset) == State::Reset) return;
  error_ = error;
  wake();
}

// ---- events ----

std::uint32_t Socket::poll() const {
  if (state_ == State::Listening) return queue_.empty() ? 0U : EPOLLIN;
  if (state_ == State::Reset)
    return EPOLLIN | EPOLLOUT | EPOLLRDHUP | EPOLLHUP | (error_ != 0 ? EPOLLERR : 0U);
  if (state_ != State::Connected) return 0;
  std::uint32_t events = 0;
  if (peer_->arrived_ != peer_->read_) events |= EPOLLIN;
  if (fin_received_) events |= EPOLLIN | EPOLLRDHUP | (shut_ ? EPOLLHUP : 0U);
  if (shut_ || written_ - sent_ <= network_.buffer_bytes / 2) events |= EPOLLOUT;
  return events;
}

void Socket::wake() {
  if (!on_event) network_.agents_have_events = true;
  if (!on_event || std::exchange(waking_, true)) return;
  network_.clock.after({}, [this] {
    waking_ = false;
    if (!closed_) on_event();
  });
}

}  // namespace mesh::proxy_sim
