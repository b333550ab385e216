#include "agent/doctor/udp_senders.h"

#include "base/os/file.h"
#include "tests/test.h"

namespace mesh::agent::doctor::conntrack_test {

TEST_CASE("doctor names the flag that meshd-steer lacks for UDP") {
  const Findings found = udp_sender_findings(
      {.refused = 1, .failure = "meshd-steer runs with --bpf-dir, but without --cgroup-dir"});
  EXPECT(found.at(0).fix.starts_with("add '--cgroup-dir "));
}

TEST_CASE("doctor warns of a nearly full connection tracking table, and says if it cannot tell") {
  const auto folder = TempDir::make();
  REQUIRE(folder.ok());
  EXPECT(conntrack_findings(folder->path()).empty());
  const auto with = [&folder](ByteView count, ByteView limit) {
    REQUIRE(write_file_atomic(folder->file("nf_conntrack_count"), count).ok());
    REQUIRE(write_file_atomic(folder->file("nf_conntrack_max"), limit).ok());
    return conntrack_findings(folder->path());
  };
  EXPECT(with("799\n", "1000\n").empty());
  EXPECT(with("799\n", "0\n").empty());  // unlimited

  const Findings full = with("800\n", "1000\n");
  REQUIRE_EQ(full.size(), 1U);
  EXPECT(full[0].level == model::FindingLevel::Warning);
  EXPECT(full[0].what.find("800 of 1000") != std::string::npos);
  EXPECT(full[0].fix.find("nf_conntrack_max=2000") != std::string::npos);

  const Findings unknown = with("800\n", "many\n");
  REQUIRE_EQ(unknown.size(), 1U);
  EXPECT(unknown[0].what.find("nf_conntrack_max does not contain a number") != std::string::npos);
}

}  // namespace mesh::agent::doctor::conntrack_test
