// Relay: moves bytes between the two legs of a connection until both directions have ended or one leg breaks. It does not
// care which leg is plain and which is TLS.
//
// What it keeps of TCP: each direction ends by itself (the end of one leg's input is passed on at once behind the bytes before
// it, the other direction runs on, for as long as it likes); a reset is passed on as a reset; neither side has to speak first;
// a reader that does not read stops its writer, after at most kRelayHighMarkBytes and one read have been taken for it.
// If the agent dies both sides are reset: a stream that was cut never looks complete. Unix sockets have no reset.
// It copies no byte: what is read is written to the other leg at once.
//
// A silent connection is left alone, for years if need be, as between two programs without a proxy; only a dead host ends it
// (net/socket/tcp_limits.h). Limits that a service sets are kept by visit(), which somebody calls now and
// then: no byte that is moved costs a look at a clock or a timer.
//
// Thread: the loop of both streams. on_end is called once, never from inside start(); the streams are closed when it returns, and the
// relay may be destroyed with destroy_later() from there.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>

#include "agent/proxy/tcp/going_away.h"
#include "base/bytes.h"
#include "base/os/fd.h"
#include "base/function.h"
#include "base/schema/message.h"
#include "base/telemetry/metrics.h"
#include "base/time.h"
#include "model/reason_code.h"
#include "net/socket/byte_stream.h"
#include "net/loop/timer.h"

namespace mesh::proxy {

class TurnMeter;

inline constexpr std::size_t kRelayHighMarkBytes = 64 * 1024;
inline constexpr std::size_t kRelayLowMarkBytes = 16 * 1024;
inline constexpr std::size_t kRelayQueueBytesMax = 1024 * 1024;  // never reached but by a defect: the leg fails
inline constexpr Duration kEndedLegPause = seconds(1);  // between looks for a reset that came behind an end

struct RelayOptions {
  Duration idle_time{};        // without a byte moved in either direction; 0: no limit
  Duration half_close_time{};  // the same once one direction has ended; 0: no limit
  Counter to_destination{};  // bytes
  Counter to_source{};
  std::shared_ptr<net::StreamShare> share{};  // of the loop
  bool pools_source = false;                  // the source is a TlsStream that will return to the TcpPool
  TurnMeter* turns = nullptr;                 // sees what is read after start(); it outlives the relay
};

// What was read from the legs before the relay got them.
struct RelayStart {
  ByteView for_source{};
  ByteView for_destination{};
  bool source_ended = false;  // the source's end was seen already
  bool source_reset = false;  // it failed after sending; its bytes are delivered, and then the reset
  std::size_t destination_has = 0;  // bytes of the source that it was sent already
  bool websocket = false;           // is what both speak
  ByteView from_source{};           // what the source has sent so far, without a header that the agent added
  MonoTime from_source_at{};        // when that began; unset: now
};

// A relay on its way to another process.
#define MESH_RELAY_STATE_FIELDS(F)                                             \
  F(1, net::HandedState, source, "Source", "")                                 \
  F(2, net::HandedState, destination, "Destination", "")                       \
  F(3, std::uint64_t, sent, "Sent", "bytes to the destination so far")         \
  F(4, std::uint64_t, received, "Received", "bytes to the source so far")      \
  F(5, bool, source_ended, "SourceEnded", "no more comes from the source")     \
  F(6, bool, destination_ended, "DestinationEnded", "nor from the destination") \
  F(7, Duration, idle, "Idle", "as RelayOptions::idle_time")                     \
  F(8, Duration, half_close, "HalfClose", "as RelayOptions::half_close_time")   \
  F(9, std::optional<FramePlace>, frames, "Frames", "of the destination; none: it is no WebSocket")
struct RelayState {
  MESH_MESSAGE(RelayState, MESH_RELAY_STATE_FIELDS)
};

class Relay {
 public:
  // Connected: both directions ended in order. Else ResetBySource, ResetByDestination, HostLost, IdleTimeout, HalfCloseTimeout.
  using OnEnd = UniqueFunction<void(model::ReasonCode)>;

  // source: the leg of the program that called.
  Relay(std::unique_ptr<net::ByteStream> source, std::unique_ptr<net::ByteStream> destination,
        const RelayOptions& options, OnEnd on_end);
  ~Relay();
  Relay(const Relay&) = delete;
  Relay& operator=(const Relay&) = delete;

  void start(const RelayStart& start);
  // Goes on with what another process handed over. The streams are made of `before`'s.
  void go_on(const RelayState& before);
  // Both sockets, the source's first; none: a leg has failed, and on_end is about to be called. Otherwise it never is.
  [[nodiscard]] std::optional<std::pair<UniqueFd, UniqueFd>> hand_over(RelayState& state);
  // Of a WebSocket: its client is asked to close it (going_away.h). Any other connection goes on.
  void go_away();
  // Only from on_end(Connected): takes a leg, which is then not closed.
  [[nodiscard]] std::unique_ptr<net::ByteStream> take_source() { return std::move(source_.stream); }
  [[nodiscard]] std::unique_ptr<net::ByteStream> take_destination() { return std::move(destination_.stream); }
  // The source was sent kReadyForStream together with its end marker.
  [[nodiscard]] bool ready_sent() const { return ready_sent_; }
  // Resets both legs; on_end is not called.
  void reset();
  // Ends the connection (on_end) if it has been silent for too long. Returns the time until the next visit, so that a limit is
  // kept to an eighth of it, never early. REQUIRES a limit.
  [[nodiscard]] bool has_limit() const { return idle_time_ > Duration{} || half_close_time_ > Duration{}; }
  Duration visit(MonoTime now);

  [[nodiscard]] std::uint64_t bytes_to_destination() const { return source_.bytes; }
  [[nodiscard]] std::uint64_t bytes_to_source() const { return destination_.bytes; }
  [[nodiscard]] bool source_sent_last() const { return last_read_ == &source_; }
  [[nodiscard]] int destination_socket() const { return destination_.stream->descriptor(); }
  // When the source closed or reset its side, if the destination had sent nothing by then. Otherwise kNever.
  [[nodiscard]] MonoTime left_unanswered_at() const { return left_unanswered_at_; }
  [[nodiscard]] const net::Endpoint& source_address() const { return source_.stream->remote(); }
  [[nodiscard]] const net::Endpoint& destination_address() const { return destination_.stream->remote(); }
  // Taken from one leg and waiting for the other; both directions.
  [[nodiscard]] std::size_t queued_bytes() const;

 private:
  struct Leg final : net::StreamObserver {
    void on_data(ByteView data) override;
    void on_end() override;
    void on_writable() override;
    void on_write_closed() override;
    void on_failed(const Error& error) override;

    void prepare(Relay& owner, Leg& opposite);
    void read_on();
    void count(std::size_t read);
    [[nodiscard]] bool flushed() const { return write_closed || stream->queued_bytes() == 0; }

    Relay* relay = nullptr;
    Leg* other = nullptr;
    std::unique_ptr<net::ByteStream> stream;
    Counter counter;          // of bytes read here
    std::uint64_t bytes = 0;  // read here
    bool ended = false;       // no more comes from here
    bool write_closed = false;
  };

  // What changes when anything has moved.
  struct Progress {
    std::uint64_t read = 0;
    std::size_t queued = 0;
    int ended = 0;  // directions
    friend bool operator==(const Progress&, const Progress&) = default;
  };
  [[nodiscard]] Progress progress() const;
  [[nodiscard]] std::optional<model::ReasonCode> silent_for(Duration time) const;
  void read_on();
  bool write(Leg& to, ByteView data);
  void shutdown_write(Leg& to);
  void note_leaving(const Leg& leg);
  void check_end();
  void watch_ended_leg();
  void look_at_ended_leg();
  void leg_failed(const Leg& leg);
  void reset_and_end(model::ReasonCode reason);
  void end(model::ReasonCode reason);

  Leg source_;
  Leg destination_;
  const Leg* last_read_ = nullptr;
  Duration idle_time_;
  Duration half_close_time_;
  Progress seen_{.ended = -1};  // at the last visit; before it nothing
  MonoTime silent_since_{};  // the first visit that saw it so
  MonoTime left_unanswered_at_ = kNever;
  std::unique_ptr<net::Timer> ended_leg_timer_;  // while one direction has ended
  std::unique_ptr<GoingAway> going_away_;        // of a WebSocket
  OnEnd on_end_;
  TurnMeter* turns_ = nullptr;
  bool pools_source_ = false;
  bool ready_sent_ = false;
  bool source_reset_ = false;
};

}  // namespace mesh::proxy
