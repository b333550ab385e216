// HTTP that is passed on: what a hostile client or server sends must reach the other side as what we took it for. Bit 0 of the
// first byte: the client is hostile, else the server; bit 1: it is the HTTP/2 of a server; the rest chooses how the bytes are cut. What
// was passed on is read again by a parser of its own: one message for each that we passed, with the same body, and nothing behind it.
#include <cstdint>

#include "net/http/stream.h"
#include "net/http1/parser.h"
#include "net/http1/writer.h"
#include "tests/fuzz/stream_feed.h"

using namespace mesh;
using namespace mesh::net;

namespace {

// Reads one message; the rest of the input is left in `input`.
template <class Parser>
Bytes body_of_one(Parser& parser, ByteView& input) {
  Bytes body;
  for (;;) {
    const auto advance = parser.advance(input);
    input.remove_prefix(advance.consumed);
    if (advance.step == Http1Parser::Step::Body)
      for (const ByteView piece : parser.pieces()) body.append(piece);
    if (advance.step == Http1Parser::Step::End) return body;
    CHECK(advance.step == Http1Parser::Step::Head || advance.step == Http1Parser::Step::Body, "what was passed on is {}: {}",
          advance.step == Http1Parser::Step::Failed ? "malformed" : "cut short", parser.failure().reason);
  }
}

struct NoClient final : HttpClientObserver {
  void on_closed(const Status&) override {}
};

// A request of the hostile client, on its way to a server by a connection of its own.
struct Passed final : HttpStreamObserver {
  Passed(Loop& loop, HttpRequest head, bool ends) : target(head.target), method(head.method_text) {
    session = ask_by_http1(std::make_unique<MemoryStream>(loop, output), {}, nobody);
    to = session->request(std::move(head), ends, ignored);
    ended = ends;
  }
  void on_data(ByteView data) override {
    body.append(data);
    to->send(data);
    from->consume(data.size());
  }
  void on_end(HttpHeaders trailers) override {
    if (!std::exchange(ended, true)) to->end(std::move(trailers));
    complete = true;
    from->answer({.status = 200, .headers = {}, .body = {}}, true);
  }
  void on_probe(Http2Probe held) override { probe = std::move(held); }
  void on_reset(HttpReset) override {}

  Http2Probe probe;
  struct Ignored final : HttpStreamObserver {
    void on_data(ByteView) override {}
    void on_end(HttpHeaders) override {}
    void on_reset(HttpReset) override {}
  } ignored;
  NoClient nobody;
  Bytes output, body;
  std::string target, method;
  std::unique_ptr<HttpClientSession> session;
  std::unique_ptr<HttpStream> to, from;
  bool ended = false;
  bool complete = false;
};

struct Proxy final : HttpServerObserver {
  explicit Proxy(Loop& on_loop) : loop(on_loop) {}
  void on_request(std::unique_ptr<HttpStream> stream, HttpRequest head, bool ends) override {
    const bool upgrade = !head.upgrade.empty();
    auto& one = *all.emplace_back(std::make_unique<Passed>(loop, std::move(head), ends));
    one.from = std::move(stream);
    one.from->set_observer(&one);
    if (upgrade) one.on_end({});  // it does not follow
  }
  void on_closed(const Status&) override {}
  Loop& loop;
  std::vector<std::unique_ptr<Passed>> all;
};

// Inputs of odd length use the settings of a connection between sites.
Http2Options vary_options(Http2Options options, ByteView data) {
  options.window_budget = std::make_shared<FairBudget>(data.size() % 3 == 0 ? 1000 : 1 << 20);
  options.silence_timeout = hours(1);
  options.stream_window_bytes = 40'000;
  options.forwards_pings = data.size() % 2 == 0;
  if (data.size() % 2 == 0) return options;
  options.paced = options.agent_extensions = true;
  options.connection_window_bytes = 65'535;
  options.relayed_window_bytes_max = 1 << 20;
  return options;
}

void hostile_client(Loop& loop, ByteView data, std::size_t step) {
  Proxy proxy(loop);
  Bytes output;
  auto stream = std::make_unique<MemoryStream>(loop, output);
  MemoryStream& peer = *stream;
  const auto session = serve_http(std::move(stream), {.http2 = vary_options(http2_options_for_passing_on(), data)}, proxy);
  feed(loop, peer, data, step);
  for (const auto& one : proxy.all) {
    if (!one->complete) continue;
    Http1RequestParser parser({.headers_bytes_max = 1 << 20, .headers_count_max = 10'000});
    // By HTTP/2 any token may be a method, and the parser knows but a few.
    CHECK(valid_header_name(one->method) && one->output.starts_with(one->method + ' '));
    if (method_of(one->method) == HttpMethod::Other) one->output.replace(0, one->method.size(), "PUT");
    ByteView rest = one->output;
    const Bytes body = body_of_one(parser, rest);
    const HttpRequest seen = parser.take_head();
    CHECK(rest.empty() && body == one->body, "{} bytes of body became {}, and {} are left", one->body.size(), body.size(), rest.size());
    CHECK(seen.target == one->target);
  }
}

// An answer of the hostile server, on its way to a client.
struct Answered final : HttpServerObserver, HttpStreamObserver {
  void on_request(std::unique_ptr<HttpStream> stream, HttpRequest, bool) override { to = std::move(stream); }
  void on_closed(const Status&) override {}
  void on_answer(HttpResponse head, bool ends) override {
    if (head.status == 101) return;
    if (head.status >= 200) ended = ends;
    to->answer(std::move(head), ends);
  }
  void on_data(ByteView data) override {
    body.append(data);
    to->send(data);
    from->consume(data.size());
  }
  void on_end(HttpHeaders trailers) override {
    if (!std::exchange(ended, true)) to->end(std::move(trailers));
    complete = true;
  }
  void on_reset(HttpReset) override {}

  Bytes body;
  std::unique_ptr<HttpStream> to, from;
  bool ended = false;
  bool complete = false;
};

void hostile_server(Loop& loop, ByteView data, std::size_t step, bool http2) {
  Answered answered;
  Bytes to_client, to_server;
  auto client = std::make_unique<MemoryStream>(loop, to_client);
  MemoryStream& asking = *client;
  const auto serving = serve_http1(std::move(client), {}, answered);
  asking.feed("GET / HTTP/1.1\r\nHost: a\r\n\r\n");
  CHECK(answered.to != nullptr);
  auto server = std::make_unique<MemoryStream>(loop, to_server);
  MemoryStream& peer = *server;
  NoClient nobody;
  const Http2Options options{.to_application = data.size() % 4 == 0, .reset_limit = data.size() % 4 == 0 ? Http2ResetLimit::RateAndRatio : Http2ResetLimit::None};
  const auto session = http2 ? ask_by_http2(std::move(server), vary_options(options, data), nobody) : ask_by_http1(std::move(server), {}, nobody);
  HttpRequest request;
  request.headers.add("host", "a");
  answered.from = session->request(std::move(request), true, answered);
  feed(loop, peer, data, step);
  if (!answered.complete) return;
  ByteView rest = to_client;
  for (;;) {
    Http1ResponseParser parser({.headers_bytes_max = 1 << 20, .headers_count_max = 10'000});
    const Bytes body = body_of_one(parser, rest);
    if (parser.take_head().status < 200) continue;
    CHECK(rest.empty() && body == answered.body, "{} bytes of body became {}, and {} are left", answered.body.size(), body.size(), rest.size());
    return;
  }
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  if (size < 1) return 0;
  static Loop loop("fuzz");
  const ByteView input(reinterpret_cast<const char*>(data) + 1, size - 1);
  const std::size_t step = (data[0] >> 2) + std::size_t{1};
  if ((data[0] & 1) != 0) hostile_client(loop, input, step == 64 ? input.size() + 1 : step);
  else hostile_server(loop, input, step == 64 ? input.size() + 1 : step, (data[0] & 2) != 0);
  turn(loop);
  return 0;
}
