#include "tests/test.h"
#include "tests/unit/agent/http_api/api_fixture.h"

namespace mesh::agent::static_files_test {

TEST_CASE("a static file is served with its type, and revalidated by its ETag") {
  ApiFixture api;
  const net::HttpResponse page = api.get("/page.html?v=1");
  EXPECT_EQ(page.body, "<p>hello</p>");
  EXPECT_EQ(header_of(page, "Content-Type"), "text/html");
  net::HttpHeaders headers;
  headers.set("If-None-Match", header_of(page, "ETag"));
  EXPECT_EQ(api.call({.target = "/page.html", .headers = headers}).status, 304);
  headers.set("If-None-Match", "\"other\"");
  EXPECT_EQ(api.call({.target = "/page.html", .headers = headers}).status, 200);
  EXPECT_EQ(api.put("/page.html").status, 405);
  EXPECT_EQ(api.get("/other.html").status, 404);
}

}  // namespace mesh::agent::static_files_test
