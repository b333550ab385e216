#include "model/service/instance_name.h"

#include <algorithm>
#include <set>
#include <vector>

#include "model/catalog/catalog.h"
#include "tests/test.h"

namespace mesh::model::instance_name_test {

InstanceBlock block_of(std::string_view service) {
  return *InstanceBlock::of_service(*mesh_address_value(service));
}

std::vector<InstanceHash> keys(int count) {
  std::vector<InstanceHash> out;
  for (int i = 0; i < count; ++i) out.push_back(instance_hash("node", fmt::format("cache-{}", i)));
  return out;
}

TEST_CASE("an instance is selected by ID and node, by node, or by ID") {
  for (const char* selector : {"cache-1.host-a", "HOST-A", "Cache-1", "cache_1"})
    EXPECT(selects_instance(selector, "cache:1", "host-a"));
  for (const char* selector :
       {"cache-1.host-b", "cache-2.host-a", "host-a.cache-1", "cache", "x.cache-1.host-a"})
    EXPECT(!selects_instance(selector, "cache:1", "host-a"));
  EXPECT(selects_instance("cache.web1.site.test", "cache", "web1.site.test"));
  EXPECT_EQ(instance_name("cache:1", "Host-A", {"west", "cache"}), "cache-1.host-a.cache.virtual.west");
}

TEST_CASE("a node name with dots is not the full name of an instance") {
  EXPECT(selects_instance("web1.site.test", "cache", "web1.site.test"));
  EXPECT(!selects_instance("web1", "cache", "web1.site.test"));
  EXPECT(!selects_instance_in_full("web1.site.test", "cache", "web1.site.test"));
  EXPECT(selects_instance_in_full("web1.site.test", "web1", "site.test"));
}

TEST_CASE("instance addresses do not change between releases") {
  const auto all = keys(1);
  EXPECT_EQ(mesh_address_text(*block_of("127.128.0.5").address_of(all[0], all)), "127.144.45.16");
  EXPECT_EQ(mesh_address_text(*block_of("127.160.0.1").address_of(all[0], all)), "127.168.1.16");
}

TEST_CASE("every block address leads back to its service, and is no service's address") {
  std::size_t services = 0;
  for (std::uint32_t address = 0x7f800000; address < 0x7fc00000; ++address) {
    const auto block = InstanceBlock::of_service(address);
    if (!block) continue;
    ++services;
    REQUIRE(!InstanceBlock::containing(address));
    for (const std::uint64_t hash : {std::uint64_t{0}, ~std::uint64_t{0}}) {
      REQUIRE_EQ(block->address_at(hash) >> 22, address >> 22);
      REQUIRE(InstanceBlock::containing(block->address_at(hash))->service_address() == address);
    }
  }
  EXPECT_EQ(services, 20'992U + 2'048U);
}

TEST_CASE("instances that collide get distinct addresses, in any order") {
  for (const auto& [service, count] :
       {std::pair("127.128.0.5", 400), {"127.128.2.0", 60}, {"127.128.18.0", 4}}) {
    const InstanceBlock block = block_of(service);
    const auto all = keys(count);
    const std::vector<InstanceHash> reversed(all.rbegin(), all.rend());
    std::set<std::uint32_t> addresses;
    for (const InstanceHash key : all) {
      const auto address = block.address_of(key, all);
      REQUIRE(address);
      EXPECT(block.owner_of(*address, reversed) == key);
      addresses.insert(*address);
    }
    EXPECT_EQ(addresses.size(), all.size());
  }
}

TEST_CASE("the address of an instance that has left does not lead to another") {
  const InstanceBlock block = block_of("127.128.0.5");
  const auto all = keys(60);
  for (const InstanceHash gone : all) {
    auto remaining = all;
    std::erase(remaining, gone);
    EXPECT(!block.owner_of(*block.address_of(gone, all), remaining));
  }
}

}  // namespace mesh::model::instance_name_test
