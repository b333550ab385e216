// The body of one request on its way from the client to an instance: holding, collection, replay and flow
// control. Worker loop only.
//
// While the request waits for anything, the body is held. Held bytes are not consumed, so the stream's
// flow-control window bounds them. Collected bytes are consumed, and count against the worker's quota
// instead. They are released at the pace of the application, so that a mirror can keep up.
//
// The start of a body is kept for a retry. A larger body is retained only until an application has it, and
// counts against a quota of its own.
//
// A request that never waits allocates only its replay buffer.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "base/byte_quota.h"
#include "base/function.h"
#include "net/http/stream.h"
#include "net/loop/timer.h"

namespace mesh::proxy {

// A body that was collected completely can be replayed whatever its size.
inline constexpr std::size_t kReplayBytesMax = std::size_t{64} * 1024;
// As much as gRPC's C core retains. It does not reliably repeat a call that the agent refuses.
inline constexpr std::size_t kGrpcReplayBytesMax = std::size_t{256} * 1024;
// Until it reaches an application, flow control stops a body after about 1 MiB. Only an agent that collects
// the body for a filter, or does not report its delivery, takes more.
inline constexpr std::size_t kRetainedBytesMax = std::size_t{2} * 1024 * 1024;

class RequestBody {
 public:
  // The observer of the client's stream. It may call discard() from any callback.
  class Reader : public net::HttpStreamObserver {
   public:
    virtual void on_released(ByteView data) = 0;
    virtual void on_released_end(net::HttpHeaders trailers) = 0;
  };
  struct Collection {
    ByteQuota& quota;
    std::string holder;  // in the quota
    std::size_t bytes_max;
    net::HttpHeaders& headers;  // of the request; Expect is answered and removed
    // Gets the errors of StreamFilter::on_whole_body(). The body stays held.
    UniqueFunction<void(const Result<ByteView>&)> on_done;
  };

  // `client` is the owner's pointer, which may be null only for discard().
  explicit RequestBody(const std::unique_ptr<net::HttpStream>& client) : client_(client) {}

  void hold(net::Loop& loop, Reader& reader);
  // While this is true, the client's data must go to store() and store_end().
  [[nodiscard]] bool is_held() const { return holding_; }
  [[nodiscard]] bool is_draining() const { return holding_ && !held_->paused; }
  void store(ByteView data);
  void store_end(net::HttpHeaders trailers);
  // The client's stream has been wrapped in a decoder, through which decode_held() passes the held bytes.
  void set_decoder(net::HttpStreamObserver& decoder) {
    if (holding_) held_->decoder = &decoder;
  }
  // These three REQUIRE is_held(), and may call back before they return.
  void decode_held();
  void collect(Collection collection);  // includes what an earlier attempt has sent
  void release();
  // The request has ended. No callback follows.
  void discard() {
    end_retention();
    if (holding_) discard_held();
  }

  // If this is true, call retain() or forbid_replay() before forwarding so many bytes.
  [[nodiscard]] bool outgrows(std::size_t bytes, std::size_t replay_max) const {
    const std::size_t total = replay_.size() + bytes;
    return total > replay_max && replayable_ && (!held_ || total > held_->complete_bytes);
  }
  // Makes room for them until end_retention(), or forbids a replay if there is none.
  void retain(std::size_t bytes, ByteQuota& quota, const std::string& holder);
  void end_retention() {
    if (retained_) forbid_replay();
  }
  void forward(ByteView data, net::HttpStream& server);
  [[nodiscard]] std::uint64_t forwarded_bytes() const { return forwarded_bytes_; }
  void on_server_writable() { consume(std::exchange(owed_, 0)); }
  // Sends what earlier attempts have sent. REQUIRES is_replayable().
  void replay(net::HttpStream& server) {
    if (!replay_.empty() && server.send(replay_)) on_server_writable();
  }
  [[nodiscard]] ByteView replayed() const { return replay_; }
  [[nodiscard]] bool is_replayable() const { return replayable_; }
  // A retained body is replayed only if no application has had it.
  [[nodiscard]] bool is_within_retry_limit() const { return replayable_ && !retained_; }
  void forbid_replay() {
    replayable_ = false;
    retained_.reset();
    if (!replay_.empty()) RecycledBytes().swap(replay_);
  }
  void on_response() {
    forbid_replay();
    if (held_) stop_pacing();
  }

  // Whether its end has been forwarded or discarded.
  [[nodiscard]] bool has_ended() const { return ended_; }
  void set_ended(bool ended) { ended_ = ended; }
  [[nodiscard]] net::HttpHeaders& trailers() { return trailers_; }  // for a replay
  // Without a retained body, which has its own quota and must not cost its client the connection.
  [[nodiscard]] std::size_t unsent_bytes() const {
    return (retained_ ? 0 : replay_.size()) + owed_ + (held_ ? held_->pending.size() : 0);
  }

 private:
  // The body consists of replay_, `collected` from `offset` on, and `pending`.
  struct Held {
    Held(RequestBody& body, net::Loop& on, Reader& to)
        : loop(on), reader(to), timer(on, [&body] { body.on_timer(); }) {}

    net::Loop& loop;
    Reader& reader;
    net::Timer timer;  // a collection's deadline, or the next piece
    net::HttpStreamObserver* decoder = nullptr;
    std::unique_ptr<Collection> collection;
    MonoTime began{};  // of the collection
    std::vector<FairQuota::Slot> charges;
    Bytes collected;
    Bytes pending;
    net::HttpHeaders trailers;
    std::size_t offset = 0;
    std::size_t unconsumed = 0;      // of the collected bytes that were released
    std::size_t complete_bytes = 0;  // 0 unless the entire body was collected
    bool has_end = false;
    bool paused = true;
    bool paced = true;
  };

  void collect_pending();
  void conclude(const Result<ByteView>& body);
  void on_timer();
  void consume(std::size_t bytes);
  void stop_pacing();
  void drop_collected();
  void discard_held();

  const std::unique_ptr<net::HttpStream>& client_;
  std::unique_ptr<Held> held_;  // from the first wait on
  RecycledBytes replay_;
  std::unique_ptr<std::vector<FairQuota::Slot>> retained_;  // its charges, once it is over the limit
  net::HttpHeaders trailers_;
  std::uint64_t forwarded_bytes_ = 0;
  std::size_t owed_ = 0;  // forwarded, but not consumed until the server has room
  bool holding_ = false;
  bool replayable_ = true;
  bool ended_ = false;
};

}  // namespace mesh::proxy
