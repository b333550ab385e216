#include "agent/reports/host_reports.h"

#include "model/telemetry/checks.h"
#include "tests/test.h"

namespace mesh::agent::host_reports_test {

TEST_CASE("a host reports a fault once it has lasted, and never advice") {
  const model::Finding advice{model::FindingLevel::Warning, "steering", "nftables", "a fallback", ""};
  model::Finding disk{model::FindingLevel::Warning, "data", "/data", "100 MiB free", ""};
  const MonoTime start;
  HostFaults faults;
  EXPECT(!faults.update({advice, disk}, start));
  EXPECT(faults.has_unconfirmed());
  EXPECT(faults.confirmed(start).empty());

  EXPECT(faults.update({advice, disk}, start + seconds(10)));
  const auto reported = faults.confirmed(start + seconds(10));
  REQUIRE_EQ(reported.size(), 1u);
  EXPECT(reported[0].finding == disk);
  EXPECT(reported[0].age == seconds(10));

  disk.what = "99 MiB free";
  EXPECT(!faults.update({disk}, start + seconds(25)));
  disk.level = model::FindingLevel::Error;
  EXPECT(faults.update({disk}, start + seconds(40)));
  EXPECT(faults.update({advice}, start + seconds(55)));
  EXPECT(!faults.update({disk}, start + seconds(70)));
  EXPECT(!faults.update({}, start + seconds(80)));
}

TEST_CASE("a new listening socket is a restart, whether or not the gap was seen") {
  const auto facts = [](std::uint64_t inode) {
    std::vector<ServiceFact> services;
    for (const std::uint16_t port : std::to_array<std::uint16_t>({80, 81}))
      services.push_back({.id = "web-1", .where = {net::IpAddress::loopback(), port}, .inode = inode});
    return services;
  };
  const MonoTime start;
  InstanceRestarts restarts;
  for (const std::uint64_t inode : {0, 7, 7, 0}) EXPECT(!restarts.update(facts(inode), start));
  EXPECT(restarts.update(facts(8), start));
  EXPECT(restarts.update(facts(9), start + seconds(25)));
  const auto recent = restarts.recent(start + seconds(30));
  REQUIRE_EQ(recent.size(), 2U);
  EXPECT(recent[0] == (model::InstanceRestart{"web-1", seconds(5)}));
  EXPECT(restarts.recent(start + minutes(11)).empty());
  EXPECT(!restarts.update({}, start + minutes(11)));  // it was deregistered
  EXPECT(!restarts.update(facts(10), start + minutes(12)));
}

}  // namespace mesh::agent::host_reports_test
