#include "base/text/interpolate.h"

#include "tests/test.h"

namespace mesh::interpolate_test {

std::string expand(std::string_view text) {
  const auto result = interpolate(text, [](std::string_view name) -> std::optional<std::string_view> {
    if (name == "service") return "web";
    if (name == "empty") return "";
    if (name == "nested") return "${service}";
    return std::nullopt;
  });
  return result.ok() ? *result : result.error().message;
}

TEST_CASE("interpolate: expands each reference once") {
  EXPECT_EQ(expand("$a {b} $"), "$a {b} $");
  EXPECT_EQ(expand("a-${service}${empty}-${service}}"), "a-web-web}");
  EXPECT_EQ(expand("${nested}"), "${service}");
}

TEST_CASE("interpolate: rejects unknown and unterminated references") {
  EXPECT_EQ(expand("${service}-${other}"), "invalid variable at \"${other}\"");
  EXPECT_EQ(expand("${}"), "invalid variable at \"${}\"");
  EXPECT_EQ(expand("a${service"), "invalid variable at \"${service\"");
}

}  // namespace mesh::interpolate_test
