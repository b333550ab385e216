#include "daemon/kubernetes/api_client.h"

#include "tests/unit/net/http/secure_program.h"

namespace mesh::kubernetes::api_client_test {

TEST_CASE("the pages of a list share one TLS handshake") {
  net::Loop loop("test");
  net::HttpServer origin;
  net::SecureProgram program(loop, origin);
  const ApiAccess api{fmt::format("https://localhost:{}", program.listener->local().address().port),
                      program.root_pem, "secret"};
  ApiClient client(loop);
  for (int page = 0; page < 3; ++page) {
    const std::string target = fmt::format("/api/v1/pods?continue={}", page);
    std::string body;
    const auto request =
        client.get(api, target, net::kTestPatience,
                   [&body](const Result<net::HttpResponse>& response) { body = response->body; });
    REQUIRE(request.ok());
    REQUIRE(net::wait_for(loop, [&body] { return !body.empty(); }));
    EXPECT_EQ(body, fmt::format("GET {} ", target));
  }
  EXPECT_EQ(program.handshakes.size(), 1U);
}

}  // namespace mesh::kubernetes::api_client_test
