#include "tests/test.h"
#include "tests/unit/agent/http_api/api_fixture.h"

namespace mesh::agent::traffic_test {

TEST_CASE("tax counts since startup, or only during the sampling period") {
  ApiFixture api;
  api.publish();
  auto requests = api.metrics.counters({.name = "meshd_proxy_http_requests_total",
                                        .help = "Requests.",
                                        .labels = {"direction", "source", "destination"}});
  requests.with({"outbound", "web", "api"}).add(7);
  const auto pairs = [&](const std::string& query) {
    return json_of(api.get("/v1/mesh/tax" + query)).find("Pairs")->items();
  };
  EXPECT(pairs("").at(0).find("Requests")->integer() == 7);
  EXPECT(pairs("?service=db").empty());
  EXPECT(pairs("?for=100ms").empty());
}

TEST_CASE("traffic samples are limited in length, and a client gets half of them") {
  ApiFixture api;
  api.publish();
  for (const std::string period : {"1ms", "2h", "soon"})
    EXPECT_EQ(api.get("/v1/mesh/traffic?for=" + period).status, 400);
  std::vector<std::unique_ptr<ApiFixture::Pending>> samples;
  for (std::size_t n = 0; n <= Transfers::kTransfersMax / 2; ++n)
    samples.push_back(api.start("/v1/mesh/traffic?for=1h"));
  const auto rejected = [](const auto& sample) { return sample->done && sample->response->status == 429; };
  REQUIRE(api.wait([&] { return std::any_of(samples.begin(), samples.end(), rejected); }));
  samples.clear();
  int status = 0;
  for (int attempt = 0; attempt < 100 && status != 200; ++attempt)
    status = api.get("/v1/mesh/traffic?for=100ms").status;
  EXPECT_EQ(status, 200);
}

}  // namespace mesh::agent::traffic_test
