// One forwarded connection: reads the forwarding host's status line, and then relays bytes. Each direction
// ends separately, a failure resets the other side, and a slow reader pauses its writer. Main thread.
#pragma once

#include <memory>
#include <optional>
#include <string>

#include "base/function.h"
#include "net/http/stream.h"
#include "net/loop/timer.h"
#include "net/socket/tcp.h"

namespace mesh::cli {

[[nodiscard]] bool has_unread_data(const net::Stream& client);
// The client has closed its end, so it may never notice a failure.
[[nodiscard]] bool has_hung_up(const net::ByteStream& client);

class ForwardRelay {
 public:
  enum class End : std::uint8_t {
    Closed,    // in order, or by the client
    Rejected,  // the service was not reached
    Cut,       // it was reached, and the connection to the forwarding host failed later
  };
  // Called once, possibly from start(). It must not destroy the relay.
  using OnEnd = UniqueFunction<void(End, const std::string& reason)>;

  // `dial_again` leads to another call of start(), reject() or retry().
  ForwardRelay(std::unique_ptr<net::Stream> client, UniqueFunction<void()> dial_again, OnEnd on_end);
  ~ForwardRelay();  // resets whatever has not ended in order
  ForwardRelay(const ForwardRelay&) = delete;
  ForwardRelay& operator=(const ForwardRelay&) = delete;

  // `timeout` limits the wait for the status line.
  void start(net::HttpConnection host, Duration timeout);
  void reject(const std::string& reason) { abort(End::Rejected, reason); }
  // The same, but only after some more attempts, because the forwarding host may be restarting.
  void retry(const std::string& reason);

  [[nodiscard]] bool is_over() const { return !on_end_; }
  // Whether the forwarding host has yet to acknowledge something that the client has sent. After a failure,
  // whether that was so at the time.
  [[nodiscard]] bool has_unsent() const;
  [[nodiscard]] bool failed_unnoticed() const { return failed_unnoticed_; }  // see has_hung_up()

 private:
  struct Side final : net::StreamObserver {
    Side(ForwardRelay& owner, Side& opposite) : relay(owner), other(opposite) {}
    void adopt(std::unique_ptr<net::ByteStream> connected);
    void on_data(ByteView data) override;
    void on_end() override;
    void on_writable() override;
    void on_write_closed() override;
    void on_failed(const Error& error) override;
    [[nodiscard]] bool is_flushed() const { return write_closed || stream->queued_bytes() == 0; }

    ForwardRelay& relay;
    Side& other;
    std::unique_ptr<net::ByteStream> stream;
    bool ended = false;  // it will send no more
    bool write_closed = false;
  };

  void read_status(ByteView data);
  void check_end();
  void on_timer();
  void abort(End end, const std::string& reason);

  Side client_{*this, host_};
  Side host_{*this, client_};
  std::string status_;
  bool connected_ = false;
  bool lost_data_ = false;
  bool failed_unnoticed_ = false;
  MonoTime retry_until_;
  net::Timer timer_;  // for a retry or the status line, and then for a side that has ended
  UniqueFunction<void()> dial_again_;
  OnEnd on_end_;
};

}  // namespace mesh::cli
