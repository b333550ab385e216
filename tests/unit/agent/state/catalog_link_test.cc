#include "agent/state/catalog_link.h"

#include "tests/unit/agent/state/catalog_rows.h"
#include "tests/unit/agent/rpc/fake_channel.h"
#include "tests/unit/net/net_fixture.h"

namespace mesh::agent::catalog_link_test {

LocalState local_state() {
  model::Node node;
  node.id = model::NodeId("11111111-1111-1111-1111-111111111111");
  node.name = "host-a";
  return LocalState(node);
}

struct Rig {
  net::Loop loop{"test"};
  FakeChannel channel;
  ServerClient servers{loop, channel, Rng(1)};
  CatalogLink link{{loop, channel, servers}, Rng(2), local_state(), [] {}};

  // The servers' catalog does not know this node.
  void show(std::uint64_t index) {
    model::WatchMessage message;
    message.kind = model::WatchKind::Heartbeat;
    message.index = index;
    FakeChannel::send(*channel.streams().back(), message);
  }
  std::size_t writes() { return channel.calls(model::kApplyPath).size(); }
};

TEST_CASE("what the catalog lacks of this node is written at once") {
  Rig rig;
  rig.link.start();
  rig.show(1);
  EXPECT_EQ(rig.writes(), 1u);
}

TEST_CASE("a node that leaves writes nothing, and one that could not leave writes again") {
  Rig rig;
  rig.link.start();
  rig.link.set_leaving(true);
  rig.show(1);
  EXPECT_EQ(rig.writes(), 0u);
  rig.link.set_leaving(false);
  EXPECT(net::wait_for(rig.loop, [&] { return rig.writes() == 1; }));
}

}  // namespace mesh::agent::catalog_link_test
