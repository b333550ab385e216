// The trailers hooks of the HTTP filter chain. No product filter uses the response hook yet, so these tests
// attach their own filters to a call and forward it to a real HTTP/2 application.
#include "tests/unit/agent/proxy/http/bare_calls.h"

namespace mesh::proxy::filter_trailers_test {

net::HttpHeaders with_checksum(std::string_view value) {
  net::HttpHeaders trailers;
  trailers.add("checksum", value);
  return trailers;
}

// Logs the trailers that it sees, and adds a response trailer with its name.
class LoggingFilter final : public StreamFilter {
 public:
  LoggingFilter(std::string name, std::string& events) : name_(std::move(name)), events_(events) {}

  void on_request_end(const net::HttpHeaders& trailers) override { log("request", trailers); }
  void on_response_trailers(net::HttpHeaders& trailers) override {
    log("response", trailers);
    trailers.add(name_, "1");
  }

 private:
  void log(std::string_view hook, const net::HttpHeaders& trailers) {
    events_ += fmt::format("{} {}:", name_, hook);
    for (const auto& [name, value] : trailers.fields()) events_ += fmt::format(" {}", name);
    events_ += '\n';
  }

  std::string name_;
  std::string& events_;
};

// Records the response. The test sends the request through `proxy`.
struct Client {
  net::HttpStreamObserver* proxy = nullptr;
  net::HttpRecord response;
};

class ClientStream final : public net::HttpStream {
 public:
  explicit ClientStream(Client& client) : client_(client) {}

  void set_observer(net::HttpStreamObserver* observer) override { client_.proxy = observer; }
  void answer(net::HttpResponse head, bool ends) override {
    client_.response.on_answer(std::move(head), ends);
  }
  bool send(ByteView data) override {
    client_.response.on_data(data);
    return true;
  }
  void end(net::HttpHeaders trailers) override { client_.response.on_end(std::move(trailers)); }
  void consume(std::size_t /*bytes*/) override {}

 private:
  Client& client_;
};

// One request through the filters "first" and "second".
struct FilteredCall : BareCalls {
  void start() {
    FilterChain chain;
    for (const char* name : {"first", "second"})
      chain.push_back(std::make_unique<LoggingFilter>(name, events));
    start_call(std::make_unique<ClientStream>(client), net::http_request("POST", "/"), false,
               std::move(chain));
  }
  void send(net::HttpHeaders trailers) {
    start();
    client.proxy->on_data("ping");
    client.proxy->on_end(std::move(trailers));
  }

  std::string events;  // one line for each hook
  Client client;
};

TEST_CASE("filter trailers: request hooks run in order, and response hooks in reverse") {
  FilteredCall call;
  call.server.handle = [](net::HttpRecord& request) {
    request.stream->answer({}, false);
    request.stream->send("pong");
    request.stream->end(with_checksum("of the response"));
  };
  call.send(with_checksum("of the request"));
  call.await_end();

  EXPECT_EQ(call.events,
            "first request: checksum\n"
            "second request: checksum\n"
            "second response: checksum\n"
            "first response: checksum second\n");
  REQUIRE(call.server.requests.size() == 1);
  EXPECT_EQ(call.server.requests[0]->trailers.get("checksum").value_or(""), "of the request");
  EXPECT_EQ(call.client.response.body, "pong");
  EXPECT_EQ(call.client.response.trailers.get("checksum").value_or(""), "of the response");
  EXPECT_EQ(call.client.response.trailers.get("first").value_or(""), "1");
  EXPECT_EQ(call.client.response.trailers.get("second").value_or(""), "1");
}

TEST_CASE("filter trailers: the hooks run at the end of a body without trailers") {
  FilteredCall call;
  call.send({});
  call.await_end();

  EXPECT_EQ(call.events,
            "first request:\n"
            "second request:\n"
            "second response:\n"
            "first response: second\n");
  EXPECT_EQ(call.client.response.trailers.get("first").value_or(""), "1");
}

TEST_CASE("filter trailers: a response without a body skips the response hook") {
  FilteredCall call;
  call.server.handle = [](net::HttpRecord& request) { request.stream->answer({}, true); };
  call.send({});
  call.await_end();

  EXPECT_EQ(call.client.response.answer.status, 200);
  EXPECT_EQ(call.events,
            "first request:\n"
            "second request:\n");
}

TEST_CASE("filter trailers: a generated response skips the response hook") {
  FilteredCall call;
  call.one.host.rules({}, model::IntentionAction::Deny);
  call.worker.publish(call.one.host.next);
  call.start();
  call.await_end();

  EXPECT_EQ(call.client.response.answer.status, 403);
  EXPECT_EQ(call.events, "");
}

// An authorizer's query is judged by that status, and may have a client's content type.
TEST_CASE("an error of the proxy's own request keeps its HTTP status, also if it looks like gRPC") {
  FilteredCall call;
  call.program.listener.reset();
  call.calls.ask_once(std::make_unique<ClientStream>(call.client),
                      net::http_request("POST", "/", {{"content-type", "application/grpc"}}), true, nullptr,
                      {});
  call.await_end();
  EXPECT_EQ(call.client.response.answer.status, 503);
}

TEST_CASE("filter trailers: the gRPC status of a lost response passes the response hook") {
  FilteredCall call;
  call.server.handle = [](net::HttpRecord& request) {
    net::HttpResponse head;
    head.headers.add("content-type", "application/grpc");
    request.stream->answer(std::move(head), false);
  };
  call.send({});
  REQUIRE(net::wait_for(call.one.loop, [&] { return call.client.response.answer.status == 200; }));
  call.server.requests[0]->stream.reset();
  call.await_end();

  EXPECT_EQ(call.events,
            "first request:\n"
            "second request:\n"
            "second response: grpc-status grpc-message\n"
            "first response: grpc-status grpc-message second\n");
  EXPECT_EQ(call.client.response.trailers.get("grpc-status").value_or(""), "1");
}

}  // namespace mesh::proxy::filter_trailers_test
