#include "model/cluster/gossip_keys.h"

#include "tests/test.h"

namespace mesh::model::gossip_keys_test {

const Bytes kOld(kGossipKeyBytes, 'o');
const Bytes kNew(kGossipKeyBytes, 'n');

TEST_CASE("a rotation installs, uses and removes; the first key is the one in use") {
  const Bytes both = with_gossip_key(kOld, kNew).value();
  EXPECT_EQ(both, kOld + kNew);
  EXPECT_EQ(with_gossip_key(both, kNew).value(), both);
  EXPECT_EQ(without_gossip_key(both, kOld).error().code, Code::Precondition);
  const Bytes used = with_primary_gossip_key(both, kNew).value();
  EXPECT_EQ(used, kNew + kOld);
  EXPECT_EQ(with_primary_gossip_key(used, kNew).value(), used);
  EXPECT_EQ(without_gossip_key(used, kOld).value(), kNew);
  EXPECT_EQ(without_gossip_key(kNew, kOld).error().code, Code::NotFound);
  EXPECT_EQ(with_primary_gossip_key(kNew, kOld).error().code, Code::NotFound);
}

TEST_CASE("there are one to eight keys of 32 bytes") {
  EXPECT(check_gossip_keys(kOld).ok());
  EXPECT(check_gossip_keys(Bytes(kGossipKeysMax * kGossipKeyBytes, 'x')).ok());
  for (const std::size_t bytes : {std::size_t{0}, std::size_t{16}, std::size_t{33}, (kGossipKeysMax + 1) * kGossipKeyBytes})
    EXPECT_EQ(check_gossip_keys(Bytes(bytes, 'x')).error().code, Code::Invalid);
  Bytes full;
  for (char name = 'a'; name < static_cast<char>('a' + kGossipKeysMax); ++name) full = with_gossip_key(full, Bytes(kGossipKeyBytes, name)).value();
  EXPECT_EQ(split_gossip_keys(full).size(), kGossipKeysMax);
  EXPECT_EQ(with_gossip_key(full, kOld).error().code, Code::Overloaded);
}

}  // namespace mesh::model::gossip_keys_test
