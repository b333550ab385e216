// HTTP/1.1 uploads that continue after their response.
#include <sys/socket.h>

#include "net/http/stream.h"
#include "net/socket/tcp_limits.h"
#include "tests/unit/net/http/http_fixture.h"
#include "tests/unit/net/tls/tls_fixture.h"

namespace mesh::net::early_response_test {

void limit_receive_buffer(const ByteStream& stream, int bytes) {
  REQUIRE_EQ(setsockopt(stream.descriptor(), SOL_SOCKET, SO_RCVBUF, &bytes, sizeof bytes), 0);
}

TEST_CASE("an HTTP/1.1 upload that has arrived survives a failure of the connection after the response") {
  for (const std::size_t missing : {0UZ, 1UZ}) {
    CAPTURE(missing);
    Loop loop("test");
    StreamPair pair(loop);
    HttpServer server;
    server.handle = nullptr;
    server.on_head = [](HttpRecord& one) {
      one.consuming = false;
      one.stream->answer({}, true);
    };
    const auto session = serve_http1(std::move(pair.b), {.window_bytes = 100}, server);
    pair.a->resume_reading();
    pair.a->write("POST / HTTP/1.1\r\nHost: db\r\nContent-Length: 300\r\n\r\n" + Bytes(200, 'a'));
    REQUIRE(wait_for(loop, [&] { return pair.at_a.received.ends_with("\r\n\r\n"); }));
    pair.a->write(Bytes(100 - missing, 'b'));
    settle(loop);
    pair.a->reset();
    settle(loop);

    HttpRecord& upload = *server.requests.at(0);
    REQUIRE_EQ(upload.body.size(), 200u);
    upload.consuming = true;
    upload.stream->consume(200);
    REQUIRE(wait_for(loop, [&] { return upload.over() && server.closed.has_value(); }));
    EXPECT_EQ(upload.body.size(), 300 - missing);
    EXPECT_EQ(upload.ended, missing == 0);
    EXPECT_EQ(upload.reset.has_value(), missing != 0);
  }
}

TEST_CASE("a dedicated connection is free as soon as an upload ends after its response") {
  Loop loop("test");
  (void)loop.batch_sends();
  StreamPair pair(loop);
  HttpClientRecord client;
  Http1ClientOptions options;
  options.reuse_after_early_response = true;
  const auto asking = ask_by_http1(std::move(pair.a), options, client);
  pair.b->resume_reading();
  HttpRecord one;
  one.stream = asking->request(http_request("POST", "/"), false, one);
  one.stream->send("part");
  REQUIRE(wait_for(loop, [&] { return pair.at_b.received.ends_with("part\r\n"); }));
  pair.b->write("HTTP/1.1 401 Unauthorized\r\nContent-Length: 2\r\n\r\nno");
  REQUIRE(wait_for(loop, [&] { return one.over(); }));
  one.stream->end({});
  EXPECT(asking->free());
  EXPECT(wait_for(loop, [&] { return pair.at_b.received.ends_with("0\r\n\r\n"); }));
}

TEST_CASE("an upload that is still in the kernel survives a late close_notify and the end of its session") {
  for (const bool is_stopping : {false, true}) {
    CAPTURE(is_stopping);
    Loop loop("test");
    TlsPair pair(loop);
    limit_receive_buffer(*pair.b, 16 * 1024);
    const TlsStream& output = *pair.a;
    HttpClientRecord client;
    auto session = ask_by_http1(std::move(pair.a), {.await_close_notify = true}, client);
    HttpRecord upload;
    upload.stream = session->request(http_request("POST", "/"), false, upload);
    upload.stream->send(Bytes(150UZ * 1024, 'a'));
    upload.stream->end({});
    REQUIRE(wait_for(loop, [&] { return output.queued_bytes() == 0; }));
    REQUIRE_FALSE(is_delivered(output.descriptor()));

    pair.b->write("HTTP/1.1 200 OK\r\nContent-Length: 0\r\nConnection: close\r\n\r\n");
    REQUIRE(wait_for(loop, [&] { return upload.over(); }));
    if (is_stopping) {
      session.reset();
    } else {
      pair.b->shutdown_write();
      REQUIRE(wait_for(loop, [&] { return client.closed.has_value(); }));
      EXPECT(client.closed->ok());
    }

    limit_receive_buffer(*pair.b, 200 * 1024);
    pair.b->resume_reading();
    REQUIRE(wait_for(loop, [&] { return pair.at_b.ended || pair.at_b.failure.has_value(); }));
    EXPECT(pair.at_b.received.ends_with("a\r\n0\r\n\r\n"));
  }
}

}  // namespace mesh::net::early_response_test
