#include "agent/reports/host_reports.h"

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

}  // namespace mesh::agent::host_reports_test
