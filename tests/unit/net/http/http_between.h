// A proxy as small as one can be, over connections that are memory: for tests that say which bytes go in and which must come out.
#pragma once

#include <list>
#include <memory>
#include <string>
#include <vector>

#include "net/http/stream.h"
#include "tests/unit/net/http2/http2_frames.h"
#include "tests/unit/net/memory_stream.h"
#include "tests/unit/net/net_fixture.h"

namespace mesh::net {

// Passes each request on by a connection of HTTP/1.1 of its own, and gives the client the answer that the next server has for everybody.
class HttpBetween final : HttpServerObserver {
 public:
  HttpBetween(int version, Bytes answer) : answer_(std::move(answer)) {
    auto made = std::make_unique<MemoryStream>(loop_, to_client);
    client_ = made.get();
    client_->gone = &client_gone_;
    serving_ = version == 1 ? serve_http1(std::move(made), {}, *this) : serve_http2(std::move(made), {}, *this);
    if (version == 2) feed(http2_frames::kPreface + http2_frames::frame(http2_frames::kSettings, 0, 0, ""));
  }

  void feed(ByteView bytes) {
    if (!client_gone_) client_->feed(bytes);
    settle(loop_, 3);
    for (auto& one : asked_) one->answer(answer_);
    settle(loop_, 3);
  }

  Bytes to_server;  // of all requests
  Bytes to_client;

 private:
  // One request and its answer.
  struct Asked final : HttpClientObserver {
    explicit Asked(HttpBetween& owner) : between(owner) {}
    void on_closed(const Status&) override {}
    void answer(ByteView bytes) {
      if (!request_over || std::exchange(answered, true)) return;
      if (!server_gone) raw->feed(bytes);
      if (!server_gone) raw->feed_end();
    }
    struct FromClient final : HttpStreamObserver {
      explicit FromClient(Asked& owner) : one(owner) {}
      void on_data(ByteView data) override {
        one.server->send(data);
        one.client->consume(data.size());
      }
      void on_end(HttpHeaders trailers) override {
        if (!one.request_ends) one.server->end(std::move(trailers));
        one.request_over = true;
      }
      void on_reset(HttpReset) override {
        one.client.reset();
        one.server.reset();
      }
      Asked& one;
    } from_client{*this};
    struct FromServer final : HttpStreamObserver {
      explicit FromServer(Asked& owner) : one(owner) {}
      void on_answer(HttpResponse head, bool ends) override {
        head.closes = false;
        one.answer_ends = ends;
        one.begun = head.status >= 200;
        if (one.client) one.client->answer(std::move(head), ends);
      }
      void on_data(ByteView data) override {
        if (one.client) one.client->send(data);
        one.server->consume(data.size());
      }
      void on_end(HttpHeaders trailers) override {
        if (one.client && !one.answer_ends) one.client->end(std::move(trailers));
      }
      void on_reset(HttpReset) override {
        if (one.client && !one.begun) one.client->answer({.status = 502, .headers = {}, .body = {}}, true);
        one.client.reset();
      }
      Asked& one;
    } from_server{*this};

    HttpBetween& between;
    MemoryStream* raw = nullptr;
    bool server_gone = false;
    bool request_ends = false;  // with its head
    bool request_over = false;
    bool answer_ends = false;
    bool begun = false;  // the answer itself
    bool answered = false;
    std::unique_ptr<HttpClientSession> asking;
    std::unique_ptr<HttpStream> client, server;
  };

  void on_request(std::unique_ptr<HttpStream> stream, HttpRequest head, bool ends) override {
    Asked& one = *asked_.emplace_back(std::make_unique<Asked>(*this));
    auto made = std::make_unique<MemoryStream>(loop_, to_server);
    one.raw = made.get();
    one.raw->gone = &one.server_gone;
    one.asking = ask_by_http1(std::move(made), {}, one);
    one.request_ends = ends;
    one.request_over = !head.upgrade.empty() && ends;  // on_end does not follow
    one.client = std::move(stream);
    one.client->set_observer(&one.from_client);
    one.server = one.asking->request(std::move(head), ends, one.from_server);
  }
  void on_closed(const Status&) override {}

  Loop loop_{"test"};
  const Bytes answer_;
  MemoryStream* client_ = nullptr;
  bool client_gone_ = false;
  std::list<std::unique_ptr<Asked>> asked_;
  std::unique_ptr<HttpServerSession> serving_;
};

}  // namespace mesh::net
