#include "agent/proxy/http/call/response_writer.h"

#include "tests/unit/agent/proxy/http/call/recorded_stream.h"
#include "tests/unit/net/http/http_fixture.h"

namespace mesh::proxy::response_writer_test {

using model::ReasonCode;
using Client = ResponseWriter::Client;

constexpr int kGrpcDeadlineExceeded = 4;
constexpr int kGrpcPermissionDenied = 7;
const Bytes kMessage("\0\0\0\0\2hi", 7);
const EndReport kDenial{ReasonCode::NoLongerAllowed, "policy changed", {}};

struct Fixture {
  explicit Fixture(Client client, const char* type = "application/grpc")
      : request(net::http_request("POST", "/a.B/C", {{"content-type", type}})),
        writer(stream, client, request, filters, *handles) {}

  void begin(ByteView body = {}) {
    net::HttpResponse response;
    response.headers.add("content-type", request.head.headers.get("content-type").value_or(""));
    writer.begin(std::move(response), {.status = 200});
    EXPECT_EQ(writer.write(body).consumed, body.size());
  }
  [[nodiscard]] std::string_view header(std::string_view name) const {
    return seen.heads.back().headers.get(name).value_or("");
  }
  [[nodiscard]] std::string_view trailer(std::string_view name) const {
    return seen.trailers ? seen.trailers->get(name).value_or("") : "";
  }

  MetricRegistry registry;
  ProxyMetrics metrics{registry};
  std::shared_ptr<HttpHandles> handles = WorkerMetrics(metrics).http(Direction::Outbound, "web", "db");
  std::unique_ptr<net::HttpStream> stream = std::make_unique<RecordedStream>();
  RecordedStream& seen = static_cast<RecordedStream&>(*stream);
  ProxiedRequest request;
  FilterChain filters;
  ResponseWriter writer;
};

TEST_CASE("response bytes are consumed only once the client has room") {
  Fixture one(Client::Application, "text/plain");
  one.begin("a");
  one.seen.has_room = false;
  EXPECT_EQ(one.writer.write("bc").consumed, 0U);
  EXPECT_EQ(one.writer.write("d").consumed, 0U);
  EXPECT(one.writer.is_blocked());
  EXPECT_EQ(one.writer.on_writable(), 3U);
  EXPECT_EQ(one.writer.on_writable(), 0U);
  EXPECT_EQ(one.seen.body, "abcd");
  EXPECT_EQ(one.writer.body_bytes(), 4U);
}

TEST_CASE("a flood of informational responses is cut to one a second") {
  Fixture one(Client::Application);
  for (const int second : {0, 3})
    for (int n = 0; n < 100; ++n)
      one.writer.inform({.status = 103, .headers = {}, .body = {}}, seconds(second));
  EXPECT_EQ(one.seen.heads.size(), 35U);
  EXPECT_FALSE(one.writer.has_begun());
}

TEST_CASE("only an application gets a local error as a gRPC status, and telemetry never does") {
  for (const Client client : {Client::Application, Client::Agent, Client::Internal}) {
    Fixture one(client);
    one.writer.respond(kDenial, {.date = "today"});
    EXPECT_EQ(one.seen.heads.back().status, client == Client::Application ? 200 : 403);
    EXPECT_EQ(one.header("grpc-status"), client == Client::Application ? "7" : "");
    EXPECT_EQ(one.header("x-meshd-reason"), "NO_LONGER_ALLOWED");
    EXPECT(one.seen.trailers.has_value());
    EXPECT_EQ(one.writer.status(), 403);
  }
}

TEST_CASE("a calling agent learns whether a connect timeout is final") {
  for (const bool dialing : {false, true}) {
    Fixture one(Client::Agent);
    one.writer.respond({ReasonCode::ConnectTimeout, {}, {}}, {.date = "today", .dialing = dialing});
    EXPECT_EQ(one.header(kLimitHeader), dialing ? "" : kFinalTimeoutMark);
  }
}

TEST_CASE("a gRPC response is aborted with trailers between messages, and with a reset within one") {
  Fixture between(Client::Application);
  between.begin(kMessage);
  EXPECT(between.writer.abort(kGrpcPermissionDenied, kDenial));
  EXPECT_EQ(between.trailer("grpc-status"), "7");
  EXPECT_EQ(between.writer.grpc_status().value_or(0), kGrpcPermissionDenied);

  Fixture within(Client::Application);
  within.begin(ByteView(kMessage).substr(0, 6));
  EXPECT_FALSE(within.writer.abort(kGrpcDeadlineExceeded, kDenial));  // no reset has this meaning
  EXPECT(within.writer.abort(kGrpcPermissionDenied, kDenial));
  EXPECT(within.seen.reset_code == net::Http2Error::InadequateSecurity);
  EXPECT_FALSE(within.seen.trailers.has_value());
}

TEST_CASE("a lost gRPC response ends with UNAVAILABLE, except within a message of gRPC-Web") {
  for (const Client client : {Client::Application, Client::GrpcWeb}) {
    Fixture one(client);
    one.begin(ByteView(kMessage).substr(0, 6));
    EXPECT_EQ(one.writer.abort_unavailable(kDenial), client == Client::Application);
    EXPECT_EQ(one.trailer("grpc-status"), client == Client::Application ? "14" : "");
  }
}

TEST_CASE("any other response that breaks off is never ended as if it were complete") {
  Fixture one(Client::Application, "text/plain");
  one.seen.http1 = true;
  one.begin("part");
  EXPECT_FALSE(one.writer.abort(kGrpcPermissionDenied, kDenial));
  EXPECT_FALSE(one.writer.abort_unavailable(kDenial));
  EXPECT_FALSE(one.writer.reset(net::Http2Error::Cancel, kDenial.reason));
  EXPECT_FALSE(one.seen.trailers.has_value());
}

TEST_CASE("a translated error ends the response with its headers") {
  Fixture one(Client::Application);
  net::HttpResponse response{.status = 503, .headers = {}, .body = {}};
  one.writer.translate_error(response, {ReasonCode::ConnectRefused, "refused", {}});
  one.writer.begin(std::move(response), {.status = 503});
  EXPECT_EQ(one.header("grpc-status"), "14");
  EXPECT(one.seen.trailers.has_value());
  EXPECT_EQ(one.writer.status(), 503);
  EXPECT_FALSE(one.writer.abort(kGrpcPermissionDenied, kDenial));
}

}  // namespace mesh::proxy::response_writer_test
