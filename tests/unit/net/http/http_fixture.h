// Both ends of HTTP, by either version, as tests want them.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "net/http/stream.h"
#include "tests/unit/net/net_fixture.h"

namespace mesh::net {

// One stream, of either side, and what came on it.
struct HttpRecord final : HttpStreamObserver {
  void on_answer(HttpResponse head, bool ends) override {
    if (head.status == 101 && takes_connection) connection = stream->take_connection();
    (head.status < 200 ? informational : answer) = std::move(head);
    headless_end = ends;
  }
  void on_data(ByteView data) override {
    body.append(data);
    if (consuming && stream) stream->consume(data.size());
  }
  void on_end(HttpHeaders fields) override {
    trailers = std::move(fields);
    ended = true;
    if (on_complete) on_complete(*this);
  }
  void on_writable() override { ++writable; }
  void on_silence() override { ++silences; }
  void on_reset(HttpReset why) override { reset = std::move(why); }
  [[nodiscard]] bool over() const { return ended || reset.has_value(); }

  std::unique_ptr<HttpStream> stream;
  HttpRequest request;
  HttpResponse informational{.status = 0, .headers = {}, .body = {}};
  HttpResponse answer{.status = 0, .headers = {}, .body = {}};
  HttpHeaders trailers;
  std::optional<HttpConnection> connection;  // after status 101
  Bytes body;
  std::optional<HttpReset> reset;
  std::function<void(HttpRecord&)> on_complete;
  bool headless_end = false;
  bool ended = false;
  bool consuming = true;
  bool takes_connection = true;  // after status 101, where it is the stream's own
  int writable = 0;
  int silences = 0;
};

struct HttpClientRecord final : HttpClientObserver {
  void on_free() override { ++freed; }
  void on_closed(const Status& why) override { closed = why; }
  int freed = 0;
  std::optional<Status> closed;
};

inline HttpRequest http_request(std::string method, std::string target, std::vector<HttpHeaders::Field> fields = {}) {
  HttpRequest request;
  request.method = method_of(method);
  request.method_text = std::move(method);
  request.target = std::move(target);
  request.headers.add("Host", "db.mesh");
  for (auto& [name, value] : fields) request.headers.add(name, value);
  return request;
}

// Answers each complete request by `handle`: at first with what it was asked.
struct HttpServer final : HttpServerObserver {
  void on_request(std::unique_ptr<HttpStream> stream, HttpRequest head, bool) override {
    auto& one = *requests.emplace_back(std::make_unique<HttpRecord>());
    one.stream = std::move(stream);
    one.request = std::move(head);
    one.stream->set_observer(&one);
    one.on_complete = handle;
    if (on_head) on_head(one);
  }
  void on_closed(const Status& why) override { closed = why; }

  static void echo(HttpRecord& one) {
    const std::string text = fmt::format("{} {} {}", one.request.method_text, one.request.target, one.body);
    HttpResponse head;
    head.headers.add("Content-Length", std::to_string(text.size()));
    one.stream->answer(std::move(head), false);
    one.stream->send(text);
    one.stream->end({});
  }

  std::function<void(HttpRecord&)> handle = echo;
  std::function<void(HttpRecord&)> on_head;
  std::vector<std::unique_ptr<HttpRecord>> requests;
  std::optional<Status> closed;
};

// A program that serves HTTP, by either version, on a port of its own.
struct HttpProgram {
  explicit HttpProgram(Loop& loop, HttpServer& with) {
    auto made = StreamListener::listen(loop, any_loopback_port(), {}, [this, &with](std::unique_ptr<Stream> stream) {
      sessions.push_back(serve_http(std::move(stream), {}, with));
    });
    REQUIRE(made.ok());
    listener = std::move(*made);
    at = listener->local();
  }
  [[nodiscard]] const Endpoint& where() const { return at; }
  std::vector<std::unique_ptr<HttpServerSession>> sessions;
  std::unique_ptr<StreamListener> listener;  // null: nobody listens any more
  Endpoint at;
};

}  // namespace mesh::net
