// HTTP/2 sessions for tests: a connected pair, and one whose peer is played by the test.
#pragma once

#include <functional>

#include "net/http2/session.h"
#include "tests/unit/net/http2/http2_frames.h"
#include "tests/unit/net/memory_stream.h"
#include "tests/unit/net/net_fixture.h"

namespace mesh::net::http2_session_test {

using http2_frames::frame;
using http2_frames::get;

// Records one stream; its events can run something of the test.
struct StreamRecord final : Http2StreamObserver {
  void on_headers(Http2Headers got, Headers kind) override {
    (kind == Headers::Trailers ? trailers : kind == Headers::Head ? head : informational) = std::move(got);
    event();
  }
  void on_data(ByteView data) override {
    body.append(data);
    if (consume_at_once && stream != nullptr) stream->consume(data.size());
    event();
  }
  void on_end() override {
    ended = true;
    event();
  }
  void on_writable() override {
    ++writable;
    event();
  }
  void on_silence() override { ++silences; }
  void on_probe(Http2Probe probe) override {
    if (on_probed) on_probed(std::move(probe));
  }
  void on_reset(Http2Error code, const Error& why) override {
    reset = code;
    reason = why;
    event();
  }
  void event() {
    if (on_event) on_event();
  }

  std::unique_ptr<Http2Stream> stream;
  Http2Headers informational, head, trailers;
  Bytes body;
  bool ended = false;
  bool consume_at_once = true;
  int writable = 0;
  int silences = 0;
  std::function<void(Http2Probe)> on_probed;
  std::optional<Http2Error> reset;
  std::optional<Error> reason;
  std::function<void()> on_event;
};

struct End : Http2SessionObserver {
  void on_request(std::unique_ptr<Http2Stream> stream, Http2Headers head, bool) override {
    auto record = std::make_unique<StreamRecord>();
    record->stream = std::move(stream);
    record->head = std::move(head);
    record->consume_at_once = consume_at_once;
    record->stream->set_observer(record.get());
    requests.push_back(std::move(record));
    if (on_each) on_each(*requests.back());
  }
  void on_silence(bool now) override { silent = now; }
  void on_going_away() override { going_away = true; }
  void on_closed(const Status& why) override {
    EXPECT_FALSE(closed.has_value());
    closed = why;
  }

  std::vector<std::unique_ptr<StreamRecord>> requests;
  std::function<void(StreamRecord&)> on_each;
  std::optional<Status> closed;
  bool consume_at_once = true;
  bool going_away = false;
  bool silent = false;
  std::unique_ptr<Http2Session> session;
};

inline const std::vector<Http2Header> kGet = {
    {":method", "GET"}, {":scheme", "http"}, {":path", "/"}, {":authority", "x"}};
inline const std::vector<Http2Header> kOk = {{":status", "200"}};

struct Pair {
  explicit Pair(const Http2Options& client_options = {}, const Http2Options& server_options = {}) {
    StreamPair streams(loop);
    client.session = std::make_unique<Http2Session>(std::move(streams.a), Http2Session::Role::Client,
                                                    client_options, client);
    server.session = std::make_unique<Http2Session>(std::move(streams.b), Http2Session::Role::Server,
                                                    server_options, server);
  }
  // A request that has reached the server.
  StreamRecord& ask(StreamRecord& record, bool end = true) {
    const std::size_t before = server.requests.size();
    record.stream = client.session->request(kGet, record, end);
    REQUIRE(wait_for(loop, [&] { return server.requests.size() > before; }));
    return *server.requests.back();
  }

  Loop loop{"test"};
  End client, server;
};

// A session and a peer whose bytes the test writes.
struct RawPeer {
  explicit RawPeer(const Http2Options& options = {}, Http2Session::Role role = Http2Session::Role::Server) {
    auto made = std::make_unique<MemoryStream>(loop, output);
    stream = made.get();
    stream->gone = &gone;
    server.session = std::make_unique<Http2Session>(std::move(made), role, options, server);
    feed((role == Http2Session::Role::Server ? http2_frames::kPreface : "") + frame(4, 0, 0, ""));
  }
  void feed(const Bytes& bytes) {
    if (!gone) stream->feed(bytes);
    settle(loop, 2);
  }
  [[nodiscard]] std::ptrdiff_t sent(int type) const {
    return std::ranges::count(http2_frames::frames_in(output), type, &http2_frames::Frame::type);
  }

  Loop loop{"test"};
  Bytes output;
  bool gone = false;
  MemoryStream* stream = nullptr;
  End server;
};

}  // namespace mesh::net::http2_session_test
