#include "net/rpc/rpc_redial.h"

#include <algorithm>
#include <list>

#include "base/backoff.h"
#include "net/loop/loop.h"
#include "net/loop/timer.h"

namespace mesh::net {

namespace {

// A call that had no connection: fails on the next turn.
class FailedCall final : public RpcCall {
 public:
  FailedCall(Loop& loop, Error why, RpcChannel::OnReply on_reply)
      : on_reply_(std::make_shared<RpcChannel::OnReply>(std::move(on_reply))) {
    loop.defer([weak = std::weak_ptr(on_reply_), why = std::move(why)]() mutable {
      if (const auto fn = weak.lock()) std::exchange(*fn, nullptr)(std::move(why));
    });
  }

 private:
  std::shared_ptr<RpcChannel::OnReply> on_reply_;
};

class FailedStream final : public RpcStream {
 public:
  FailedStream(Loop& loop, Error why, RpcStreamObserver& observer)
      : loop_(loop), state_(std::make_shared<State>(State{&observer, std::move(why)})) {
    tell_later();
  }
  bool send(SharedBytes) override { return true; }
  void end_sending() override {}
  void pause() override { state_->paused = true; }
  void resume() override {
    if (std::exchange(state_->paused, false)) tell_later();
  }

 private:
  struct State {
    RpcStreamObserver* observer;  // null: told
    Error why;
    bool paused = false;
  };
  void tell_later() {
    loop_.defer([weak = std::weak_ptr(state_)] {
      const auto state = weak.lock();
      if (state == nullptr || state->paused || state->observer == nullptr) return;
      std::exchange(state->observer, nullptr)->on_end(std::move(state->why));
    });
  }
  Loop& loop_;
  std::shared_ptr<State> state_;
};

// Both directions of a failed handshake have the same codes, but only our own verdict has a cause.
bool is_own_rejection(const Error& why) {
  return why.cause == ErrorCause::UntrustedIssuer || why.cause == ErrorCause::CertificateExpired ||
         why.cause == ErrorCause::CertificateNotYetValid || why.cause == ErrorCause::CertificateRejected;
}

constexpr int kReturnBackoffFactorMax = 5;
constexpr Duration kReturnDrainTime = minutes(15);  // longer than a blocking query

struct Link {
  Endpoint server;
  MonoTime since;
  std::unique_ptr<RpcHttp2Channel> channel;
};

}  // namespace

struct RpcRedialChannel::Core {
  Core(Loop& on_loop, RpcDialer& with_dialer, Rng with_rng, const RpcRedialOptions& with)
      : loop(on_loop), dialer(with_dialer), rng(with_rng), options(with), backoff(with.pause_min, with.pause_max), timer(on_loop, [this] { dial(); }),
        return_backoff(with.return_after, kReturnBackoffFactorMax * with.return_after), return_timer(on_loop, [this] { dial_home(); }) {
    state.since = loop.now();
    state.reason = "no server is known";
  }

  void set_endpoints(std::vector<Endpoint> list);
  void renew();
  void start_round();
  void dial_now();
  void dial();
  void dialled(Result<std::unique_ptr<ByteStream>> result);
  void attempt_failed(const Error& why);
  [[nodiscard]] std::unique_ptr<Link> make_link(const Endpoint& server, std::unique_ptr<ByteStream> stream);
  void connected(std::unique_ptr<Link> link, Duration drain_time);
  void cancel_return();
  void plan_return();
  void dial_home();
  void probe_home(Result<std::unique_ptr<ByteStream>> result);
  void home_probed(bool is_fit);
  void closed(Link* link, const Status& why);
  void going_away(Link* link);
  void drain(std::unique_ptr<Link> link, Duration time_max);
  void lost_server(const Link& link, const Error& why);
  void tell();
  [[nodiscard]] Error not_connected() const { return error(Code::Unavailable, "not connected to a server: {}", state.reason); }

  Loop& loop;
  RpcDialer& dialer;
  Rng rng;
  RpcRedialOptions options;
  std::vector<Endpoint> endpoints;
  std::size_t next = 0;              // of endpoints
  std::size_t failed_in_round = 0;
  std::size_t strangers_in_round = 0;  // of them, by what was shown
  bool rejected_in_round = false;    // a server rejected us, not we it
  bool refused = false;              // in the last round
  Backoff backoff;                   // between rounds of failures
  Timer timer;
  Endpoint dialling;
  std::unique_ptr<RpcDial> attempt;  // null: none under way
  MonoTime attempt_since{};
  std::unique_ptr<Link> current;
  std::uint64_t generation = 0;
  std::list<std::unique_ptr<Link>> draining;
  RpcLinkState state;
  RpcPingIntervals ping_intervals;
  UniqueFunction<void()> on_change;

  // The return to the home server. `current` carries the calls until it has succeeded.
  Endpoint home;
  Backoff return_backoff;
  Timer return_timer;
  std::unique_ptr<RpcDial> return_attempt;
  std::unique_ptr<Link> candidate;
  std::unique_ptr<RpcCall> probe;  // on the candidate
};

void RpcRedialChannel::Core::tell() {
  if (on_change) on_change();
}

void RpcRedialChannel::Core::set_endpoints(std::vector<Endpoint> list) {
  std::sort(list.begin(), list.end());
  list.erase(std::unique(list.begin(), list.end()), list.end());
  auto before = endpoints;
  std::sort(before.begin(), before.end());
  if (list == before) return;
  endpoints = std::move(list);
  rng.shuffle(std::span(endpoints));
  next = 0;
  const bool keeps = current != nullptr && std::find(endpoints.begin(), endpoints.end(), current->server) != endpoints.end();
  const auto added = static_cast<std::size_t>(std::stable_partition(endpoints.begin(), endpoints.end(), [&](const Endpoint& each) {
                                                return !std::binary_search(before.begin(), before.end(), each);
                                              }) - endpoints.begin());
  const bool moves = added != 0 && rng.below(endpoints.size()) < added;
  if (moves) home = endpoints.front();
  else if (!endpoints.empty() && std::ranges::count(endpoints, home) == 0) home = endpoints[added];
  if (!keeps || moves) dial_now();
  else plan_return();
}

void RpcRedialChannel::Core::renew() {
  if (current != nullptr) {
    const auto found = std::find(endpoints.begin(), endpoints.end(), current->server);
    if (found != endpoints.end()) next = static_cast<std::size_t>(found - endpoints.begin());
  }
  dial_now();
}

void RpcRedialChannel::Core::start_round() {
  failed_in_round = strangers_in_round = 0;
  rejected_in_round = false;
}

// Forgets what was under way.
void RpcRedialChannel::Core::dial_now() {
  attempt.reset();
  cancel_return();
  start_round();
  backoff.reset();
  dial();
}

void RpcRedialChannel::Core::dial() {
  timer.stop();
  state.next_attempt = kNever;
  if (endpoints.empty() || attempt != nullptr) return;
  dialling = endpoints[next++ % endpoints.size()];
  attempt_since = loop.now();
  attempt = dialer.dial(dialling, attempt_since + options.connect_time_max,
                        [this](Result<std::unique_ptr<ByteStream>> result) { dialled(std::move(result)); });
}

void RpcRedialChannel::Core::dialled(Result<std::unique_ptr<ByteStream>> result) {
  loop.destroy_later(std::move(attempt));
  if (result.ok()) connected(make_link(dialling, std::move(*result)), options.drain_time_max);
  else attempt_failed(result.error());
}

void RpcRedialChannel::Core::attempt_failed(const Error& why) {
  ++state.failures;
  if (!state.connected) {
    state.server = dialling;
    state.reason = fmt::format("{}: {}", dialling.to_string(), why.message);
  }
  if (why.code == Code::Unauthenticated || why.code == Code::Denied) {
    ++strangers_in_round;
    rejected_in_round = rejected_in_round || !is_own_rejection(why);
  }
  if (++failed_in_round < endpoints.size()) return dial();
  // One rejection suffices, because the other addresses may be stale forever. A host that we reject says
  // nothing about our certificate, so it counts only if every address is like it.
  refused = !state.connected && (rejected_in_round || strangers_in_round == failed_in_round);
  start_round();
  const MonoTime at = loop.now() + backoff.next_jittered(rng);
  state.next_attempt = at;
  timer.start_at(at);
}

std::unique_ptr<Link> RpcRedialChannel::Core::make_link(const Endpoint& server, std::unique_ptr<ByteStream> stream) {
  auto owned = std::make_unique<Link>(Link{server, loop.now(), nullptr});
  Link* link = owned.get();
  link->channel = std::make_unique<RpcHttp2Channel>(std::move(stream), options.channel,
                                                    [this, link](const Status& why) { closed(link, why); });
  link->channel->set_on_going_away([this, link] { going_away(link); });
  return owned;
}

void RpcRedialChannel::Core::connected(std::unique_ptr<Link> link, Duration drain_time) {
  if (current != nullptr) drain(std::move(current), drain_time);
  current = std::move(link);
  ++generation;
  current->channel->set_ping_intervals(ping_intervals);
  start_round();
  refused = false;
  state = RpcLinkState{.connected = true, .server = current->server, .since = current->since};
  return_backoff.reset();
  plan_return();
  tell();
}

void RpcRedialChannel::Core::cancel_return() {
  return_timer.stop();
  return_attempt.reset();
  probe.reset();
  if (candidate != nullptr) loop.destroy_later(std::move(candidate));
}

// While another connection is being made, connected() plans it.
void RpcRedialChannel::Core::plan_return() {
  cancel_return();
  const bool is_settled = current != nullptr && attempt == nullptr && timer.deadline() == kNever;
  if (is_settled && options.return_after != Duration::zero() && current->server != home)
    return_timer.start_after(return_backoff.next_jittered(rng));
}

void RpcRedialChannel::Core::dial_home() {
  return_attempt = dialer.dial(home, loop.now() + options.connect_time_max,
                               [this](Result<std::unique_ptr<ByteStream>> result) { probe_home(std::move(result)); });
}

// A connection that breaks fails its probe, so closed() and going_away() can ignore the candidate.
void RpcRedialChannel::Core::probe_home(Result<std::unique_ptr<ByteStream>> result) {
  loop.destroy_later(std::move(return_attempt));
  if (!result.ok()) return plan_return();
  candidate = make_link(home, std::move(*result));
  probe = candidate->channel->call(options.probe, {}, loop.now() + options.connect_time_max,
                                   [this](const Result<Bytes>& reply) { home_probed(reply.ok()); });
}

void RpcRedialChannel::Core::home_probed(bool is_fit) {
  loop.destroy_later(std::move(probe));
  if (!is_fit || !candidate->channel->accepting()) return plan_return();
  next = static_cast<std::size_t>(std::ranges::find(endpoints, home) - endpoints.begin()) + 1;
  connected(std::move(candidate), kReturnDrainTime);
}

void RpcRedialChannel::Core::closed(Link* link, const Status& why) {
  if (link != current.get()) {
    const auto found = std::find_if(draining.begin(), draining.end(), [link](const auto& one) { return one.get() == link; });
    if (found == draining.end()) return;
    loop.destroy_later(std::move(*found));
    draining.erase(found);
    return;
  }
  loop.destroy_later(std::move(current));
  lost_server(*link, why.ok() ? error(Code::Unavailable, "the server closed the connection") : why.error());
}

void RpcRedialChannel::Core::going_away(Link* link) {
  if (link != current.get()) return;
  drain(std::move(current), options.drain_time_max);
  lost_server(*link, error(Code::Unavailable, "the server is going away"));
}

// New calls have no connection from here; another one is sought unless that is under way.
void RpcRedialChannel::Core::lost_server(const Link& link, const Error& why) {
  cancel_return();
  state.connected = false;
  state.since = loop.now();
  state.server = link.server;
  state.reason = fmt::format("{}: {}", link.server.to_string(), why.message);
  if (attempt == nullptr) {
    dialling = link.server;
    if (loop.now() >= link.since + options.stable_time) dial_now();
    else attempt_failed(why);
  }
  tell();
}

void RpcRedialChannel::Core::drain(std::unique_ptr<Link> link, Duration time_max) {
  link->channel->shut_down(loop.now() + time_max);
  draining.push_back(std::move(link));
  if (draining.size() <= options.draining_max) return;
  loop.destroy_later(std::move(draining.front()));
  draining.pop_front();
}

RpcRedialChannel::RpcRedialChannel(Loop& loop, RpcDialer& dialer, Rng rng, const RpcRedialOptions& options)
    : core_(std::make_unique<Core>(loop, dialer, rng, options)) {}

RpcRedialChannel::~RpcRedialChannel() = default;

std::unique_ptr<RpcCall> RpcRedialChannel::call(RpcMethod method, Bytes request, MonoTime deadline, OnReply on_reply) {
  CHECK(deadline != kNever, "a call needs a deadline");
  if (core_->current != nullptr) return core_->current->channel->call(method, std::move(request), deadline, std::move(on_reply));
  return std::make_unique<FailedCall>(core_->loop, core_->not_connected(), std::move(on_reply));
}

std::unique_ptr<RpcStream> RpcRedialChannel::open(RpcMethod method, Bytes request, RpcStreamObserver& observer) {
  if (core_->current != nullptr) return core_->current->channel->open(method, std::move(request), observer);
  return std::make_unique<FailedStream>(core_->loop, core_->not_connected(), observer);
}

void RpcRedialChannel::set_endpoints(std::vector<Endpoint> endpoints) { core_->set_endpoints(std::move(endpoints)); }
void RpcRedialChannel::renew() { core_->renew(); }
void RpcRedialChannel::dial_at_once() {
  const bool just_begun = core_->attempt != nullptr && core_->loop.now() < core_->attempt_since + core_->options.pause_min;
  if (core_->current == nullptr && !just_begun) core_->dial_now();
}
bool RpcRedialChannel::refused() const { return core_->refused; }
std::uint64_t RpcRedialChannel::generation() const { return core_->generation; }
void RpcRedialChannel::set_ping_intervals(RpcPingIntervals intervals) {
  core_->ping_intervals = intervals;
  if (core_->current != nullptr) core_->current->channel->set_ping_intervals(intervals);
}
const RpcLinkState& RpcRedialChannel::state() const { return core_->state; }
void RpcRedialChannel::set_on_change(UniqueFunction<void()> fn) { core_->on_change = std::move(fn); }

std::string RpcRedialChannel::describe() const {
  const RpcLinkState& state = core_->state;
  if (state.connected) return fmt::format("connected to {}", state.server.to_string());
  std::string text = "not connected: " + state.reason;
  if (state.next_attempt != kNever)
    text += fmt::format(" ({} failed attempts, next in {} ms)", state.failures,
                        std::max<std::int64_t>(to_millis(state.next_attempt - core_->loop.now()), 0));
  return text;
}

}  // namespace mesh::net
