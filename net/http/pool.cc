#include "net/http/pool.h"

#include <algorithm>

#include "net/loop/loop.h"

namespace mesh::net {

namespace {

constexpr std::size_t kStreamsMax = 100;  // of a connection by HTTP/2, as RFC 9113 section 6.5.2 wants servers to allow
constexpr std::size_t kSpillConnectionsMax = 4;    // with so many, no other is made to get out of the way of bulk
constexpr Duration kSpillPause = minutes(1);       // nor for so long after one has failed or ended: the server may want no more
constexpr std::size_t kEarlyBytesMax = 64 * 1024;  // taken of a body before there is a connection
constexpr std::size_t kRenewalConnectionsMax = 32;  // long streams keep replaced connections open
constexpr int kRenewalAttemptsPerAge = 10;
constexpr std::size_t kShortQueueSize = 256;

// A request that waits for a connection, and what it becomes.
struct Waiting {
  HttpRequest head{};
  bool ends = false;
  HttpStreamObserver* observer = nullptr;  // null: given up, or told that it failed
  MonoTime until{};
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
  bool waits() const override { return request_->real == nullptr; }
  bool has_own_connection() const override { return request_->real && request_->real->has_own_connection(); }
  std::optional<HttpConnection> take_connection() override { return request_->real ? request_->real->take_connection() : std::nullopt; }

 private:
  std::shared_ptr<Waiting> request_;
};

}  // namespace

struct HttpClientPool::Core final : std::enable_shared_from_this<Core> {
  struct Kept;
  using Sessions = std::list<std::unique_ptr<Kept>>;
  struct Kept final : HttpClientObserver {
    Kept(Core& owner, std::unique_ptr<ByteStream> stream) : pool(owner), idle_since(owner.loop.now()) {
      const bool http2 = pool.options.version == HttpPoolOptions::Version::Http2;
      session = http2 ? ask_by_http2(std::move(stream), pool.options.http2, *this) : ask_by_http1(std::move(stream), pool.options.http1, *this);
    }
    void on_free() override { pool.freed(*this); }
    void on_closed(const Status&) override { pool.closed(*this); }
    [[nodiscard]] bool awaits_limit() const { return cautious && !session->knows_upgrades(); }

    Core& pool;
    std::unique_ptr<HttpClientSession> session;
    Sessions::iterator place;
    MonoTime idle_since;
    bool closing = false;
    bool cautious = pool.options.await_stream_limit;
    bool aged = false;  // used only if no other connection is free
    MonoTime renew_at = idle_since + pool.options.age_max;
  };

  Core(Loop& on_loop, const HttpPoolOptions& with, Connect how)
      : loop(on_loop), options(with), connect(std::move(how)), timer(loop, [this] { drop_idle(); }), wait_timer(loop, [this] { waited_too_long(); }) {}

  [[nodiscard]] Kept* free_one(bool for_upgrade = false) const;
  [[nodiscard]] bool waits_for_settings() const;
  std::unique_ptr<HttpStream> ask(Kept& one, HttpRequest&& head, bool ends, HttpStreamObserver& observer);
  std::unique_ptr<HttpStream> request(HttpRequest&& head, bool ends, HttpStreamObserver& observer);
  void forget_abandoned();
  void connect_more();
  void connect_one();
  void renew(Kept& one);
  [[nodiscard]] bool may_spill() const;
  void connected(std::uint64_t id, Result<std::unique_ptr<ByteStream>> result);
  void freed(Kept& one);
  void closed(Kept& one);
  void serve_waiting();
  void fail_waiting(const Error& why);
  void waited_too_long();
  void drop_idle();
  static void give_up(Waiting& one, const Error& why);

  Loop& loop;
  const HttpPoolOptions options;
  Connect connect;
  UniqueFunction<void()> on_closed;
  bool retired = false;
  Timer timer;
  Timer wait_timer;
  Sessions sessions;  // the last that became free first, those that can take no request behind them
  std::deque<std::shared_ptr<Waiting>> waiting;
  std::size_t swept_size = 0;  // of `waiting`
  std::list<std::pair<std::uint64_t, std::shared_ptr<void>>> connecting;
  std::uint64_t next_id = 0;
  MonoTime spill_at{};  // not before
  MonoTime use_backlogged_until{};  // after a failed dial
};

HttpClientPool::Core::Kept* HttpClientPool::Core::free_one(bool for_upgrade) const {
  Kept* with_bulk = nullptr;
  Kept* aged = nullptr;
  for (const auto& one : sessions) {
    if (options.version == HttpPoolOptions::Version::Http1 && one->session->streams() != 0 && !one->closing) break;  // the rest are busy too
    if (one->closing || !one->session->free() || one->session->streams() >= kStreamsMax || (for_upgrade && !one->session->knows_upgrades())) continue;
    if (one->awaits_limit() && one->session->streams() != 0) continue;
    if (one->aged) {
      if (aged == nullptr || one->renew_at > aged->renew_at) aged = one.get();
      continue;
    }
    if (!one->session->carries_bulk()) return one.get();
    if (one->session->is_backlogged() && loop.now() >= use_backlogged_until && may_spill()) continue;
    if (with_bulk == nullptr) with_bulk = one.get();
  }
  return with_bulk != nullptr ? with_bulk : aged;
}

// The next request needs the server's settings, for which another connection would have to wait too.
bool HttpClientPool::Core::waits_for_settings() const {
  if (waiting.empty()) return false;
  const bool upgrade = !waiting.front()->head.upgrade.empty();
  return std::any_of(sessions.begin(), sessions.end(), [upgrade](const auto& one) {
    return !one->closing && (upgrade ? !one->session->knows_upgrades() : one->awaits_limit());
  });
}

std::unique_ptr<HttpStream> HttpClientPool::Core::ask(Kept& one, HttpRequest&& head, bool ends, HttpStreamObserver& observer) {
  auto stream = one.session->request(std::move(head), ends, observer);
  if (!one.session->free()) sessions.splice(sessions.end(), sessions, one.place);
  // This one does not wait for another connection; those after it have one.
  if (one.session->carries_bulk() && connecting.empty() && loop.now() >= spill_at && may_spill())
    connect_one();
  if (options.age_max != Duration::zero() && loop.now() >= one.renew_at) renew(one);
  return stream;
}

bool HttpClientPool::Core::may_spill() const {
  const auto current = std::ranges::count_if(sessions, [](const auto& one) { return !one->aged; });
  return static_cast<std::size_t>(current) < kSpillConnectionsMax &&
         sessions.size() < options.connections_max;
}

void HttpClientPool::Core::renew(Kept& one) {
  // No replacement in advance: some servers serve one connection at a time.
  if (options.version == HttpPoolOptions::Version::Http1) {
    one.aged = one.closing = true;
    return;
  }
  one.renew_at = loop.now() + options.age_max / kRenewalAttemptsPerAge;
  if (sessions.size() >= std::min(kRenewalConnectionsMax, options.connections_max)) return;
  one.aged = true;
  if (connecting.empty()) connect_one();
}

std::unique_ptr<HttpStream> HttpClientPool::Core::request(HttpRequest&& head, bool ends, HttpStreamObserver& observer) {
  if (waiting.empty())
    if (Kept* one = free_one(!head.upgrade.empty())) return ask(*one, std::move(head), ends, observer);
  auto made = std::make_shared<Waiting>(Waiting{.head = std::move(head), .ends = ends, .observer = &observer, .until = loop.now() + options.wait_time_max});
  if (wait_timer.deadline() == kNever) wait_timer.start_at(made->until);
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

void HttpClientPool::Core::connect_more() {
  forget_abandoned();
  if (waits_for_settings()) return;
  const std::size_t wanted = options.version == HttpPoolOptions::Version::Http2 ? std::min<std::size_t>(waiting.size(), 1) : waiting.size();
  while (connecting.size() < wanted && connecting.size() + sessions.size() < options.connections_max) connect_one();
}

void HttpClientPool::Core::connect_one() {
  const std::uint64_t id = next_id++;
  connecting.emplace_back(id, nullptr);
  connecting.back().second = connect([this, id](Result<std::unique_ptr<ByteStream>> result) { connected(id, std::move(result)); });
}

void HttpClientPool::Core::connected(std::uint64_t id, Result<std::unique_ptr<ByteStream>> result) {
  const auto keep = shared_from_this();
  const auto found = std::find_if(connecting.begin(), connecting.end(), [id](const auto& one) { return one.first == id; });
  loop.defer([gone = std::move(found->second)] {});  // it is calling
  connecting.erase(found);
  if (!result.ok()) {
    spill_at = use_backlogged_until = loop.now() + kSpillPause;
    serve_waiting();
    return fail_waiting(result.error());
  }
  sessions.push_front(std::make_unique<Kept>(*this, std::move(*result)));
  sessions.front()->place = sessions.begin();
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

void HttpClientPool::Core::waited_too_long() {
  const auto keep = shared_from_this();
  const bool overdue = !waiting.empty() && waiting.front()->until <= loop.now();
  if (overdue && std::ranges::any_of(sessions, [](const auto& one) { return one->awaits_limit(); })) {
    // The server is slow to accept. A direct client would keep waiting for it.
    for (const auto& one : sessions) one->cautious = false;
    serve_waiting();
    for (const auto& one : waiting) one->until = loop.now() + options.wait_time_max;
    connect_more();
  }
  while (!waiting.empty() && waiting.front()->until <= loop.now()) {
    const auto one = std::move(waiting.front());
    waiting.pop_front();
    give_up(*one, error(Code::Overloaded, "all {} connections stayed busy for {} ms", sessions.size(), to_millis(options.wait_time_max)));
  }
  if (!waiting.empty()) wait_timer.start_at(waiting.front()->until);
}

void HttpClientPool::Core::give_up(Waiting& one, const Error& why) {
  if (HttpStreamObserver* const to = std::exchange(one.observer, nullptr)) to->on_reset({why, HttpReset::Again::Elsewhere});
}

void HttpClientPool::Core::serve_waiting() {
  while (!waiting.empty()) {
    Kept* const free = free_one(!waiting.front()->head.upgrade.empty());
    if (free == nullptr) return;
    const auto one = std::move(waiting.front());
    waiting.pop_front();
    if (one->observer == nullptr) continue;
    one->real = ask(*free, std::move(one->head), one->ends, *one->observer);
    if (!one->early.empty()) one->real->send(std::exchange(one->early, {}));
    if (one->ended && !one->ends) one->real->end(std::move(one->trailers));
    one->observer->on_connection();  // may give it up, or the pool
    if (one->full && !one->ended && one->observer != nullptr) one->observer->on_writable();
  }
}

void HttpClientPool::Core::freed(Kept& one) {
  if (retired || (one.aged && options.version == HttpPoolOptions::Version::Http1)) timer.start_after({});  // not from inside the session's call
  const auto keep = waiting.empty() ? nullptr : shared_from_this();
  sessions.splice(sessions.begin(), sessions, one.place);
  if (options.version == HttpPoolOptions::Version::Http1) one.idle_since = loop.now();
  serve_waiting();
  if (!waiting.empty()) connect_more();
  if (options.version == HttpPoolOptions::Version::Http1 && timer.deadline() == kNever) timer.start_after(options.idle_time_max);
}

void HttpClientPool::Core::closed(Kept& one) {
  const auto keep = shared_from_this();
  // Other requests try the next connection. An upgrade is never sent on such a one, so it would dial without end.
  const bool unheard =
      !one.closing && !one.session->knows_upgrades() && !waiting.empty() && !waiting.front()->head.upgrade.empty();
  if (!one.aged) spill_at = loop.now() + kSpillPause;
  loop.destroy_later(std::move(*one.place));
  sessions.erase(one.place);
  if (on_closed && !retired) on_closed();
  if (unheard) return fail_waiting(error(Code::Unavailable, "the server closed the connection before sending its HTTP/2 settings"));
  connect_more();
}

void HttpClientPool::Core::drop_idle() {
  const MonoTime now = loop.now();
  std::size_t idle = 0;
  MonoTime next = kNever;
  std::erase_if(sessions, [&](const auto& one) {
    if (retired) return one->session->streams() == 0;
    if (!one->session->free()) return false;
    if (one->aged || ++idle > options.idle_max || now >= one->idle_since + options.idle_time_max) return true;
    next = std::min(next, one->idle_since + options.idle_time_max);
    return false;
  });
  timer.start_at(next);
  if (!retired) connect_more();  // an aged connection may have held the last slot
}

// ---- the pool's handle ----

HttpClientPool::HttpClientPool(Loop& loop, const HttpPoolOptions& options, Connect connect, UniqueFunction<void()> on_closed)
    : core_(std::make_shared<Core>(loop, options, std::move(connect))) {
  core_->on_closed = std::move(on_closed);
}

HttpClientPool::~HttpClientPool() {
  const auto core = core_;
  core->timer.stop();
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

bool HttpClientPool::ready() const { return core_->waiting.empty() && core_->free_one() != nullptr; }

bool HttpClientPool::full() const { return core_->sessions.size() + core_->connecting.size() >= core_->options.connections_max && !ready(); }

bool HttpClientPool::empty() const { return core_->sessions.empty() && core_->connecting.empty() && core_->waiting.empty(); }

std::size_t HttpClientPool::connections() const { return core_->sessions.size(); }

}  // namespace mesh::net
