#include "federation/link_schedule.h"
#include "federation/tunnel_header.h"
#include "net/crypto/digest.h"
#include "tests/test.h"

namespace mesh::federation::test {

TEST_CASE("an unreachable address is retried with one link, and recovers with four") {
  LinkSchedule schedule{Rng(1)};
  schedule.set_addresses({"a:1", "a:1"});
  const LinkSlot first{.address = "a:1"};
  MonoTime now{};
  for (int attempt = 0; attempt < 200; ++attempt) {
    REQUIRE(schedule.take_due(now) == std::vector{first});
    REQUIRE((schedule.next_due() == kNever));
    schedule.on_down(first, now);
    REQUIRE(schedule.take_due(now).empty());
    REQUIRE((schedule.next_due() <= now + (attempt < 100 ? seconds(1) : kLinkRetryMax)));
    now = schedule.next_due();
  }
  EXPECT_EQ(schedule.take_due(now).size(), 1);
  schedule.on_up(first, now);
  EXPECT_EQ(schedule.take_due(now).size(), 3);

  SUBCASE("a stable link is redialed quickly") {
    schedule.on_down(first, now + minutes(1));
    EXPECT_EQ(schedule.take_due(now + minutes(1) + milliseconds(25)).size(), 1);
  }
  SUBCASE("a flapping link keeps its backoff") {
    schedule.on_down(first, now);
    EXPECT(schedule.take_due(now + seconds(1)).empty());
  }
  SUBCASE("a new address replaces the old one immediately") {
    schedule.set_addresses({"b:1"});
    schedule.on_down(first, now);
    EXPECT_FALSE(schedule.wants(first));
    EXPECT_EQ(schedule.take_due(now).at(0).address, "b:1");
  }
}

TEST_CASE("lanes are extra data links, which addresses and gateways share") {
  LinkSchedule schedule{Rng(1)};
  schedule.set_addresses({"a:1", "b:1"});
  for (const LinkSlot& slot : schedule.take_due({})) schedule.on_up(slot, {});
  EXPECT_EQ(schedule.take_due({}).size(), 6);
  schedule.set_lanes(lanes_for(40), 1);
  const std::vector<LinkSlot> extra = schedule.take_due({});
  REQUIRE(extra.size() == 2 * (kLinkLanesMax - 2));
  EXPECT(std::ranges::all_of(extra, &LinkSlot::data));
  schedule.set_addresses({"a:1", "b:1"});
  EXPECT(schedule.wants(extra.back()));
  schedule.set_lanes(lanes_for(40), 8);
  EXPECT_FALSE(schedule.wants({.address = "b:1", .data = true, .lane = kLinkLanesMax / 8}));
  schedule.set_lanes(lanes_for(1), 1);
  EXPECT_FALSE(schedule.wants(extra.back()));
  EXPECT(schedule.wants({.address = "b:1", .data = true}));
}

TEST_CASE("a header has a fixed encoding, and its MAC covers the challenge and the target") {
  TunnelHeader header{.kind = HeaderKind::Data, .id = "p", .node_id = "no", .mac = "mac"};
  const Bytes bytes = "\6\1p\2no\3mac";
  EXPECT_EQ(encode_tunnel_header(header), bytes);
  EXPECT((*parse_tunnel_header(bytes) == header));
  EXPECT_FALSE(parse_tunnel_header(bytes.substr(0, 9))->has_value());
  for (const char* bad : {"GET /", "\6\101", "\6\1p\2no\3mac!", "\7\1p\2no\3mac", "\6\1p\2n:\3mac"})
    EXPECT_FALSE(parse_tunnel_header(bad).ok());

  const Bytes challenge = make_tunnel_challenge();
  const Bytes mac = tunnel_mac(header, challenge, "key");
  EXPECT(mac != tunnel_mac(header, make_tunnel_challenge(), "key"));
  header.node_id = "other";
  EXPECT(mac != tunnel_mac(header, challenge, "key"));
  // RFC 4231, test case 2.
  EXPECT_EQ(to_hex(net::hmac_sha256("Jefe", "what do ya want for nothing?")),
            "5bdcc146bf60754e6a042426089575c75a003f089d2739839dec58b964ec3843");
}

}  // namespace mesh::federation::test
