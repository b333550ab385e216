// Followers can commit an entry without the leader's disk, and then apply it before the leader does.
#include "base/monitor.h"
#include "base/text/base64.h"
#include "model/cluster/gossip_keys.h"
#include "tests/test.h"
#include "tests/unit/server/cluster_rig.h"

namespace mesh::server::lagging_leader_test {

TEST_CASE("a host that learns of new gossip keys from a follower gets them from the leader") {
  ClusterRig rig;
  rig.grow();
  REQUIRE_EQ(rig.leader(), 1U);
  const auto version_at = [&rig](std::uint64_t id) {
    return rig.server(id).state().catalog().cluster()->gossip_keys;
  };
  const std::uint64_t before = version_at(1);

  net::WorkQueue disk(rig.loop.ref(), rig.server(1).host().log_thread());
  const auto resumed = std::make_shared<Monitor<bool>>(false);
  const auto stall = [resumed, until = rig.loop.now() + 2 * kPatience] {
    resumed->wait([until](bool done, MonoTime now) {
      return done || now >= until ? std::nullopt : std::optional(until);
    });
    return true;
  };
  disk.run(stall, [](bool) {});
  model::KeyringRequest install;
  install.op = model::KeyringOp::Install;
  install.key = base64_encode(Bytes(model::kGossipKeyBytes, 'n'));
  const auto installing = rig.start_call(1, model::kKeyringPath, encode(install));
  REQUIRE(rig.wait([&] { return version_at(2) != before; }));
  const auto fetching = rig.start_call(1, model::kGossipKeysPath, encode(model::GossipKeysRequest()));
  REQUIRE(rig.get(1, "after the fetch", model::ReadMode::Stale).ok());
  REQUIRE_EQ(version_at(1), before);
  resumed->change([](bool& done) { done = true; });

  REQUIRE(rig.wait([&] { return fetching.done(); }));
  const auto response = decode<model::GossipKeysResponse>((*fetching.slot)->value());
  EXPECT_EQ(model::split_gossip_keys(response->keys).size(), 2U);
}

}  // namespace mesh::server::lagging_leader_test
