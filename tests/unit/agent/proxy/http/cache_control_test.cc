#include "agent/proxy/http/cache_control.h"

#include "tests/test.h"

namespace mesh::proxy::cache_control_test {

std::string marked(std::initializer_list<std::string_view> values, int status = 200) {
  net::HttpResponse response;
  response.status = status;
  for (const std::string_view value : values) response.headers.add("Cache-Control", value);
  make_private(response);
  std::string text;
  for (const auto& [name, value] : response.headers.fields())
    text.append(text.empty() ? "" : "|").append(value);
  return text;
}

TEST_CASE("a protected response is private unless it is public") {
  EXPECT_EQ(marked({}), "private");
  EXPECT_EQ(marked({"max-age=600", "S-MaxAge=9,, immutable"}), "max-age=600, immutable, private");
  EXPECT_EQ(marked({"s-maxage=9", "Public"}), "s-maxage=9|Public");
  EXPECT_EQ(marked({"no-store"}), "no-store");
  EXPECT_EQ(marked({"private, s-maxage=9"}), "private");
  EXPECT_EQ(marked({R"(private="a, public, b")"}), "private");
  EXPECT_EQ(marked({R"(a="\", public, ", not-public)"}), R"(a="\", public, ", not-public, private)");
  EXPECT_EQ(marked({R"(max-age=1, a="b\)"}), "max-age=1, private");
  EXPECT_EQ(marked({}, 304), "");
  EXPECT_EQ(marked({"max-age=1"}, 304), "max-age=1, private");
}

TEST_CASE("a private response loses the headers that override Cache-Control") {
  net::HttpResponse response;
  for (const char* name :
       {"CDN-Cache-Control", "Surrogate-Control", "Edge-Control", "X-Accel-Expires", "ETag"})
    response.headers.add(name, "600");
  make_private(response);
  EXPECT_EQ(response.headers.fields().size(), 2U);
}

}  // namespace mesh::proxy::cache_control_test
