#include "agent/http_api/nomad_rejections.h"

#include "tests/test.h"

namespace mesh::agent::nomad_rejections_test {

using Cause = NomadRejections::Cause;

constexpr MonoTime kStart{hours(1)};

TEST_CASE("rejections of Nomad's services are bounded and expire") {
  NomadRejections rejections;
  for (int i = 0; i < 100; ++i) {
    rejections.record_id("_nomad-task-" + std::to_string(i), Cause::Other, "first", kStart);
    rejections.record_id("_nomad-client", Cause::Token, "denied", kStart);
  }
  EXPECT_EQ(rejections.findings(kStart).size(), kNomadRejectionsMax);
  rejections.forget("_nomad-client");
  EXPECT_EQ(rejections.findings(kStart + kNomadRejectionAge).size(), kNomadRejectionsMax - 1);
  const MonoTime later = kStart + kNomadRejectionAge + seconds(1);
  rejections.record_id("_nomad-task-99", Cause::Other, "second", later);
  const auto findings = rejections.findings(later + seconds(2));
  REQUIRE_EQ(findings.size(), 1U);
  EXPECT_EQ(findings[0].what, "its registration was rejected 2 s ago: second");
}

TEST_CASE("a rejection needs an ID of Nomad's, and its text is short and printable") {
  NomadRejections rejections;
  for (const char* body : {"", "{", "[]", "{}", R"({"ID": 1})", R"({"ID": "web"})"})
    rejections.record(body, Cause::Other, "invalid", kStart);
  EXPECT(rejections.findings(kStart).empty());
  rejections.record(R"({"ID": "_nomad-\u001b[2J\n"})", Cause::Other, std::string(9999, '\n'), kStart);
  const auto findings = rejections.findings(kStart);
  REQUIRE_EQ(findings.size(), 1U);
  EXPECT(findings[0].level == model::FindingLevel::Warning);
  EXPECT_EQ(findings[0].where, "_nomad-?[2J?");
  EXPECT(findings[0].what.ends_with(": " + std::string(kNomadRejectionBytesMax, '?')));
}

}  // namespace mesh::agent::nomad_rejections_test
