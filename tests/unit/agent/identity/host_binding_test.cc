#include "agent/identity/host_binding.h"

#include "base/os/file.h"
#include "tests/test.h"

namespace mesh::agent::host_binding_test {

Machine machine(std::string id, const std::string& mac, std::string address) {
  return {.id = std::move(id), .address = std::move(address), .mac = mac, .macs = {"00", mac}};
}

TEST_CASE("of two hosts with one identity exactly one yields") {
  const Machine original = machine("a", "01", "10.0.0.1");
  const HostBinding joined = bind_to(original, "node");
  const auto rebound = [&](Duration later, bool claimed) {
    HostBinding binding = joined;
    binding.created_at += later;
    binding.claimed = claimed;
    return claim_of(binding, original);
  };
  IdentityClaim started_later = claim_of(joined, original);
  started_later.started_at += seconds(1);
  const std::vector<IdentityClaim> best_first = {rebound(hours(2), true),
                                                 rebound(hours(1), true),
                                                 claim_of(joined, original),
                                                 started_later,
                                                 claim_of(joined, machine("a", "01", "10.0.0.2")),
                                                 claim_of(joined, machine("a", "02", "10.0.0.1")),
                                                 claim_of(joined, machine("b", "02", "10.0.0.1")),
                                                 rebound(hours(1), false)};
  for (std::size_t i = 0; i < best_first.size(); ++i)
    for (std::size_t j = 0; j < best_first.size(); ++j)
      EXPECT_EQ(outranks(best_first[i], best_first[j]), i < j);
}

TEST_CASE("a claim opens only with its own key and challenge") {
  const Bytes key(32, 'k');
  IdentityClaim claim;
  claim.match = 7;
  const Bytes sealed = seal_claim(claim, key, "challenge");
  EXPECT(open_claim(sealed, key, "challenge") == claim);
  EXPECT(!open_claim(sealed, key, "another"));
  EXPECT(!open_claim(sealed, Bytes(32, 'x'), "challenge"));
  for (std::size_t size = 0; size < sealed.size(); ++size)
    EXPECT(!open_claim(sealed.substr(0, size), key, "challenge"));
}

TEST_CASE("a binding that is corrupt or another node's counts as missing") {
  const TempDir folder = std::move(TempDir::make()).value();
  const NodeFiles files(folder.path());
  const HostBinding binding = bind_to(machine("a", "01", "10.0.0.1"), "node");
  REQUIRE(write_binding(files, binding).ok());
  EXPECT(read_binding(files, "node") == binding);
  EXPECT(!read_binding(files, "other"));
  REQUIRE(write_file_atomic(files.binding_path(), "{").ok());
  EXPECT(!read_binding(files, "node"));
}

}  // namespace mesh::agent::host_binding_test
