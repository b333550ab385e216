#include "net/http/pool.h"

#include <algorithm>
#include <cstring>

#include "net/http/headers.h"
#include "net/http/keep_alive.h"
#include "net/loop/loop.h"
#include "net/loop/sweep.h"

namespace mesh::net {

namespace {

constexpr std::size_t kStreamsMax = 100;  // of a connection by HTTP/2, as RFC 9113 section 6.5.2 wants servers to allow
constexpr std::size_t kBulkConnectionsMax = 4;   // on a fast path, where a transfer delays others only a little
constexpr std::size_t kStreamsPerWorker = 32;    // of the server; fewer would share too few packets and system calls
constexpr Duration kCongestionMemory = minutes(1);
constexpr std::size_t kParallelDialsMax = 4;     // HTTP/2
constexpr std::size_t kStaleDialsMax = 32;
constexpr Duration kWaitPollInterval = milliseconds(100);
constexpr std::size_t kEarlyBytesMax = 64 * 1024;  // taken of a body before there is a connection
constexpr std::size_t kRenewalConnectionsMax = 32;  // long streams keep replaced connections open
constexpr int kRenewalAttemptsPerAge = 10;
constexpr std::uint64_t kLargeUploadBytes = 65'535;  // the smallest connection window
constexpr std::uint64_t kOneFrameUploadBytes = 16'384;
constexpr std::size_t kShortQueueSize = 256;

// Which requests may share a connection with this one, while the pool can open more.
enum class Sharing : std::uint8_t { Any, NoUploads, None };

// Every byte of `text`, ORed into some byte of the result.
std::uint64_t merged_bytes(std::string_view text) {
  std::uint64_t merged = 0;
  if (text.size() < sizeof merged) {
    for (const char byte : text) merged |= static_cast<unsigned char>(byte);
    return merged;
  }
  const std::size_t last = text.size() - sizeof merged;
  std::memcpy(&merged, text.data() + last, sizeof merged);
  for (std::size_t at = 0; at < last; at += sizeof merged) {
    std::uint64_t word = 0;
    std::memcpy(&word, text.data() + at, sizeof word);
    merged |= word;
  }
  return merged;
}

// nghttp2 validates values without reporting this. Names are always ASCII.
bool has_non_ascii(const HttpRequest& head) {
  std::uint64_t merged = merged_bytes(head.target);
  for (const auto& field : head.headers.fields()) merged |= merged_bytes(field.second);
  return (merged & 0x8080'8080'8080'8080U) != 0;
}

// It does no harm even if a copy arrives late.
bool is_safe_request(const HttpRequest& head, bool ends) {
  return ends && head.upgrade.empty() && (head.method == HttpMethod::Get || head.method == HttpMethod::Head || head.method == HttpMethod::Options);
}

// A request that waits for a connection, and what it becomes.
struct Waiting {
  HttpRequest head{};
  bool ends = false;
  HttpStreamObserver* observer = nullptr;  // null: given up, or told that it failed
  MonoTime since{};
  MonoTime until{};
  MonoTime times_out_at = kNever;  // set once a dial has timed out
  bool knows_silence = false;
  Sharing sharing = Sharing::Any;
  std::shared_ptr<Sharing> mark{};  // of its connection
  Bytes early{};
  bool ended = false;
  bool full = false;  // the user waits for on_writable
  HttpHeaders trailers{};
  std::unique_ptr<HttpStream> real{};
};

class WaitingStream final : public HttpStream {
 public:
  explicit WaitingStream(std::shared_ptr<Waiting> request) : request_(std::move(request)) {}
  ~WaitingStream() override {
    request_->observer = nullptr;
    request_->real.reset();
    request_->mark.reset();
  }
  void set_observer(HttpStreamObserver* observer) override {
    request_->observer = observer;
    if (request_->real) request_->real->set_observer(observer);
  }
  void answer(HttpResponse, bool) override { CHECK(false, "an answer where we ask"); }
  bool send(ByteView data) override {
    if (request_->real) return request_->real->send(data);
    request_->early.append(data);
    request_->full = request_->early.size() > kEarlyBytesMax;
    return !request_->full;
  }
  void end(HttpHeaders trailers) override {
    if (request_->real) return request_->real->end(std::move(trailers));
    request_->ended = true;
    request_->trailers = std::move(trailers);
  }
  void consume(std::size_t bytes) override {
    if (request_->real) request_->real->consume(bytes);
  }
  bool half_close() override { return request_->real && request_->real->half_close(); }
  void probe(Http2Probe probe) override {
    if (request_->real) request_->real->probe(std::move(probe));
  }
  void set_options(const StreamOptions& options) override {
    if (request_->real) request_->real->set_options(options);
  }
  bool waits() const override { return request_->real == nullptr; }
  bool has_own_connection() const override { return request_->real && request_->real->has_own_connection(); }
  std::optional<HttpConnection> take_connection() override { return request_->real ? request_->real->take_connection() : std::nullopt; }

 private:
  std::shared_ptr<Waiting> request_;
};

}  // namespace

struct HttpClientPool::Core final : KeepAliveObserver, std::enable_shared_from_this<Core> {
  struct Kept;
  using Sessions = std::list<std::unique_ptr<Kept>>;
  struct Kept final : HttpClientObserver {
    Kept(Core& owner, std::unique_ptr<ByteStream> stream) : pool(owner), idle_since(owner.loop.now()) {
      const bool http2 = pool.options.version == HttpPoolOptions::Version::Http2;
      session = http2 ? ask_by_http2(std::move(stream), pool.options.http2, *this) : ask_by_http1(std::move(stream), pool.options.http1, *this);
    }
    void on_free() override { pool.freed(*this); }
    void on_response(const HttpHeaders& headers) override {
      if (lease) lease->on_response(headers);
    }
    void on_silence() override { pool.silent = true; }
    void on_closed(const Status& why) override { pool.closed(*this, why); }
    [[nodiscard]] bool may_park() const override { return pool.is_last(*this); }
    [[nodiscard]] bool is_crowded(std::size_t streams) const { return streams >= kStreamsPerWorker && session->peer_workers() > 1; }
    [[nodiscard]] bool shares(Sharing wish) const {
      if (mark.expired()) return wish != Sharing::None;
      return wish == Sharing::Any && *mark.lock() != Sharing::None;
    }
    [[nodiscard]] bool awaits_limit() const { return cautious && !session->knows_upgrades(); }
    [[nodiscard]] bool is_witness() const { return lease && lease->is_witness(); }
    [[nodiscard]] MonoTime expires_at() const { return idle_since + idle_time; }
    [[nodiscard]] bool expired() const { return outlasts || pool.loop.turn_began() >= expires_at(); }

    Core& pool;
    std::unique_ptr<HttpClientSession> session;
    std::unique_ptr<KeepAliveLease> lease;  // with options.server
    Sessions::iterator place;
    std::weak_ptr<Sharing> mark;  // the strictest wish of its requests, which own it
    MonoTime idle_since;
    Duration idle_time = pool.options.idle_time_max;
    bool closing = false;
    bool outlasts = false;  // its lease has kept it beyond expires_at()
    bool cautious = pool.options.await_stream_limit;
    bool aged = false;  // used only if no other connection is free
    MonoTime renew_at = idle_since + pool.options.age_max;
  };

  Core(Loop& on_loop, const HttpPoolOptions& with, Connect how)
      : loop(on_loop), options(with), connect(std::move(how)), timer(loop, [this] { drop_idle(); }), wait_timer(loop, [this] { check_waiting(); }) {}

  [[nodiscard]] Kept* free_one(bool for_upgrade = false, Sharing sharing = Sharing::Any) const;
  [[nodiscard]] Sharing sharing_of(HttpRequest& head, bool ends) const;
  void start(Waiting& request, Kept& on);
  [[nodiscard]] bool waits_for_settings() const;
  [[nodiscard]] bool is_last(const Kept& one) const;
  [[nodiscard]] Kept* find_open(Http2Load load) const;
  [[nodiscard]] Kept* reuse_expired(bool repeatable);
  std::unique_ptr<HttpStream> ask(Kept& one, HttpRequest&& head, bool ends, HttpStreamObserver& observer);
  std::unique_ptr<HttpStream> request(HttpRequest&& head, bool ends, HttpStreamObserver& observer);
  void forget_abandoned();
  void connect_more();
  void connect_one();
  void renew(Kept& one);
  void spread(Kept& one);
  [[nodiscard]] std::size_t sharing_streams() const;
  [[nodiscard]] bool may_spread(std::size_t limit) const;
  [[nodiscard]] bool is_congested() const { return congested_until != MonoTime{} && loop.turn_began() < congested_until; }
  [[nodiscard]] std::size_t stale_dials(MonoTime begun_before = kNever) const;
  void connected(std::uint64_t id, Result<std::unique_ptr<ByteStream>> result);
  void freed(Kept& one);
  void closed(Kept& one, const Status& why);
  void serve_waiting();
  void fail_waiting(const Error& why);
  void dial_timed_out(const Error& why, Duration lasted);
  void time_out_waiting();
  void check_waiting();
  void report_silence();
  void waited_too_long();
  void drop_idle();
  void watch_idle(const Kept& one);
  void on_revoked() override { drop_idle(); }
  static void give_up(Waiting& one, const Error& why);

  Loop& loop;
  const HttpPoolOptions options;
  Connect connect;
  UniqueFunction<void()> on_closed;
  bool retired = false;
  Timer timer;
  Timer wait_timer;
  bool keeps_idle = options.keeps_idle && options.server != nullptr;
  SweptTimer sweep_timer{loop, [this] { drop_idle(); }};  // for connections that are kept, or probably will be
  Sessions sessions;  // the last that became free first, those that can take no request behind them
  std::deque<std::shared_ptr<Waiting>> waiting;
  std::size_t swept_size = 0;  // of `waiting`
  struct Dial {
    std::uint64_t id;
    MonoTime began;
    std::shared_ptr<void> handle{};
    std::unique_ptr<KeepAliveLease> lease{};
  };
  std::list<Dial> connecting;  // the oldest first
  std::uint64_t next_id = 0;
  std::optional<Error> dial_timeout;  // the latest
  MonoTime spread_at{};          // not before
  MonoTime use_blocked_until{};  // after a failed dial
  MonoTime congested_until{};
  MonoTime redial_at{};          // not before, while the server is silent
  bool silent = false;  // the server, since a connection or dial noticed it
};

// The first clear connection, or else the one with the fewest streams. Null: a new one would be faster.
HttpClientPool::Core::Kept* HttpClientPool::Core::free_one(bool for_upgrade, Sharing sharing) const {
  Kept* loaded = nullptr;
  std::pair<Http2Load, std::size_t> least;
  std::optional<bool> avoids_blocked;
  std::optional<bool> avoids_fragile;
  Kept* aged = nullptr;
  for (const auto& one : sessions) {
    const std::size_t streams = one->session->streams();
    if (options.version == HttpPoolOptions::Version::Http1 && streams != 0 && !one->closing) break;  // the rest are busy too
    if (one->closing || !one->session->free() || streams >= kStreamsMax || (for_upgrade && !one->session->knows_upgrades())) continue;
    if (streams != 0 && one->awaits_limit()) continue;
    if (options.keeps_idle && one->expired()) continue;  // see reuse_expired()
    Http2Load load = one->session->load();
    if (load >= Http2Load::Waking) continue;
    if (streams != 0 && !one->shares(sharing)) load = std::max(load, Http2Load::Blocked);
    if (load == Http2Load::Silent && options.spread_max != 0) continue;
    if (one->aged) {
      if (aged == nullptr || one->renew_at > aged->renew_at) aged = one.get();
      continue;
    }
    if (load == Http2Load::Clear && (streams == 0 || !(is_congested() || one->is_crowded(streams)))) return one.get();
    if (load == Http2Load::Blocked && !avoids_blocked) avoids_blocked = loop.now() >= use_blocked_until && may_spread(options.spread_max);
    if (load == Http2Load::Blocked && *avoids_blocked) continue;
    // This leaves some connections for the requests that would stall.
    if (load == Http2Load::Fragile && !avoids_fragile) avoids_fragile = loop.now() >= use_blocked_until && may_spread(options.spread_max * 3 / 4);
    if (load == Http2Load::Fragile && *avoids_fragile) continue;
    const std::pair cost(load == Http2Load::Blocked || load == Http2Load::Fragile ? load : Http2Load::Clear, streams);
    if (loaded != nullptr && cost >= least) continue;
    loaded = one.get();
    least = cost;
  }
  return loaded != nullptr ? loaded : aged;
}

// Many servers return the connection's window only as they read. If they serve uploads in turn, those that wait would
// starve the one that is being read. gRPC servers and agents return it immediately.
// Servers close the connection for large headers, grpclib for non-ASCII ones, Tomcat for a body that streams in small
// pieces, and Hypercorn for DATA that follows its response.
Sharing HttpClientPool::Core::sharing_of(HttpRequest& head, bool ends) const {
  if (options.version == HttpPoolOptions::Version::Http1 || options.http2.paced) return Sharing::Any;
  const bool isolates = options.http2.reset_limit != Http2ResetLimit::None;
  if (isolates && http2_head_bytes_over(head, kHttp2UsualHeadBytes)) return Sharing::None;
  const bool grpc_server = options.http2.reset_limit == Http2ResetLimit::Rate;
  if (grpc_server && has_non_ascii(head)) return Sharing::None;
  if (ends) return Sharing::Any;
  if (head.headers.get("content-type").value_or("").starts_with("application/grpc"))
    return isolates && !grpc_server && has_non_ascii(head) ? Sharing::None : Sharing::Any;
  const std::uint64_t length = content_length_of(head.headers).value_or(UINT64_MAX);
  if (isolates) return length > kOneFrameUploadBytes ? Sharing::None : Sharing::Any;
  return length > kLargeUploadBytes ? Sharing::NoUploads : Sharing::Any;
}

void HttpClientPool::Core::start(Waiting& request, Kept& on) {
  if (request.sharing != Sharing::Any) {
    on.mark = request.mark = on.mark.expired() ? std::make_shared<Sharing>() : on.mark.lock();
    *request.mark = std::max(*request.mark, request.sharing);
  }
  request.real = ask(on, std::move(request.head), request.ends, *request.observer);
}

// The next request needs the server's settings, for which another connection would have to wait too.
bool HttpClientPool::Core::waits_for_settings() const {
  if (waiting.empty()) return false;
  const bool upgrade = !waiting.front()->head.upgrade.empty();
  return std::any_of(sessions.begin(), sessions.end(), [upgrade](const auto& one) {
    return !one->closing && (upgrade ? !one->session->knows_upgrades() : one->awaits_limit());
  });
}

// Only the last connection of a pool is parked, so a request that meets a dead one cannot meet another.
bool HttpClientPool::Core::is_last(const Kept& one) const {
  const auto in_use = [&one](const auto& other) { return other.get() != &one && (other->session->free() || other->session->streams() != 0); };
  return waiting.empty() && connecting.empty() && std::ranges::none_of(sessions, in_use);
}

// For the loads Parked and Waking.
HttpClientPool::Core::Kept* HttpClientPool::Core::find_open(Http2Load load) const {
  if (options.version == HttpPoolOptions::Version::Http1 || options.http2.parking == nullptr) return nullptr;
  const auto found = std::ranges::find_if(sessions, [load](const auto& one) { return !one->closing && one->session->free() && one->session->load() == load; });
  return found == sessions.end() ? nullptr : found->get();
}

// The first connection, if the request may use it. REQUIRES that it is free, and that free_one() is null.
HttpClientPool::Core::Kept* HttpClientPool::Core::reuse_expired(bool repeatable) {
  // This may be the repetition of a request that has just lost its connection. There is no second one.
  if (std::ranges::any_of(sessions, [](const auto& one) { return !one->session->free() && one->session->streams() == 0; })) return nullptr;
  Kept& one = *sessions.front();
  if (one.closing || one.is_witness() || !one.lease->try_reuse(repeatable)) return nullptr;
  one.outlasts = false;
  return &one;
}

std::unique_ptr<HttpStream> HttpClientPool::Core::ask(Kept& one, HttpRequest&& head, bool ends, HttpStreamObserver& observer) {
  if (one.lease) one.lease->on_request(head);
  auto stream = one.session->request(std::move(head), ends, observer);
  if (!one.session->free()) sessions.splice(sessions.end(), sessions, one.place);
  if (options.version == HttpPoolOptions::Version::Http2 && one.session->streams() > 1) spread(one);
  if (options.age_max != Duration::zero() && loop.now() >= one.renew_at) renew(one);
  return stream;
}

// Direct clients would each have a congestion window. This request does not wait for a connection; later ones find it open.
void HttpClientPool::Core::spread(Kept& one) {
  if (one.session->poll_congestion()) congested_until = loop.turn_began() + kCongestionMemory;
  const bool congested = is_congested();
  const Http2Load load = one.session->load();
  const bool clear = !congested && (load == Http2Load::Clear || load == Http2Load::Fragile);
  if (clear && !one.is_crowded(one.session->streams() - 1)) return;
  const std::size_t useful = clear ? one.session->peer_workers() : congested || load != Http2Load::Bulk ? SIZE_MAX : kBulkConnectionsMax;
  const std::size_t limit = std::min(options.spread_max, useful);
  if (loop.now() < spread_at || !may_spread(limit)) return;
  const std::size_t dials = congested ? sharing_streams() : 1;
  while (connecting.size() < dials && may_spread(limit - std::min(limit, connecting.size()))) connect_one();
}

// Those that have no connection to themselves.
std::size_t HttpClientPool::Core::sharing_streams() const {
  std::size_t count = 0;
  for (const auto& one : sessions) count += std::max<std::size_t>(one->session->streams(), 1) - 1;
  return count;
}

bool HttpClientPool::Core::may_spread(std::size_t limit) const {
  const auto is_closing = [](const HttpClientSession& session) { return session.streams() == 0 && !session.free(); };
  const auto current = std::ranges::count_if(sessions, [&](const auto& one) { return !one->aged && !is_closing(*one->session); });
  return static_cast<std::size_t>(current) < limit && sessions.size() + connecting.size() < options.connections_max;
}

void HttpClientPool::Core::renew(Kept& one) {
  // No replacement in advance: some servers serve one connection at a time.
  if (options.version == HttpPoolOptions::Version::Http1) {
    one.aged = one.closing = true;
    return;
  }
  one.renew_at = loop.now() + options.age_max / kRenewalAttemptsPerAge;
  if (sessions.size() >= std::min(kRenewalConnectionsMax + (is_congested() ? options.spread_max : 0), options.connections_max)) return;
  one.aged = true;
  if (connecting.empty()) connect_one();
}

std::unique_ptr<HttpStream> HttpClientPool::Core::request(HttpRequest&& head, bool ends, HttpStreamObserver& observer) {
  const Sharing sharing = sharing_of(head, ends);
  Kept* free = waiting.empty() ? free_one(!head.upgrade.empty(), sharing) : nullptr;
  if (free == nullptr && keeps_idle && waiting.empty() && !sessions.empty() && sessions.front()->session->free())
    free = reuse_expired(ends && head.upgrade.empty() && is_idempotent(head.method));
  if (free != nullptr && sharing == Sharing::Any) return ask(*free, std::move(head), ends, observer);
  if (Kept* const parked = free == nullptr ? find_open(Http2Load::Parked) : nullptr) {
    parked->session->wake(Http2Wake::Request);
    // A firewall may have forgotten the connection, so any other request waits until the server has responded.
    if (is_safe_request(head, ends)) return ask(*parked, std::move(head), ends, observer);
  }
  if (Kept* const waking = free == nullptr ? find_open(Http2Load::Waking) : nullptr) waking->session->wake(Http2Wake::Ping);
  const MonoTime now = loop.now();
  auto made = std::make_shared<Waiting>(Waiting{.head = std::move(head), .ends = ends, .observer = &observer, .since = now, .until = now + options.wait_time_max, .sharing = sharing});
  if (free != nullptr) {
    start(*made, *free);
    return std::make_unique<WaitingStream>(std::move(made));
  }
  const MonoTime check_at = options.connect_silence == Duration::zero() ? made->until : std::min(made->until, now + (silent ? kWaitPollInterval : options.connect_silence));
  if (check_at < wait_timer.deadline()) wait_timer.start_at(check_at);
  waiting.push_back(made);
  connect_more();
  return std::make_unique<WaitingStream>(std::move(made));
}

// A long queue is swept only when it has doubled, or a flood of requests would take quadratic time.
void HttpClientPool::Core::forget_abandoned() {
  const auto abandoned = [](const auto& one) { return one->observer == nullptr; };
  while (!waiting.empty() && abandoned(waiting.front())) waiting.pop_front();
  swept_size = std::min(swept_size, waiting.size());
  if (waiting.size() > kShortQueueSize && waiting.size() < 2 * swept_size) return;
  std::erase_if(waiting, abandoned);
  swept_size = waiting.size();
}

std::size_t HttpClientPool::Core::stale_dials(MonoTime begun_before) const {
  if (options.connect_silence == Duration::zero() || connecting.empty()) return 0;
  const auto fresh = std::ranges::find_if(connecting, [&, now = loop.now()](const Dial& dial) {
    return now - dial.began < options.connect_silence || dial.began >= begun_before;
  });
  return static_cast<std::size_t>(std::distance(connecting.begin(), fresh));
}

// The kernel repeats a SYN less and less often, so a dial that takes long gets a successor. With HTTP/1.1, that applies
// only to a dial that an earlier request has left behind.
void HttpClientPool::Core::connect_more() {
  forget_abandoned();
  if (waiting.empty() || waits_for_settings() || find_open(Http2Load::Waking) != nullptr || (silent && loop.now() < redial_at)) return;
  std::size_t wanted = waiting.size();
  if (options.version == HttpPoolOptions::Version::Http2)
    wanted = std::clamp<std::size_t>(wanted / kStreamsMax, 1, kParallelDialsMax) + std::min(stale_dials(), kStaleDialsMax);
  else
    wanted += std::min(stale_dials(waiting.front()->since), kStaleDialsMax);
  while (connecting.size() < wanted && connecting.size() + sessions.size() < options.connections_max) connect_one();
}

void HttpClientPool::Core::connect_one() {
  const std::uint64_t id = next_id++;
  connecting.push_back({id, loop.now()});
  if (options.server) connecting.back().lease = std::make_unique<KeepAliveLease>(*options.server, loop, weak_from_this());
  connecting.back().handle = connect([this, id](Result<std::unique_ptr<ByteStream>> result) { connected(id, std::move(result)); });
}

void HttpClientPool::Core::connected(std::uint64_t id, Result<std::unique_ptr<ByteStream>> result) {
  const auto keep = shared_from_this();
  const auto found = std::ranges::find(connecting, id, &Dial::id);
  loop.defer([gone = std::move(found->handle)] {});  // it is calling
  const MonoTime began = found->began;
  std::unique_ptr<KeepAliveLease> lease = std::move(found->lease);
  if (lease && !result.ok()) {
    lease.reset();
    options.server->forget_capacity();
  }
  const auto later = connecting.erase(found);
  // A gap can also make dials fail. A direct client would wait on its open connection.
  if (!result.ok() && silent && std::ranges::any_of(sessions, [](const auto& one) { return one->session->load() == Http2Load::Silent; })) {
    redial_at = loop.now() + options.connect_silence / 2;
    return;
  }
  if (options.version == HttpPoolOptions::Version::Http2 && std::exchange(silent, false) && result.ok()) connecting.erase(connecting.begin(), later);
  if (!result.ok()) {
    if (!sessions.empty()) spread_at = use_blocked_until = loop.now() + options.spread_pause;
    serve_waiting();
    if (result.error().code == Code::Timeout) return dial_timed_out(result.error(), loop.now() - began);
    return fail_waiting(result.error());
  }
  sessions.push_front(std::make_unique<Kept>(*this, std::move(*result)));
  sessions.front()->place = sessions.begin();
  sessions.front()->lease = std::move(lease);
  freed(*sessions.front());
  connect_more();  // for those that it could not take
}

// HTTP/2: what fails one fails all that wait for it.
void HttpClientPool::Core::fail_waiting(const Error& why) {
  const std::size_t count = options.version == HttpPoolOptions::Version::Http2 ? waiting.size() : 1;
  for (std::size_t n = 0; n < count && !waiting.empty(); ++n) {
    const auto one = std::move(waiting.front());
    waiting.pop_front();
    give_up(*one, why);
  }
  connect_more();
}

// The dial may be older than the requests that wait for it. Each of them gets as much time as the dial had.
void HttpClientPool::Core::dial_timed_out(const Error& why, Duration lasted) {
  dial_timeout = why;
  // HTTP/1.1: the others wait for a slot, not for a dial.
  const std::size_t count = options.version == HttpPoolOptions::Version::Http2 ? waiting.size() : std::min(waiting.size(), connecting.size() + 1);
  for (std::size_t n = 0; n < count; ++n) waiting[n]->times_out_at = std::min(waiting[n]->times_out_at, waiting[n]->since + lasted);
  time_out_waiting();
  connect_more();
  if (!waiting.empty() && waiting.front()->times_out_at < wait_timer.deadline()) wait_timer.start_at(waiting.front()->times_out_at);
}

void HttpClientPool::Core::time_out_waiting() {
  while (!waiting.empty() && waiting.front()->times_out_at <= loop.now()) {
    const auto one = std::move(waiting.front());
    waiting.pop_front();
    give_up(*one, *dial_timeout);
  }
}

void HttpClientPool::Core::check_waiting() {
  const auto keep = shared_from_this();
  serve_waiting();  // a blocked connection does not report that it has recovered
  const bool stale = stale_dials() != 0;
  if (stale && options.version == HttpPoolOptions::Version::Http2) silent = true;
  if (stale || silent) report_silence();
  time_out_waiting();
  waited_too_long();
  connect_more();
  if (waiting.empty()) return;
  const bool polls = !connecting.empty() || options.connect_silence != Duration::zero();
  wait_timer.start_at(std::min(waiting.front()->times_out_at, polls ? loop.now() + kWaitPollInterval : waiting.front()->until));
}

// Those that know already are at the front.
void HttpClientPool::Core::report_silence() {
  const MonoTime waiting_since = loop.now() - (silent ? kWaitPollInterval : options.connect_silence);
  std::vector<std::shared_ptr<Waiting>> due;
  for (auto one = waiting.rbegin(); one != waiting.rend() && !(*one)->knows_silence; ++one)
    if ((*one)->since <= waiting_since) due.push_back(*one);
  for (auto one = due.rbegin(); one != due.rend() && !waiting.empty(); ++one) {
    (*one)->knows_silence = true;
    if ((*one)->observer != nullptr && (*one)->real == nullptr) (*one)->observer->on_silence();
  }
}

void HttpClientPool::Core::waited_too_long() {
  const bool overdue = !waiting.empty() && waiting.front()->until <= loop.now();
  if (overdue && std::ranges::any_of(sessions, [](const auto& one) { return one->awaits_limit(); })) {
    // The server is slow to accept. A direct client would keep waiting for it.
    for (const auto& one : sessions) one->cautious = false;
    serve_waiting();
    for (const auto& one : waiting) one->until = loop.now() + options.wait_time_max;
    connect_more();
  }
  const Duration grace = connecting.empty() && !silent ? Duration::zero() : options.connect_time_max;
  while (!waiting.empty() && waiting.front()->until + grace <= loop.now()) {
    const auto one = std::move(waiting.front());
    waiting.pop_front();
    give_up(*one, error(Code::Overloaded, "all {} connections stayed busy for {} ms", sessions.size(), to_millis(options.wait_time_max)));
  }
}

void HttpClientPool::Core::give_up(Waiting& one, const Error& why) {
  if (HttpStreamObserver* const to = std::exchange(one.observer, nullptr)) to->on_reset({why, HttpReset::Again::Elsewhere});
}

void HttpClientPool::Core::serve_waiting() {
  while (!waiting.empty()) {
    Kept* const free = free_one(!waiting.front()->head.upgrade.empty(), waiting.front()->sharing);
    if (free == nullptr) return;
    const auto one = std::move(waiting.front());
    waiting.pop_front();
    if (one->observer == nullptr) continue;
    start(*one, *free);
    const bool has_room = one->early.empty() || one->real->send(std::exchange(one->early, {}));  // or else the stream reports it
    if (one->ended && !one->ends) one->real->end(std::move(one->trailers));
    one->observer->on_connection();  // may give it up, or the pool
    if (one->full && has_room && !one->ended && one->observer != nullptr) one->observer->on_writable();
  }
}

void HttpClientPool::Core::freed(Kept& one) {
  if (retired || (one.aged && options.version == HttpPoolOptions::Version::Http1)) timer.start_after({});  // not from inside the session's call
  const auto keep = waiting.empty() ? nullptr : shared_from_this();
  if (silent && one.session->load() != Http2Load::Silent) silent = false;
  sessions.splice(sessions.begin(), sessions, one.place);
  if (options.version == HttpPoolOptions::Version::Http1) one.idle_since = loop.turn_began();
  if (one.lease) one.lease->on_idle(one.idle_since);
  if (keeps_idle && one.lease->has_served()) one.idle_time = std::min(options.idle_time_max, options.server->idle_time_max());
  if (options.version == HttpPoolOptions::Version::Http1) watch_idle(one);
  serve_waiting();
  if (!waiting.empty()) connect_more();
}

// A connection that will probably be kept needs no wake-up at the moment when it expires.
void HttpClientPool::Core::watch_idle(const Kept& one) {
  const bool alone = sessions.size() == 1 || (sessions.size() == 2 && sessions.back()->is_witness());
  if (keeps_idle && alone && options.server->has_room()) {
    const MonoTime second(std::chrono::ceil<seconds>(one.expires_at()));
    if (second < sweep_timer.deadline()) sweep_timer.start_at(second);
  } else if (one.expires_at() < timer.deadline()) {
    timer.start_at(one.expires_at());
  }
}

void HttpClientPool::Core::closed(Kept& one, const Status& why) {
  const auto keep = shared_from_this();
  // Other requests try the next connection. An upgrade is never sent on such a one, so it would dial without end.
  const bool unheard =
      !one.closing && !one.session->knows_upgrades() && !waiting.empty() && !waiting.front()->head.upgrade.empty();
  if (sessions.size() == 1) spread_at = use_blocked_until = {};  // the server may be restarting
  else if (!one.aged && !why.ok()) spread_at = loop.now() + options.spread_pause;
  if (connecting.empty()) silent = false;
  if (const auto lease = std::move(one.lease); lease && !one.closing) lease->on_closed(!why.ok() && why.error().code == Code::Cancelled);
  loop.destroy_later(std::move(*one.place));
  sessions.erase(one.place);
  if (on_closed && !retired) on_closed();
  if (unheard) return fail_waiting(error(Code::Unavailable, "the server closed the connection before sending its HTTP/2 settings"));
  connect_more();
}

void HttpClientPool::Core::drop_idle() {
  const MonoTime now = loop.now();
  std::size_t idle = 0;
  std::erase_if(sessions, [&](const auto& one) {
    if (retired) return one->session->streams() == 0;
    if (!one->session->free()) return false;
    if (one->aged || ++idle > options.idle_max) return true;
    return now >= one->expires_at() && !(keeps_idle && (idle == 1 || one->is_witness()));
  });
  timer.stop();
  sweep_timer.stop();
  if (retired) return;
  // Only now, because the connections above have counted against the server's capacity.
  std::erase_if(sessions, [&](const auto& one) {
    if (!one->session->free()) return false;
    if (now < one->expires_at()) {
      watch_idle(*one);
      return false;
    }
    one->outlasts = true;
    const MonoTime check_at = one->lease->keep(now);
    if (check_at < sweep_timer.deadline()) sweep_timer.start_at(check_at);
    return check_at == kNever;
  });
  if (options.server) options.server->revoke_surplus();
  connect_more();  // an aged connection may have held the last slot
}

// ---- the pool's handle ----

HttpClientPool::HttpClientPool(Loop& loop, const HttpPoolOptions& options, Connect connect, UniqueFunction<void()> on_closed)
    : core_(std::make_shared<Core>(loop, options, std::move(connect))) {
  core_->on_closed = std::move(on_closed);
  if (core_->keeps_idle) options.server->subscribe(loop, core_);
}

HttpClientPool::~HttpClientPool() {
  const auto core = core_;
  core->timer.stop();
  core->sweep_timer.stop();
  core->connecting.clear();
  core->waiting.clear();
  core->sessions.clear();
}

std::unique_ptr<HttpStream> HttpClientPool::request(HttpRequest&& head, bool ends, HttpStreamObserver& observer) {
  return core_->request(std::move(head), ends, observer);
}

void HttpClientPool::close(const Error& why) {
  const auto core = core_;
  core->connecting.clear();
  for (const auto& one : core->sessions) {
    one->closing = true;
    one->session->close(why);
  }
  for (const auto& one : std::exchange(core->waiting, {})) Core::give_up(*one, why);
}

void HttpClientPool::retire() {
  core_->retired = true;
  std::erase_if(core_->waiting, [](const auto& one) { return one->observer == nullptr; });
  if (core_->waiting.empty()) core_->connecting.clear();
  core_->drop_idle();
}

void HttpClientPool::stop_keeping() {
  if (std::exchange(core_->keeps_idle, false)) core_->timer.start_after({});
}

bool HttpClientPool::ready() const {
  return (core_->waiting.empty() && core_->free_one() != nullptr) || core_->find_open(Http2Load::Parked) != nullptr || core_->find_open(Http2Load::Waking) != nullptr;
}

bool HttpClientPool::full() const { return core_->sessions.size() + core_->connecting.size() >= core_->options.connections_max && !ready(); }

bool HttpClientPool::empty() const { return core_->sessions.empty() && core_->connecting.empty() && core_->waiting.empty(); }

std::size_t HttpClientPool::connections() const { return core_->sessions.size(); }

std::size_t HttpClientPool::connections_opening() const { return core_->connecting.size(); }

std::vector<int> HttpClientPool::descriptors() const {
  std::vector<int> open;
  for (const auto& one : core_->sessions)
    if (const int socket = one->session->descriptor(); socket >= 0 && one->session->load() != Http2Load::Parked) open.push_back(socket);
  return open;
}

}  // namespace mesh::net
