// A body that is too large for retries is retained until an application has it.
#include "agent/proxy/http/call/request_body.h"
#include "tests/unit/agent/proxy/http/call/recorded_stream.h"
#include "tests/unit/agent/proxy/http/http_site.h"

namespace mesh::proxy::retained_body_test {

constexpr std::size_t kPieceBytes = std::size_t{32} * 1024;

struct Upload {
  explicit Upload(std::size_t quota_bytes = kCollectedBytesMax) : capacity(quota_bytes), quota(quota_bytes) {}
  void send(std::size_t bytes) {
    for (; bytes != 0; bytes -= kPieceBytes) {
      if (body.outgrows(kPieceBytes, kReplayBytesMax)) body.retain(kPieceBytes, quota, "web");
      body.forward(Bytes(kPieceBytes, 'x'), server);
    }
  }
  [[nodiscard]] bool is_charged() { return !quota.has_room("web", capacity); }

  std::size_t capacity;
  ByteQuota quota;
  std::unique_ptr<net::HttpStream> client = std::make_unique<RecordedStream>();
  RecordedStream server;
  RequestBody body{client};
};

TEST_CASE("delivery frees a retained body, but not one that is small enough for a retry") {
  Upload upload;
  upload.send(kReplayBytesMax);
  upload.body.end_retention();
  EXPECT(upload.body.is_within_retry_limit());
  EXPECT_FALSE(upload.is_charged());
  upload.send(kPieceBytes);
  EXPECT(upload.body.is_replayable());
  EXPECT_FALSE(upload.body.is_within_retry_limit());
  EXPECT(upload.body.replayed() == upload.server.body);
  EXPECT(upload.is_charged());
  upload.body.end_retention();
  EXPECT_FALSE(upload.body.is_replayable());
  EXPECT_FALSE(upload.is_charged());
}

TEST_CASE("a body beyond the limit or the quota is still forwarded") {
  Upload large;
  large.send(kRetainedBytesMax);
  EXPECT(large.body.is_replayable());
  large.send(kPieceBytes);
  EXPECT_FALSE(large.body.is_replayable());
  EXPECT_EQ(large.server.body.size(), kRetainedBytesMax + kPieceBytes);

  Upload crowded(32 * kPieceBytes);
  crowded.send(20 * kPieceBytes);
  EXPECT_FALSE(crowded.body.is_replayable());
  EXPECT_FALSE(crowded.is_charged());
}

TEST_CASE("a refused connection costs no upload, whatever its size") {
  for (const char* type : {"text/plain", "application/grpc"})
    for (const bool local : {false, true}) {
      HttpSite site;
      site.server.handle = [](net::HttpRecord& one) { one.stream->answer({}, true); };
      net::HttpProgram stopped(site.two.loop, site.server);
      stopped.listener.reset();
      Host& host = local ? site.two.a : site.two.b;
      run_http(host, "db-2", stopped.where());
      site.two.a.endpoints_of("db", {site.two.b.endpoint("db-1"), host.endpoint("db-2")});
      site.two.a.allow_all();
      speak_http(site.two.a, "db");
      site.two.b.publish();
      site.two.a.publish();
      site.connect(2);
      const std::string body(2 * kRetainedBytesMax, 'x');
      for (int n = 0; n < 2; ++n) {
        EXPECT_EQ(site.answer(net::http_request("POST", "/", {{"content-type", type}}), body), "200 ");
        REQUIRE_EQ(site.server.requests.size(), n + 1U);
        EXPECT(site.server.requests.back()->body == body);
      }
      EXPECT_EQ(site.two.a.metric("meshd_proxy_attempt_failures_total", {"CONNECT_REFUSED"}), 1);
    }
}

TEST_CASE("uploads that an application has received leave the quota to later ones") {
  const std::string body(10 * kPieceBytes, 'x');
  HttpSite site({.collected_bytes_max = 4 * 3 * body.size()});  // a caller may retain three
  site.server.handle = [](net::HttpRecord& one) {
    if (one.request.target != "/slow") one.stream->answer({}, true);
  };
  site.connect(2);
  std::vector<std::unique_ptr<net::HttpRecord>> slow;
  for (std::size_t n = 1; n <= 3; ++n) {
    slow.push_back(site.ask(net::http_request("POST", "/slow"), body));
    REQUIRE(site.two.until(
        [&] { return site.server.requests.size() == n && site.server.requests.back()->ended; }));
  }
  EXPECT_EQ(site.get("/"), "200 ");  // the reports have arrived
  net::HttpProgram stopped(site.two.loop, site.server);
  stopped.listener.reset();
  site.declare({}, stopped.where());
  const auto refusals = [&] {
    return site.two.a.metric("meshd_proxy_attempt_failures_total", {"CONNECT_REFUSED"});
  };
  for (int n = 0; n < 100 && refusals() == 0; ++n)
    EXPECT_EQ(site.answer(net::http_request("POST", "/"), body), "200 ");
  EXPECT_EQ(refusals(), 1);
}

}  // namespace mesh::proxy::retained_body_test
