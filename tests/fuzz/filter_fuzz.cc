// Filter expressions: what compiles holds for a value or its opposite does; what does not compile is told why.
#include <cstdint>
#include <string>
#include <string_view>

#include "base/check.h"
#include "base/text/filter.h"
#include "base/text/regex_scope.h"

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  static const mesh::JsonValue value =
      mesh::parse_json(R"({"A": "text", "B": [1, "b", {"C": null}], "C": {"A": true, "b": 0.5}, "D": [[{"A": []}]]})").value();
  const std::string_view text(reinterpret_cast<const char*>(data), size);
  const std::size_t cost = mesh::regex_cost(text);  // of the same text, read as a regular expression
  CHECK(cost > 0 && cost <= mesh::kEntryRegexCostMax);
  const auto filter = mesh::Filter::compile(text);
  if (!filter.ok()) {
    CHECK(!filter.error().message.empty());
    return 0;
  }
  const auto opposite = mesh::Filter::compile("not (" + std::string(text) + ")");
  if (opposite.ok()) CHECK(opposite->matches(value) != filter->matches(value));  // else it is over a limit
  return 0;
}
