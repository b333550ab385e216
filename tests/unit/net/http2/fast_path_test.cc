#include <deque>

#include "base/rng.h"
#include "net/http2/fast_path_policy.h"
#include "net/http2/whole_message.h"
#include "tests/unit/net/http2/http2_fixture.h"

namespace mesh::net::fast_path_test {

using namespace http2_frames;
using http2_session_test::End;
using http2_session_test::RawPeer;
using http2_session_test::StreamRecord;

const Bytes kEntry = frame(
    kSettings, 0, 0, Bytes("\0\1", 2) + number(0) + Bytes("\0\1", 2) + number(4096) + "\xf6\xd4" + number(1));
const std::vector<Http2Header> kRequest = {{":method", "POST"},
                                           {":scheme", "http"},
                                           {":path", "/"},
                                           {":authority", "x"},
                                           {"X-Kept", "in the table"}};
const std::vector<Http2Header> kResponse = {{":status", "200"}, {"X-Kept", "in the other table"}};
const std::vector<Http2Header> kTrailers = {{"grpc-status", "0"}};

// A small header limit rules the fast path out, and changes nothing else for these tests.
Http2Options agent_options(bool fast = true) {
  Http2Options options{.agent_extensions = true, .keepalive_interval = hours(1)};
  if (!fast) options.headers_bytes_max = kWholeMessageBytesMax;
  return options;
}

std::string text_of(const Http2Headers& headers) {
  std::string text;
  for (const auto& [name, value] : headers.fields.fields()) text += fmt::format("{}={} ", name, value);
  return text;
}

std::string text_of(const StreamRecord& record) {
  if (record.reset) return fmt::format("reset {}\n", static_cast<int>(*record.reset));
  return fmt::format("{}| {}| {} bytes | {}| {}\n", text_of(record.informational), text_of(record.head),
                     record.body.size(), text_of(record.trailers), record.ended);
}

// One end, whose output moves only when the test says so.
struct Side : End {
  Side(Loop& loop, Http2Session::Role role, const Http2Options& options) {
    auto made = std::make_unique<MemoryStream>(loop, output);
    stream = made.get();
    stream->gone = &gone;
    session = std::make_unique<Http2Session>(std::move(made), role, options, *this);
  }
  Side(const Side&) = delete;
  Side& operator=(const Side&) = delete;
  ~Side() override { session.reset(); }

  void send_to(Side& other, std::size_t bytes = SIZE_MAX) {
    const Bytes piece = output.substr(delivered, bytes);
    delivered += piece.size();
    if (!piece.empty() && !other.gone) other.stream->feed(piece);
  }
  // Those that nghttp2 has not encoded.
  [[nodiscard]] std::ptrdiff_t literal_headers() const {
    const ByteView frames = ByteView(output).substr(output.starts_with(kPreface) ? kPreface.size() : 0);
    return std::ranges::count_if(frames_in(frames), [](const Frame& one) {
      return one.type == kHeaders && one.payload.starts_with(ByteView("\0\7:", 3));
    });
  }

  Bytes output;
  std::size_t delivered = 0;
  MemoryStream* stream = nullptr;
  bool gone = false;
};

struct Link {
  explicit Link(const Http2Options& client_options = agent_options(),
                const Http2Options& server_options = agent_options())
      : client(loop, Http2Session::Role::Client, client_options),
        server(loop, Http2Session::Role::Server, server_options) {}

  void flush() { settle(loop, 2); }
  void run() {
    do {
      client.send_to(server);
      server.send_to(client);
      flush();
    } while (client.delivered != client.output.size() || server.delivered != server.output.size());
  }
  StreamRecord& request(std::size_t body_bytes = 0) {
    StreamRecord& record = calls.emplace_back();
    record.stream = client.session->request(kRequest, record, body_bytes == 0);
    if (body_bytes != 0) (void)record.stream->send(Bytes(body_bytes, 'q'));
    record.stream->end();
    return record;
  }
  static void respond(StreamRecord& to, std::size_t body_bytes = 0, bool trailers = false) {
    to.stream->respond(kResponse, body_bytes == 0 && !trailers);
    if (body_bytes != 0) (void)to.stream->send(Bytes(body_bytes, 'r'));
    trailers ? to.stream->end(kTrailers) : to.stream->end();
  }
  void exchange(std::size_t body_bytes = 0, bool trailers = false) {
    const StreamRecord& call = request(body_bytes);
    run();
    StreamRecord& served = *server.requests.back();
    REQUIRE(served.ended);
    respond(served, body_bytes, trailers);
    run();
    REQUIRE(call.ended);
    EXPECT(served.body == Bytes(body_bytes, 'q'));
    EXPECT(call.body == Bytes(body_bytes, 'r'));
    EXPECT(served.head.get("x-kept") == kRequest.back().value);
    EXPECT(call.head.get("x-kept") == kResponse.back().value);
    EXPECT_EQ(text_of(call.trailers), trailers ? "grpc-status=0 " : "");
  }
  [[nodiscard]] std::string outcome() const {
    std::string text = fmt::format("{} {}\n", client.closed.has_value(), server.closed.has_value());
    for (const StreamRecord& call : calls) text += text_of(call);
    for (const auto& served : server.requests) text += text_of(*served);
    return text + fmt::format("{} and {} streams", client.session->streams(), server.session->streams());
  }

  Loop loop{"test"};
  std::deque<StreamRecord> calls;
  Side client;
  Side server;
};

TEST_CASE("fast path: after the first request, small ones that are alone bypass nghttp2") {
  Link link;
  link.exchange();
  EXPECT(link.client.output.ends_with(kEntry));
  const std::size_t before = link.client.output.size();
  link.exchange();
  link.exchange(1500);
  link.exchange(15'000, true);
  link.exchange(0, true);
  EXPECT_EQ(link.client.literal_headers(), 4);
  EXPECT_EQ(link.server.literal_headers(), 4);
  EXPECT_EQ(frames_in(link.client.output.substr(before)).size(), 6U);  // no control frame
  EXPECT_EQ(link.client.session->streams() + link.server.session->streams(), 0U);
}

TEST_CASE("fast path: it needs the server's offer, and is not used between sites") {
  Http2Options server = agent_options();
  SUBCASE("a released agent") { server = agent_options(false); }
  SUBCASE("another site") { server.relayed_window_bytes_max = server.connection_window_bytes; }
  Link link(agent_options(), server);
  link.exchange();
  link.exchange();
  EXPECT_EQ(link.client.output.find(kEntry), Bytes::npos);
  EXPECT_EQ(link.client.literal_headers(), 0);
}

TEST_CASE("fast path: pings do not end it") {
  Http2Options client = agent_options();
  client.keepalive_interval = milliseconds(5);
  Link link(client);
  link.exchange();
  const std::size_t before = link.client.output.size();
  REQUIRE(wait_for(link.loop, [&] { return link.client.output.size() != before; }));
  link.client.send_to(link.server);
  EXPECT(link.server.output.ends_with(frame(kPing, kAck, 0, Bytes(8, '\0'))));
  link.exchange();
  EXPECT_EQ(link.server.literal_headers(), 1);
}

TEST_CASE("fast path: a server that cannot follow still understands the client") {
  Link link;
  link.request();
  link.run();
  Link::respond(*link.server.requests.back());
  link.flush();
  link.server.send_to(link.client);
  link.flush();
  REQUIRE(link.client.output.ends_with(kEntry));
  link.server.stream->blocked = true;
  link.client.send_to(link.server);
  link.server.stream->blocked = false;
  link.exchange();
  link.exchange();
  EXPECT_EQ(link.client.literal_headers(), 1);
  EXPECT_EQ(link.server.literal_headers(), 0);
}

TEST_CASE("fast path: the connection's windows survive it") {
  Http2Options options = agent_options();
  options.connection_window_bytes = 1100 * 1024;
  Link link(options, options);
  link.exchange();
  for (int n = 0; n < 8; ++n) link.exchange(15'000);
  EXPECT_EQ(link.server.literal_headers(), 5);  // until 1 MiB is left
  link.exchange(std::size_t{3} * options.connection_window_bytes);
}

TEST_CASE("fast path: a shutdown serves the requests that crossed it, and refuses none that it has served") {
  Link link;
  link.exchange();
  link.exchange();
  const StreamRecord& crossing = link.request();
  link.flush();
  link.server.session->shut_down(kNever);
  link.run();
  Link::respond(*link.server.requests.back());
  link.run();
  EXPECT(crossing.ended);
  EXPECT(link.client.going_away);
  EXPECT_NE(link.server.output.find(frame(kGoaway, 0, 0, number(5) + number(0))), Bytes::npos);
}

TEST_CASE("fast path: an observer may destroy its session in any callback") {
  for (const bool at_client : {true, false})
    for (int events = 1; events <= (at_client ? 4 : 2); ++events) {
      Link link;
      link.exchange();
      Side& side = at_client ? link.client : link.server;
      int seen = 0;
      const auto count = [&] {
        if (++seen == events) side.session.reset();
      };
      StreamRecord& call = link.request(100);
      if (at_client) call.on_event = count;
      if (!at_client) link.server.on_each = [&](StreamRecord& served) { served.on_event = count; };
      link.run();
      Link::respond(*link.server.requests.back(), 100, true);
      link.run();
      EXPECT_EQ(seen, events);
    }
}

TEST_CASE("fast path: a stream gets no body after its session was destroyed in on_request") {
  Link link;
  link.exchange();
  link.server.on_each = [&](StreamRecord& served) {
    link.server.session.reset();  // this may free the input
    served.stream->set_observer(&served);
  };
  link.request(100);
  link.run();
  REQUIRE_EQ(link.server.requests.size(), 2U);
  EXPECT_EQ(link.server.requests.back()->body, "");
}

TEST_CASE("fast path: an observer may leave it in any callback") {
  using Action = void (*)(Link&, StreamRecord&);
  const std::array<Action, 4> actions = {
      [](Link& link, StreamRecord&) { link.request(100); },
      [](Link&, StreamRecord& record) { record.stream->reset(Http2Error::Cancel); },
      [](Link&, StreamRecord& record) { record.stream->probe(nullptr); },
      [](Link& link, StreamRecord&) { link.server.session->shut_down(kNever); }};
  // The events are the request's headers, body and end, and then the response's headers, body, trailers and
  // end.
  const auto outcome = [](bool fast, Action action, int event) {
    Link link(agent_options(fast), agent_options(fast));
    link.exchange();
    const auto count = [&](StreamRecord& record) {
      if (--event == 0) action(link, record);
    };
    link.server.on_each = [&](StreamRecord& served) {
      served.on_event = [&count, &served] { count(served); };
      count(served);
    };
    StreamRecord& call = link.request(100);
    call.on_event = [&] { count(call); };
    link.run();
    for (std::size_t n = 1; n < link.server.requests.size(); ++n) {
      Link::respond(*link.server.requests[n], 100, true);
      link.run();
    }
    if (link.client.session->accepting()) link.exchange();
    return link.outcome();
  };
  for (std::size_t action = 0; action < actions.size(); ++action)
    for (int event = 1; event <= 7; ++event) {
      CAPTURE(action);
      CAPTURE(event);
      EXPECT_EQ(outcome(true, actions[action], event), outcome(false, actions[action], event));
    }
}

TEST_CASE("fast path: the HPACK tables still agree after entering a second time") {
  // In the second, the server does not follow.
  std::array<Link, 2> links;
  for (Link& link : links) {
    for (std::size_t n = 0; n <= FastPathPolicy::kWorthwhileRequests; ++n) link.exchange();
    link.exchange(20'000);
  }
  (void)links[0].loop.run_until([] { return false; }, FastPathPolicy::kPauseMin + milliseconds(10));
  for (Link& link : links) {
    const bool follows = &link == links.data();
    link.request();
    link.run();
    Link::respond(*link.server.requests.back());
    link.flush();
    link.server.send_to(link.client);
    link.flush();
    REQUIRE(link.client.output.ends_with(kEntry));
    link.server.stream->blocked = !follows;
    link.client.send_to(link.server);
    link.server.stream->blocked = false;
    const std::ptrdiff_t before = link.server.literal_headers();
    for (const std::size_t bytes : {0U, 20'000U, 0U, 0U}) link.exchange(bytes);
    EXPECT_EQ(link.server.literal_headers() - before, follows ? 1 : 0);
  }
}

TEST_CASE("fast path: entering does not renew the allowance of resets") {
  Http2Options options = agent_options();
  options.resets_burst = 10;
  options.resets_per_second = 1;
  RawPeer peer(options);
  peer.feed(frame(kSettings, kAck, 0, "") + frame(kWindow, 0, 0, number(1 << 22)));
  std::uint32_t id = 1;
  const auto cancel_requests = [&] {
    for (std::uint32_t n = 1; n < options.resets_burst; ++n, id += 2)
      peer.feed(frame(kHeaders, kEnd | kEndHeaders, id, get()) + frame(kReset, 0, id, number(8)));
  };
  cancel_requests();
  EXPECT_EQ(refusal_in(peer.output), "");
  peer.feed(kEntry);
  cancel_requests();
  EXPECT_EQ(refusal_in(peer.output), "goaway 2");
}

// Random calls and deliveries on a connection that has served one request.
class Script {
 public:
  Script(std::uint64_t seed, bool fast) : rng_(seed), link_(agent_options(fast), agent_options(fast)) {
    link_.exchange();
    link_.request(some_size());
    for (int step = 0; step < 12; ++step) rng_.chance(1, 3) ? interfere() : proceed();
    link_.run();
    while (respond()) link_.run();
  }
  [[nodiscard]] bool bypassed() const { return link_.server.literal_headers() != 0; }
  [[nodiscard]] std::string outcome() const { return link_.outcome(); }

 private:
  std::size_t some_size() { return std::array<std::size_t, 4>{0, 10, 9000, 20'000}[rng_.below(4)]; }

  bool respond() {
    if (responded_ == link_.server.requests.size()) return false;
    const std::size_t bytes = some_size();
    Link::respond(*link_.server.requests[responded_++], bytes, rng_.chance(1, 2));
    return true;
  }
  void proceed() {
    link_.flush();
    link_.client.send_to(link_.server);
    if (rng_.chance(1, 2)) respond();
    if (rng_.chance(1, 2)) link_.flush();
    link_.server.send_to(link_.client);
    if (link_.client.session->streams() == 0 && link_.client.session->accepting()) link_.request(some_size());
  }
  void interfere() {
    Http2Stream& call = *link_.calls.back().stream;
    Http2Stream& served = *link_.server.requests.back()->stream;
    const std::uint64_t what = rng_.below(10);
    if (what == 0 && link_.client.session->accepting()) link_.request(some_size());
    if (what == 1) call.reset(Http2Error::Cancel);
    if (what == 2) served.reset(Http2Error::RefusedStream);
    if (what == 3) (void)call.half_close();
    if (what == 4) call.probe(nullptr);
    if (what == 5) served.probe(nullptr);
    if (what == 6 && responded_ < link_.server.requests.size()) served.inform({{{":status", "103"}}});
    if (what == 7) link_.server.session->shut_down(kNever);
    if (what == 8) link_.client.send_to(link_.server, 5);
    if (what == 9) link_.server.send_to(link_.client, 5);
  }

  Rng rng_;
  Link link_;
  std::size_t responded_ = 1;
};

TEST_CASE("fast path: whatever interrupts a request, the outcome is the same as with nghttp2") {
  constexpr std::uint64_t kSeeds = 300;
  std::uint64_t bypassed = 0;
  for (std::uint64_t seed = 0; seed < kSeeds; ++seed) {
    CAPTURE(seed);
    const std::string expected = Script(seed, false).outcome();
    const Script fast(seed, true);
    EXPECT_EQ(fast.outcome(), expected);
    bypassed += fast.bypassed() ? 1 : 0;
  }
  EXPECT(bypassed > kSeeds / 5);
}

TEST_CASE("fast path: an unusual request gets nghttp2's verdict") {
  const auto verdict = [](bool fast, const Bytes& frames) {
    RawPeer peer(agent_options(fast));
    peer.feed(frame(kSettings, kAck, 0, "") + kEntry);
    peer.feed(frames);
    std::string text = refusal_in(peer.output);
    for (const auto& served : peer.server.requests) text += text_of(*served);
    return text;
  };
  const auto with_body = [](const Bytes& fields) {
    return frame(kHeaders, kEndHeaders, 1, fields) + frame(kData, kEnd, 1, "abc");
  };
  const auto pseudo = [](const Bytes& method, const Bytes& path, const Bytes& authority) {
    return literal(":method", method) + literal(":scheme", "http") + literal(":path", path) +
           literal(":authority", authority);
  };
  const Bytes length = literal("content-length", "3");
  EXPECT(read_whole_request(with_body(get() + length)).has_value());
  for (const Bytes& frames : {with_body(get() + literal("content-length", "2")),
                              with_body(get() + literal("content-length", "+3")),
                              with_body(get() + length + length),
                              with_body(get() + literal("transfer-encoding", "chunked")),
                              with_body(get() + literal("connection", "close")),
                              with_body(get() + literal("te", "gzip")),
                              with_body(get() + literal("host", "y z")),
                              with_body(get() + literal("X", "y")),
                              with_body(get() + literal("x", "a\r\nb: c")),
                              with_body(get() + literal("x", " y")),
                              with_body(get() + literal(":path", "/other")),
                              with_body(literal(":method", "GET")),
                              with_body(pseudo("CONNECT", "/", "x")),
                              with_body(pseudo("G T", "/", "x")),
                              with_body(pseudo("GET", "/a b", "x")),
                              with_body(pseudo("GET", "a", "x")),
                              with_body(pseudo("GET", "/", "x/y")),
                              with_body(pseudo("GET", "/", "user@x")),
                              with_body(pseudo("GET", "/", "")),
                              with_body(get() + Bytes("\0\5x", 3)),
                              frame(kHeaders, kEnd | kEndHeaders, 1, get() + length),
                              frame(kHeaders, kEnd | kEndHeaders, 2, get()),
                              frame(kHeaders, kEndHeaders, 1, get()) + frame(kData, kEnd, 3, "abc")}) {
    EXPECT_FALSE(read_whole_request(frames).has_value());
    EXPECT_EQ(verdict(true, frames), verdict(false, frames));
  }
}

TEST_CASE("fast path: only a complete and valid response is whole") {
  const auto is_whole = [](const Bytes& fields, const Bytes& rest) {
    return read_whole_response(frame(kHeaders, kEndHeaders, 1, fields) + rest, {}).has_value();
  };
  const Bytes ok = literal(":status", "200");
  const Bytes body = frame(kData, kEnd, 1, "abc");
  EXPECT(is_whole(ok, body));
  EXPECT_FALSE(is_whole(ok, body.substr(0, body.size() - 1)));
  EXPECT_FALSE(is_whole(ok, frame(kData, 0, 1, "abc")));
  EXPECT_FALSE(is_whole(ok, frame(kData, 0, 1, "abc") + frame(kHeaders, kEnd | kEndHeaders, 1, ok)));
  EXPECT_FALSE(is_whole(ok + literal("content-length", "2"), body));
  EXPECT_FALSE(is_whole(ok + literal("content-length", "4"), body));
  EXPECT_FALSE(is_whole(literal(":status", "103"), body));
  EXPECT_FALSE(is_whole(literal(":status", "204"), body));
}

TEST_CASE("fast path: nghttp2 reads values of every length as the fast path does") {
  for (const std::size_t length : {0U, 126U, 127U, 128U, 254U, 255U, 256U, 15'000U}) {
    const std::string value(length, 'v');
    HttpHeaders headers;
    for (const auto& [name, text] : http2_session_test::kGet) headers.add(name, text);
    headers.add("X", value);
    MessageBuffer buffer{};
    const ByteView frames = write_whole_message({1, headers, nullptr, {}}, buffer);
    const auto message = read_whole_request(frames);
    EXPECT((message && message->headers.get("x") == value));
    RawPeer peer;
    peer.feed(Bytes(frames));
    REQUIRE_EQ(peer.server.requests.size(), 1U);
    EXPECT(peer.server.requests[0]->head.get("x") == value);
  }
}

TEST_CASE("fast path: a body that looks like the entry frame is only a body") {
  const Bytes data = frame(kData, 0, 1, kEntry);
  for (std::size_t first = 1; first < data.size(); ++first) {
    FrameScanner scanner(0);
    EXPECT_EQ(scanner.advance(data.substr(0, first), kEntry), first);
    EXPECT_FALSE(scanner.is_between_frames());
    EXPECT_EQ(scanner.advance(data.substr(first) + kEntry, kEntry), data.size() - first);
    EXPECT(scanner.is_between_frames());
  }
}

TEST_CASE("fast path: the policy waits after overlaps, resets and wasted attempts") {
  FastPathPolicy policy;
  MonoTime now = MonoTime{} + hours(1);
  const auto serve = [&](bool complete = true) {
    policy.on_stream_opened(1, now);
    policy.on_stream_closed(complete);
  };
  const auto is_due_after = [&](Duration pause) {
    return !policy.is_due(now + pause - milliseconds(1)) && policy.is_due(now += pause);
  };
  EXPECT_FALSE(policy.is_due(now));
  serve();
  EXPECT(policy.is_due(now));

  policy.on_stream_opened(1, now);
  policy.on_stream_opened(2, now);
  policy.on_stream_closed(false);
  policy.on_stream_closed(true);
  EXPECT_FALSE(policy.is_due(now + hours(1)));
  serve();
  EXPECT(is_due_after(seconds(1)));

  for (const int pause : {2, 4, 8, 16, 32, 64, 128, 256, 256}) {
    policy.on_entered(now);
    EXPECT_FALSE(policy.may_follow(now));
    policy.on_left(now);
    EXPECT(is_due_after(seconds(pause)));
    EXPECT(policy.may_follow(now));
  }
  policy.on_entered(now);
  for (std::size_t n = 0; n < FastPathPolicy::kWorthwhileRequests; ++n) serve();
  policy.on_left(now);
  EXPECT(is_due_after(seconds(1)));
}

}  // namespace mesh::net::fast_path_test
