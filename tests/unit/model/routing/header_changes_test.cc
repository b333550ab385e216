#include "model/routing/header_changes.h"

#include <fmt/ranges.h>

#include "model/faults.h"
#include "tests/test.h"

namespace mesh::model::header_changes_test {

std::string errors_of(const MapOf<std::string>& values) {
  Faults faults;
  header_faults("Headers", {.set = values}, faults);
  return fmt::format("{}", fmt::join(faults.take(), "; "));
}

TEST_CASE("a percent sign that starts no variable or escape is literal") {
  for (const std::string value : {"", "%", "100%", "%HOSTNAME", "10%, 20%", "a%20b%20c", "%E2%82%AC",
                                  "%2FHOME%2F", "%C3%A9COLE%20", "%ABC%", "%s and %s"}) {
    CAPTURE(value);
    EXPECT_EQ(errors_of({{"x", value}}), "");
    EXPECT_FALSE(is_header_template(value));
    EXPECT_EQ(expand_header_value(value, {"192.0.2.1", 80}), value);
  }
}

TEST_CASE("the client address variables and %% are expanded") {
  const std::pair<std::string, std::string> cases[] = {
      {"%DOWNSTREAM_REMOTE_ADDRESS%", "192.0.2.1:80"},
      {"a=%DOWNSTREAM_REMOTE_ADDRESS_WITHOUT_PORT%;b=%20", "a=192.0.2.1;b=%20"},
      {"%%DOWNSTREAM_REMOTE_ADDRESS%%", "%DOWNSTREAM_REMOTE_ADDRESS%"},
      {"%%%DOWNSTREAM_REMOTE_ADDRESS%%%", "%192.0.2.1:80%"},
      {"%%HOSTNAME%%", "%HOSTNAME%"}};
  for (const auto& [value, expanded] : cases) {
    EXPECT_EQ(errors_of({{"x", value}}), "");
    EXPECT(is_header_template(value));
    EXPECT_EQ(expand_header_value(value, {"192.0.2.1", 80}), expanded);
  }
  EXPECT_EQ(expand_header_value("%DOWNSTREAM_REMOTE_ADDRESS%", {"fd00::1", 0}), "[fd00::1]:0");
}

TEST_CASE("Envoy's other variables are rejected by name") {
  for (const std::string variable : {"%HOSTNAME%", "%REQ(x-id):10%", "%START_TIME(%", "%ACCESS_LOG_TYPE%",
                                     "%CEL(request.path)%", "%DOWNSTREAM_REMOTE_ADRESS%"}) {
    CAPTURE(variable);
    EXPECT(errors_of({{"x", "a%20" + variable}}).find(variable + ", which") != std::string::npos);
  }
}

TEST_CASE("header values have a limit each and together") {
  const std::string longest(kHeaderValueBytesMax, 'v');
  EXPECT_EQ(errors_of({{"a", longest}, {"b", longest}}), "");
  EXPECT_EQ(errors_of({{"a", longest + "v"}}), "Headers: the value of a exceeds 16384 bytes");
  EXPECT_EQ(errors_of({{"a", longest}, {"b", longest}, {"c", "v"}}),
            "Headers: the values have 32769 bytes together; the limit is 32768");
}

}  // namespace mesh::model::header_changes_test
