// TCP in memory, as Linux presents it: bounded buffers, delays, half-closes, resets and listen queues.
// Agents reach it through kernel.h; clients and applications use it directly.
#pragma once

#include <sys/types.h>

#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <string>
#include <vector>

#include "base/bytes.h"
#include "base/rng.h"
#include "tests/sim/proxy/clock.h"

namespace mesh::proxy_sim {

class Network;

struct SocketAddress {
  std::uint32_t ip = 0;
  std::uint16_t port = 0;  // unique in the network
};
inline constexpr std::uint32_t kLoopback = 0x7f000001;

// The way between two sockets.
struct Path {
  Duration delay = microseconds(20);  // in one direction
  std::vector<Interval> gaps{};       // sorted; no packet passes during one

  // When a packet that is sent now arrives, after any retransmissions.
  [[nodiscard]] Time arrival(Time now) const;
};

// Errors are negative errno values. A socket lives as long as its network.
class Socket {
 public:
  Socket(Network& network, std::size_t id) : network_(network), id_(id) {}

  void listen();
  // While the queue is full, the listener ignores new connections.
  void set_queue_full(bool full) { queue_full_ = full; }
  // Null if no connection is waiting.
  [[nodiscard]] Socket* accept();
  void connect(SocketAddress to);

  ssize_t write(ByteView data);
  [[nodiscard]] ByteView readable() const;
  void consume(std::size_t bytes);
  // With nothing readable: 0 after the peer's end, an error, or -EAGAIN.
  [[nodiscard]] int read_status();
  int shutdown_write();
  // Sends a reset if input is unread or resets_on_close is set.
  void close();
  void abort();
  // The connection ends without a packet from the peer.
  void fail(int error);

  [[nodiscard]] std::uint32_t poll() const;  // EPOLLIN and the like
  [[nodiscard]] int take_error() { return std::exchange(error_, 0); }
  [[nodiscard]] std::size_t unacknowledged() const { return written_ - arrived_; }
  [[nodiscard]] bool is_connected() const { return state_ == State::Connected; }
  [[nodiscard]] bool is_reset() const { return state_ == State::Reset; }
  [[nodiscard]] bool is_closed() const { return closed_; }
  [[nodiscard]] const Path* path() const { return path_; }
  // Calls on_event later in this instant.
  void wake();

  SocketAddress local;
  SocketAddress remote;
  bool resets_on_close = false;
  std::function<void()> on_event;  // empty for an agent's socket, which is polled

 private:
  enum class State : std::uint8_t { New, Listening, Connecting, Connected, Reset };

  void send_syn(Duration retransmit_after);
  void on_syn(Socket& client);
  void transmit();
  void send_packet(Clock::Action on_arrival);
  void on_data(std::size_t arrived, bool fin);
  void send_reset();

  Network& network_;
  const std::size_t id_;
  State state_ = State::New;
  const Path* path_ = nullptr;
  Socket* peer_ = nullptr;
  std::deque<Socket*> queue_;  // of a listener
  // The output stays here until the peer reads it. These are offsets in the stream.
  Bytes output_;  // from base_ on
  std::size_t base_ = 0;
  std::size_t read_ = 0;
  std::size_t arrived_ = 0;
  std::size_t sent_ = 0;
  std::size_t written_ = 0;
  Time last_arrival_{};
  int error_ = 0;
  bool queue_full_ = false;
  bool shut_ = false;
  bool fin_sent_ = false;
  bool fin_received_ = false;
  bool closed_ = false;
  bool waking_ = false;
};

class Network {
 public:
  Network(Clock& on_clock, Rng random, std::size_t socket_buffer_bytes)
      : clock(on_clock), rng(random), buffer_bytes(socket_buffer_bytes) {}

  [[nodiscard]] Socket& open() { return sockets_.emplace_back(*this, sockets_.size()); }
  // Connections to addresses without a path use the loopback interface.
  void add_path(std::uint32_t ip, Path path) { paths_[ip] = std::move(path); }
  [[nodiscard]] const Path& path_to(std::uint32_t ip) const;
  // Ends the connections to this address at both ends, as a firewall or TCP's keepalive does.
  void break_connections(std::uint32_t ip, int error);
  [[nodiscard]] std::uint16_t free_port() { return next_port_++; }

  // A hash of all traffic and its timing.
  [[nodiscard]] std::uint64_t fingerprint() const { return fingerprint_; }
  void record(std::size_t socket, ByteView event);

  Clock& clock;
  Rng rng;
  const std::size_t buffer_bytes;              // of a socket, in each direction
  std::map<std::uint16_t, Socket*> listeners;  // by port
  bool agents_have_events = false;             // poll() may have changed for one of their sockets

 private:
  std::deque<Socket> sockets_;
  Path loopback_;
  std::map<std::uint32_t, Path> paths_;
  std::uint16_t next_port_ = 32768;
  std::uint64_t fingerprint_ = 0;
};

}  // namespace mesh::proxy_sim
