// The source's end of a UDP tunnel, which carries all flows of one caller to one port of one instance. It is
// a connection like any other, so limits, policy, trust and draining apply to it. Datagrams wait here until
// the destination has accepted the tunnel, so they can still go to another instance. Worker loop only.
#pragma once

#include "agent/proxy/listeners/connection.h"
#include "agent/proxy/transport/remote_dial.h"
#include "agent/proxy/udp/delivery.h"

namespace mesh::proxy {

class UdpRouter;

// Waiting datagrams are counted in chunks. Each tunnel has some that count against no other limit.
inline constexpr std::size_t kUdpChunkBytes = std::size_t{64} << 10;
inline constexpr std::size_t kUdpFreeChunks = 2;
inline constexpr std::size_t kUdpTunnelChunksMax = 128;
inline constexpr std::size_t kUdpCallerChunksMax = 256;
inline constexpr std::size_t kUdpChunksMax = 1024;
inline constexpr Duration kUdpBatchTime = milliseconds(1);
// Intervals of kUdpRetryInterval, after attempt_time, for which datagrams wait for a silent host. They are
// counted, not timed, so that a pause of this process is not taken for silence.
inline constexpr std::size_t kUdpSilentRoundsMax = 3;

struct UdpFlowId {
  std::uint32_t number;  // in this process
  std::uint64_t name;    // in any process of this host; not 0
};

struct UdpTarget {
  CallerName source{};
  std::string user{};     // see Connection::admit()
  net::Address sender{};  // of the first flow
  ServiceName called{};
  ServiceName service{};  // differs after a redirect or failover
  std::string port{};
  Candidate candidate{};  // without an endpoint, the tunnel only waits for `service` to be loaded
  Candidates* among = nullptr;
  bool is_last = false;           // there is no other instance to try
  bool relies_on_checks = false;  // see balancing/unproven.h

  [[nodiscard]] std::string key() const;
  [[nodiscard]] std::string caller() const { return source.budget_name() + user; }
};

class UdpTunnel final : public Connection, DialObserver, net::StreamObserver, UdpDelivery::Observer {
 public:
  struct Numbers {
    std::uint64_t serial;
    std::uint64_t lineage;  // the serial of the first in an unbroken series of tunnels with the same key
  };
  // The router outlives release().
  UdpTunnel(ConnectionTable& table, UdpRouter& router, UdpTarget target, Numbers numbers,
            MonoTime not_before);
  ~UdpTunnel() override;

  void start() override;
  // Queues or drops the datagram. flush() must follow.
  void send(UdpFlowId flow, ByteView payload);
  // Lets the flow receive through this tunnel before it sends. False: the queue is full. Likewise.
  bool name(UdpFlowId flow);
  void flush();

  [[nodiscard]] const std::string& key() const { return key_; }
  [[nodiscard]] std::uint64_t serial() const { return numbers_.serial; }
  [[nodiscard]] std::uint64_t lineage() const { return numbers_.lineage; }
  [[nodiscard]] bool is_open() const { return open_; }

 private:
  void wind_down() override;
  void describe(model::LiveConnection& out) const override;
  void on_finish(const EndReport& report) override;
  void release() override;

  void close_by(MonoTime latest);
  void write_queue();
  void on_timer();
  void dial();
  void dial_local();
  void dial_remote();
  void await(const std::string& service, ServiceWait::For what);
  void opened();
  void fail(EndReport report, bool try_others);
  void blame(const EndReport& report);
  void reroute(const EndReport& report);
  [[nodiscard]] bool reserve(std::size_t bytes);
  void consume(std::size_t bytes);
  void take(const UdpFrame& frame);
  void on_silence();

  [[nodiscard]] ByteView early_bytes() const override { return {}; }
  void on_dial_done(std::unique_ptr<net::ByteStream> stream, ByteView rest) override;
  void on_dial_failed(DialFailure failure) override;

  void on_data(ByteView data) override;
  void on_end() override;
  void on_writable() override { on_caught_up(); }
  void on_failed(const Error& error) override;

  void on_frames(ByteView frames) override { on_data(frames); }
  [[nodiscard]] bool is_congested() const override { return false; }
  void on_caught_up() override;
  void on_closed() override { finish({}); }

  UdpRouter& router_;
  UdpTarget target_;
  const std::string key_;
  const Numbers numbers_;
  std::shared_ptr<UdpMeter> meter_;
  Status admitted_;
  std::unique_ptr<ServiceWait> wait_;
  std::unique_ptr<RemoteDial> dial_;
  std::unique_ptr<net::ByteStream> stream_;  // to another agent
  std::unique_ptr<UdpDelivery> delivery_;    // or to a local instance
  Bytes queue_;
  std::size_t written_ = 0;  // of queue_
  std::size_t chunks_ = 0;
  Bytes input_;
  std::uint64_t unconfirmed_ = 0;  // datagrams that are queued or in flight
  std::uint64_t sent_bytes_ = 0;
  std::uint64_t received_bytes_ = 0;
  std::size_t silent_rounds_ = 0;
  MonoTime began_;  // the dial
  MonoTime refused_at_{};
  MonoTime written_at_{};
  MonoTime sent_at_{};               // the last datagram
  MonoTime replies_until_ = kNever;  // once it is closing
  std::uint64_t named_ = 0;          // by the last Name frame
  bool has_replies_ = false;
  bool open_ = false;
  bool paused_ = false;
  bool closing_ = false;
  bool closed_ = false;  // nothing more is written
  net::Timer timer_;     // starts the dial, then ends an idle tunnel
  net::Timer silence_timer_;
  net::Timer batch_timer_;
};

}  // namespace mesh::proxy
