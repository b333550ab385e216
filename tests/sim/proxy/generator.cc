// Turns a seed into a scenario. Each seed enables only a few features (swarm testing), so that most requests
// have one possible outcome and the checker can insist on it. Some seeds follow a theme that chance alone
// would rarely produce.
#include <algorithm>

#include "tests/sim/proxy/body.h"
#include "tests/sim/proxy/scenario.h"

namespace mesh::proxy_sim {
namespace {

using Ending = Reply::Ending;
using Kind = Trouble::Kind;

constexpr std::size_t kKiB = 1024;

// How often a seed's requests and replies have each feature, in percent.
struct Frequencies {
  std::size_t body = 67;
  std::size_t large_upload = 0;
  std::size_t large_response = 0;
  std::size_t pause = 0;
  std::size_t slow_reply = 0;
  std::size_t slow_reader = 0;
  std::size_t error = 0;
  std::size_t breakage = 0;
  std::size_t refusal = 0;
  std::size_t early_reply = 0;
  std::size_t expect = 0;
  std::size_t abort = 0;
  std::size_t half_close = 0;
  std::size_t deadline = 0;  // the application gives up when it passes
  std::size_t override = 0;  // of the timeout or the retries, in a header
};

class Generator {
 public:
  explicit Generator(std::uint64_t seed) : rng_(seed) {}

  Scenario generate();

 private:
  bool percent(std::size_t share) { return rng_.chance(share, 100); }
  bool enables(std::size_t share) { return percent(share * boost_); }
  template <class T>
  T one_of(std::initializer_list<T> values) {
    return values.begin()[rng_.below(values.size())];
  }
  Duration millis(std::int64_t low, std::int64_t high) {
    return rng_.between(milliseconds(low), milliseconds(high));
  }
  Duration some_delay();
  Duration some_timeout() {
    return milliseconds(rng_.between(200, one_of<std::uint64_t>({600, 1500, 4000})));
  }
  [[nodiscard]] bool is(Protocol protocol) const { return out_.protocol == protocol; }
  [[nodiscard]] bool speaks_http2() const { return is(Protocol::Http2) || is(Protocol::Grpc); }

  void choose_topology(std::size_t instances);
  void choose_frequencies();
  void choose_timeouts();
  void choose_limits_and_filters();
  void add_trouble(Kind kind, Time from);
  void add_requests(std::size_t count, Duration span);
  Request make_request(Time start);
  Reply make_reply(const Request& request);
  void make_failure(Reply& reply);
  Body make_body(std::size_t bytes);
  std::size_t some_size(bool large);

  void mixed();
  void failing_instances();
  void refusing_instance();
  void slow_accept();
  void silent_host();
  void full_queue();
  void hedges();
  void held_bodies();
  void early_responses();
  void crowded_limits();
  void sticky_users();
  void retry_storm();
  void flood();

  Rng rng_;
  Scenario out_;
  Frequencies often_;
  std::size_t boost_ = 1;  // some seeds combine many features
};

Scenario Generator::generate() {
  using enum Protocol;
  out_.protocol = one_of({Http1, Http1, Http1, Http2, Http2, Grpc, Grpc, Grpc, Tcp});
  out_.network_delay =
      one_of({microseconds(100), microseconds(100), microseconds(1000), microseconds(15'000)});
  out_.turn_max = one_of({microseconds(5), microseconds(30), microseconds(200)});
  out_.socket_buffer_bytes = one_of({16 * kKiB, 64 * kKiB, 256 * kKiB});
  out_.batches_sends = percent(50);
  boost_ = one_of({1, 1, 1, 2, 3});
  struct Theme {
    std::uint64_t percent;
    void (Generator::*build)();
    bool needs_http;
  };
  constexpr Theme kThemes[] = {
      {18, &Generator::failing_instances, true}, {8, &Generator::hedges, true},
      {8, &Generator::held_bodies, true},        {6, &Generator::early_responses, true},
      {2, &Generator::sticky_users, true},       {2, &Generator::retry_storm, true},
      {8, &Generator::silent_host, false},       {6, &Generator::full_queue, false},
      {5, &Generator::refusing_instance, false}, {4, &Generator::slow_accept, false},
      {4, &Generator::crowded_limits, false},    {1, &Generator::flood, false}};
  auto build = &Generator::mixed;
  std::uint64_t draw = rng_.below(100);
  for (const Theme& theme : kThemes) {
    if (draw < theme.percent) {
      if (!theme.needs_http || !is(Tcp)) build = theme.build;
      break;
    }
    draw -= theme.percent;
  }
  (this->*build)();
  return std::move(out_);
}

// ---- themes ----

void Generator::mixed() {
  choose_topology(one_of({1, 1, 2, 2, 3, 4}));
  choose_frequencies();
  choose_timeouts();
  choose_limits_and_filters();
  add_requests(one_of({1, 1, 2, 2, 3, 5}), one_of({millis(1, 2), millis(10, 500), millis(1000, 12'000)}));
  for (int count = one_of({0, 0, 0, 1, 1, 2}); count > 0; --count) {
    const Time near = out_.requests[rng_.below(out_.requests.size())].start;
    const Time from =
        one_of<Time>({{}, near + rng_.between({}, 8 * out_.network_delay), near + some_delay()});
    add_trouble(static_cast<Kind>(rng_.below(static_cast<std::uint64_t>(Kind::Denied) + 1)), from);
  }
}

// Retries and hedges on a sound network.
void Generator::failing_instances() {
  choose_topology(one_of({1, 2, 2, 3, 4}));
  choose_frequencies();
  *one_of({&often_.error, &often_.error, &often_.breakage, &often_.slow_reply, &often_.refusal}) = 70;
  if (percent(25)) often_.error = often_.refusal = 50;
  choose_timeouts();
  out_.settings.retries = one_of({0U, 1U, 1U, 2U, 3U, 4U});

  if (percent(20)) choose_limits_and_filters();
  add_requests(one_of({1, 1, 2, 3}), millis(1, 1500));
}

void Generator::refusing_instance() {
  choose_topology(one_of({1, 2, 2, 2, 3, 4}));
  often_.large_upload = 40;
  often_.pause = one_of({0, 30});
  out_.settings.retains_bodies = percent(80);
  add_trouble(Kind::Refuses, {});
  while (percent(40)) add_trouble(Kind::Refuses, {});
  if (!is(Protocol::Tcp) && percent(40)) out_.settings.retries = one_of({1U, 2U, 4U});
  add_requests(one_of({1, 2, 3}), millis(1, 1000));
}

// An upload outgrows the source's buffer at about the time when the destination may return it.
void Generator::slow_accept() {
  choose_topology(one_of({1, 1, 2, 3}));
  out_.network_delay = milliseconds(15);
  out_.settings.retains_bodies = percent(50);
  out_.troubles.push_back({Kind::QueueFull, 0, {{}, millis(1500, 5000)}});
  add_requests(one_of({1, 1, 2}), millis(1, 50));
  for (Request& request : out_.requests) {
    if (!request.has_body || percent(25)) continue;
    const std::size_t rest = (is(Protocol::Grpc) ? 540 : 140) * kMessageBytes;
    request.body.pieces = {{{}, rng_.between(1, 40) * kMessageBytes}, {millis(1000, 1200), rest}};
  }
  if (out_.instances[0] != 0 && percent(50))
    out_.troubles.push_back({Kind::Gap, out_.instances[0], {millis(800, 1000), millis(1300, 1800)}});
}

// Requests are in flight, or arrive on open connections, when a host stops responding.
void Generator::silent_host() {
  out_.instances = one_of<std::vector<std::size_t>>({{1}, {1, 0}, {1, 2}, {1, 2}, {1, 1, 2}});
  out_.hosts = std::ranges::max(out_.instances) + 1;
  often_.slow_reply = one_of({0, 40});
  often_.pause = one_of({0, 0, 40});
  if (percent(30)) choose_timeouts();
  if (percent(40) && !is(Protocol::Tcp)) out_.settings.retries = one_of({1U, 2U});
  const Kind kind = one_of({Kind::Gap, Kind::Gap, Kind::Gap, Kind::Lost, Kind::Cut});
  const Time from = millis(300, 500);
  const Time until = kind == Kind::Gap ? from + millis(1500, 8000) : kind == Kind::Lost ? kNoTime : from;
  out_.troubles.push_back({kind, 1, {from, until}});
  add_requests(2, milliseconds(100));
  for (int count = one_of({1, 2, 3}); count > 0; --count)
    out_.requests.push_back(
        make_request(from + one_of({millis(-100, 0), millis(0, 500), millis(0, 500), millis(0, 8000)})));
}

void Generator::full_queue() {
  choose_topology(one_of({1, 1, 2, 3}));
  if (percent(40)) out_.instances[0] = 0;
  often_.half_close = one_of({0, 0, 0, 60});
  often_.refusal = one_of({0, 0, 50});
  out_.troubles.push_back({Kind::QueueFull, 0, {{}, one_of({millis(500, 6000), millis(100'000, 100'000)})}});
  add_requests(one_of({1, 2, 3}), millis(1, 500));
  Settings& settings = out_.settings;
  if (percent(25)) settings.instance_connect_timeout = some_timeout();
  if (is(Protocol::Tcp)) return;
  if (percent(50))
    *one_of({&settings.timeout, &settings.try_timeout, &settings.idle_timeout}) = some_timeout();
  if (percent(40)) settings.retries = one_of({1U, 2U});
  if (percent(20)) settings.pending_max = 1;
}

// Both attempts are slow, and either may fail.
void Generator::hedges() {
  choose_topology(one_of({2, 2, 3}));
  if (percent(30)) out_.instances[0] = 0;
  choose_frequencies();
  often_.slow_reply = 100;
  often_.error = one_of({0, 50});
  often_.breakage = one_of({0, 50});
  often_.large_upload = one_of({0, 0, 0, 50});
  if (percent(50)) choose_timeouts();
  if (percent(15)) out_.settings.instance_request_timeout = some_timeout();
  out_.settings.hedge_after = millis(10, 150);
  if (percent(12)) add_trouble(Kind::Denied, millis(100, 600));
  add_requests(one_of({1, 2}), millis(1, 200));
  for (Request& request : out_.requests) request.has_idempotency_key = percent(85);
}

// Filters wait while the body arrives.
void Generator::held_bodies() {
  choose_topology(one_of({1, 2}));
  if (percent(40)) out_.instances[0] = 0;
  choose_frequencies();
  often_.pause = one_of({0, 70, 70});
  often_.large_upload = one_of({0, 70});
  Settings& settings = out_.settings;
  if (percent(50))
    *one_of({&settings.timeout, &settings.idle_timeout, &settings.idle_timeout}) = some_timeout();
  if (percent(50)) {
    often_.error = 70;
    settings.retries = one_of({1U, 2U});
  }
  settings.collects_bodies = !is(Protocol::Grpc) && percent(60);
  settings.has_authorizer = percent(settings.collects_bodies ? 15 : 60);
  if (percent(settings.collects_bodies || settings.has_authorizer ? 15 : 100))
    settings.injected_delay = millis(50, 1500);
  settings.mirrors = percent(15);
  often_.body = 100;
  add_requests(one_of({1, 2}), millis(1, 200));
}

void Generator::early_responses() {
  choose_topology(one_of({1, 1, 2}));
  choose_frequencies();
  often_.early_reply = 90;
  often_.pause = 70;
  often_.error = one_of({0, 60});
  if (percent(30)) choose_timeouts();
  if (percent(30)) *one_of({&out_.settings.timeout, &out_.settings.idle_timeout}) = some_timeout();
  if (percent(20)) choose_limits_and_filters();
  often_.body = 100;
  add_requests(one_of({1, 2}), millis(1, 3000));
}

// Later requests need the slots that earlier ones have had, however those ended.
void Generator::crowded_limits() {
  choose_topology(one_of({1, 1, 2}));
  choose_frequencies();
  often_.slow_reply = 60;
  if (percent(50)) choose_timeouts();
  Settings& settings = out_.settings;
  *one_of({&settings.requests_max, &settings.instance_connections_max,
           is(Protocol::Tcp) ? &settings.requests_max : &settings.pending_max}) = one_of({1U, 1U, 2U});
  add_requests(one_of({3, 4}), millis(100, 3000));
}

// The first requests show where each user belongs. Then one instance fails for long enough to get trials.
void Generator::sticky_users() {
  constexpr int kUsers = 3;
  choose_topology(one_of({2, 3}));
  out_.settings.sticky = true;
  const Kind kind = one_of({Kind::Refuses, Kind::Refuses, Kind::Errors});
  out_.troubles.push_back({kind, 0, {milliseconds(500), one_of<Time>({seconds(3), seconds(60)})}});
  const auto first_user = static_cast<int>(rng_.below(1000));
  const auto add = [&](int user, Time start) {
    out_.requests.emplace_back(make_request(start)).user = first_user + user;
  };
  for (int user = 1; user <= kUsers; ++user) add(user, millis(1, 100));
  for (int count = kind == Kind::Errors ? 10 : 3; count > 0; --count)
    add(kind == Kind::Errors ? 1 : count, millis(1000, 2000));
  for (int count = 0; count < 3; ++count) add(static_cast<int>(rng_.between(1, kUsers)), millis(7000, 9000));
}

// More retries are due than the budget allows.
void Generator::retry_storm() {
  choose_topology(one_of({1, 1, 2}));
  out_.settings.retries = one_of({2U, 3U, 5U});
  if (out_.instances.size() > 1 && percent(50)) out_.settings.hedge_after = millis(20, 50);
  add_requests(out_.settings.hedge_after != Duration{} ? 16 : rng_.between(6, 11),
               one_of({millis(1, 50), millis(500, 2500)}));
  for (Request& request : out_.requests) {
    request.has_idempotency_key = true;
    request.replies.assign(1, Reply{.status = is(Protocol::Grpc) ? 200 : 503, .has_body = false, .body = {}});
    request.replies[0].grpc_status = is(Protocol::Grpc) ? 14 : 0;
    if (out_.settings.hedge_after != Duration{}) request.replies[0] = {.delay = millis(100, 300), .body = {}};
  }
}

// A body that exceeds all buffers together meets a receiver that is not ready.
void Generator::flood() {
  choose_topology(1);
  out_.network_delay = microseconds(100);
  out_.turn_max = microseconds(5);
  out_.socket_buffer_bytes = 64 * kKiB;
  add_requests(1, milliseconds(1));
  Request& request = out_.requests[0];
  Reply& reply = request.replies[0];
  const bool upload = percent(60);
  if (upload) request.method = "POST";
  request.has_body = request.has_body || upload;
  reply.has_body = true;
  (upload ? request.body : reply.body).pieces.assign(10, {{}, kBodyBytesMax / 10});
  if (!upload)
    request.read_pause = seconds(2);
  else if (const std::uint64_t obstacle = rng_.below(4); obstacle == 0)
    out_.troubles.push_back({Kind::QueueFull, 0, {{}, seconds(2)}});
  else if (obstacle == 1 && !is(Protocol::Tcp))
    out_.settings.injected_delay = seconds(2);
  else
    reply.read_pause = seconds(2);
  if (percent(80)) request.abort_after = milliseconds(1800);
  if (!upload && !is(Protocol::Tcp) && percent(50)) out_.settings.idle_timeout = milliseconds(500);
}

// ---- parts ----

Duration Generator::some_delay() {
  if (percent(3)) return millis(5000, 35'000);
  return one_of({millis(1, 20), millis(20, 400), millis(20, 400), millis(400, 1200), millis(1000, 4000)});
}

void Generator::choose_topology(std::size_t instances) {
  for (; instances > 0; --instances) {
    const std::size_t host = percent(25) ? 0 : rng_.between(1, std::min(out_.hosts, kHostsMax - 1));
    out_.instances.push_back(host);
    out_.hosts = std::max(out_.hosts, host + 1);
  }
}

void Generator::choose_frequencies() {
  const auto sometimes = [this](std::size_t seeds) { return enables(seeds) ? one_of({30U, 70U}) : 0U; };
  often_ = {.large_upload = sometimes(15),
            .large_response = sometimes(8),
            .pause = sometimes(35),
            .slow_reply = sometimes(40),
            .slow_reader = sometimes(15),
            .error = sometimes(20),
            .breakage = sometimes(25),
            .refusal = sometimes(10),
            .early_reply = sometimes(25),
            .expect = sometimes(12),
            .abort = sometimes(15),
            .half_close = sometimes(15),
            .deadline = sometimes(20),
            .override = sometimes(18)};
}

void Generator::choose_timeouts() {
  Settings& settings = out_.settings;
  if (enables(5)) settings.instance_connect_timeout = some_timeout();
  if (is(Protocol::Tcp)) return;
  if (enables(20)) settings.timeout = some_timeout();
  if (enables(25)) settings.try_timeout = some_timeout();
  if (enables(15)) settings.idle_timeout = some_timeout();
  if (enables(8)) settings.instance_request_timeout = some_timeout();
  if (enables(8)) settings.instance_idle_timeout = some_timeout();
  if (percent(40)) settings.retries = one_of({1U, 2U, 3U});
  if (percent(20)) settings.retry_on = {500, 429, 8};
  if (enables(10)) settings.hedge_after = millis(20, 1000);
  settings.allows_overrides = percent(25);
}

void Generator::choose_limits_and_filters() {
  Settings& settings = out_.settings;
  if (enables(12)) settings.requests_max = one_of({1U, 1U, 2U});
  if (enables(8)) settings.instance_connections_max = one_of({1U, 2U});
  if (is(Protocol::Tcp)) return;
  if (enables(5)) settings.pending_max = one_of({1U, 2U});
  if (enables(8)) settings.injected_delay = millis(1, 1500);
  if (enables(8)) settings.request_bytes_max = one_of({2 * kMessageBytes, 140 * kMessageBytes});
  settings.collects_bodies = enables(12) && !is(Protocol::Grpc);
  settings.has_authorizer = enables(12);
  settings.mirrors = enables(6);
  settings.sticky = enables(8);
}

void Generator::add_trouble(Kind kind, Time from) {
  Trouble trouble{kind, rng_.below(out_.instances.size()), {from, from + millis(100, 6000)}};
  if (!trouble.is_of_instance()) trouble.target = kind == Kind::Denied ? 0 : out_.instances[trouble.target];
  if (kind == Kind::Drain && percent(30)) trouble.target = 0;
  const bool needs_path = kind == Kind::Gap || kind == Kind::Lost || kind == Kind::Cut;
  const auto conflicts = [&](const Trouble& other) {
    return other.is_of_instance() == trouble.is_of_instance() && other.target == trouble.target;
  };
  if ((needs_path && trouble.target == 0) || std::ranges::any_of(out_.troubles, conflicts)) return;
  if (kind == Kind::Errors && is(Protocol::Tcp)) return;
  if (kind == Kind::ClosesIdle || kind == Kind::Cut) trouble.during.until = from;
  if (kind == Kind::Lost) trouble.during.until = kNoTime;
  const bool may_last = kind == Kind::Refuses || kind == Kind::QueueFull || kind == Kind::Drain;
  if (may_last && percent(kind == Kind::QueueFull ? 15 : 50)) trouble.during.until = from + seconds(100);
  out_.troubles.push_back(trouble);
}

void Generator::add_requests(std::size_t count, Duration span) {
  for (; count > 0; --count) out_.requests.push_back(make_request(milliseconds(1) + rng_.between({}, span)));
}

Request Generator::make_request(Time start) {
  const bool http = is(Protocol::Http1) || is(Protocol::Http2);
  Request request;
  request.start = start;
  request.http2 = is(Protocol::Grpc) || (http && percent(45));
  request.method = !http ? "POST" : percent(often_.body) ? one_of({"PUT", "POST"}) : "GET";
  request.has_idempotency_key = !is(Protocol::Tcp) && request.method == "POST" && percent(30);
  request.has_body = !http || (request.method != "GET" && percent(90));
  if (request.has_body) request.body = make_body(some_size(percent(often_.large_upload)));
  if (is(Protocol::Grpc)) request.body.has_trailers = false;
  request.expects_continue = http && request.body.size() != 0 && percent(often_.expect);
  if (!is(Protocol::Tcp) && percent(often_.override)) request.timeout = some_timeout();
  if (!is(Protocol::Tcp) && percent(often_.override / 2)) request.retries = one_of({0U, 1U, 3U});
  if (out_.settings.sticky) request.user = static_cast<int>(rng_.between(1, 3));
  if (percent(often_.slow_reader)) request.read_pause = some_delay();
  request.half_closes = http && !request.http2 && percent(often_.half_close);
  if (percent(often_.abort))
    request.abort_after = percent(30) ? rng_.between({}, 10 * out_.network_delay) : some_delay();
  request.aborts_with_fin = http && !request.http2 && percent(30);
  if (out_.settings.has_authorizer) request.authorizer_delay = one_of({millis(0, 2), millis(2, 800)});
  request.authorized = !out_.settings.has_authorizer || percent(85);
  const bool may_fail = often_.error + often_.breakage + often_.refusal + often_.slow_reply != 0;
  for (std::size_t count = may_fail ? rng_.between(1, 4) : 1; count > 0; --count)
    request.replies.push_back(make_reply(request));
  return request;
}

Reply Generator::make_reply(const Request& request) {
  Reply reply;
  if (request.has_body && percent(often_.slow_reader)) reply.read_pause = some_delay();
  reply.sends_continue = !speaks_http2() || percent(50);
  if (request.has_body && percent(often_.early_reply))
    reply.after_bytes = percent(50) ? 0 : rng_.below(request.body.size() + 1);
  if (percent(often_.slow_reply)) reply.delay = some_delay();
  if (request.half_closes && percent(40)) reply.delay = millis(500, 3000);
  reply.has_body = is(Protocol::Grpc) || is(Protocol::Tcp) || percent(85);
  reply.body = make_body(reply.has_body ? some_size(percent(often_.large_response)) : 0);
  reply.closes = !is(Protocol::Tcp) && percent(reply.after_bytes == Reply::kWholeRequest ? 10 : 30);
  if (reply.after_bytes != Reply::kWholeRequest && !reply.closes && !is(Protocol::Tcp) && percent(30))
    reply.drops_upload_after = millis(1, 300);
  make_failure(reply);
  if (percent(often_.deadline) && (request.timeout != Duration{} || out_.settings.timeout != Duration{})) {
    reply = {.status = one_of({0, 200}),
             .body = make_body(kMessageBytes),
             .ending = Ending::ResetStream,
             .code = ResetCode::Cancel};
    reply.body.end_delay = reply.delay = seconds(5);
    if (reply.status != 0) reply.delay = {};
    reply.ends_at_deadline = true;
  }
  return reply;
}

void Generator::make_failure(Reply& reply) {
  if (speaks_http2() && percent(often_.refusal)) {
    reply = {.after_bytes = 0, .status = 0, .body = {}, .ending = one_of({Ending::Refuse, Ending::GoAway})};
    if (reply.ending == Ending::Refuse && percent(30)) reply.delay = millis(1, 300);
  } else if (percent(often_.breakage)) {
    if (percent(60)) reply.status = 0;
    reply.has_body = true;
    reply.closes = false;
    reply.ending = is(Protocol::Tcp) ? Ending::Abort : one_of({Ending::Close, Ending::Abort});
    if (speaks_http2() && percent(60)) reply.ending = Ending::ResetStream;
    reply.code =
        one_of({ResetCode::Internal, ResetCode::Internal, ResetCode::Cancel, ResetCode::EnhanceYourCalm});
    if (percent(70)) reply.body.end_delay = millis(100, 600);
    if (!reply.body.pieces.empty() && percent(30)) reply.body.pieces.back().bytes /= 2;
  } else if (is(Protocol::Grpc) && percent(often_.error)) {
    reply.grpc_status = one_of({14, 14, 14, 8, 13, 5});
    reply.has_body = percent(20);
  } else if (!is(Protocol::Tcp) && !is(Protocol::Grpc) && percent(often_.error)) {
    reply.status = one_of({503, 503, 502, 504, 500, 501, 429, 404});
    reply.forges_reason = percent(15);
  }
}

// Sizes next to the replay limits are frequent.
std::size_t Generator::some_size(bool large) {
  if (!large) return one_of<std::size_t>({0, 1, 1, 2, 3, 12, 40}) * kMessageBytes;
  const std::size_t limit = is(Protocol::Grpc) && percent(60) ? 256 * kKiB : 64 * kKiB;
  return one_of<std::size_t>({limit, limit, limit + kMessageBytes, limit + 40 * kKiB, limit + 40 * kKiB,
                              percent(30) ? 640 * kKiB : limit - 20 * kKiB});
}

Body Generator::make_body(std::size_t bytes) {
  Body body;
  const bool http = is(Protocol::Http1) || is(Protocol::Http2);
  const bool pauses = percent(often_.pause);
  for (std::size_t pieces = rng_.between(1, 3); pieces > 0 && bytes > 0; --pieces) {
    std::size_t size = pieces == 1 ? bytes : rng_.between(1, bytes);
    if (size > kMessageBytes && percent(70)) size -= (bytes % kMessageBytes == 0 ? size % kMessageBytes : 0);
    body.pieces.push_back({pauses && percent(70) ? some_delay() : Duration{}, size});
    bytes -= size;
  }
  body.has_length = http && percent(50);
  body.has_trailers = !is(Protocol::Tcp) && !body.has_length && percent(40);
  if (pauses && !body.has_length && percent(30)) body.end_delay = some_delay();
  return body;
}

}  // namespace

Scenario generate_scenario(std::uint64_t seed) { return Generator(seed).generate(); }

}  // namespace mesh::proxy_sim
