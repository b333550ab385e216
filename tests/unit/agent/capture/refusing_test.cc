#include "agent/capture/refusing.h"

#include "tests/test.h"

namespace mesh::agent::refusing_test {

TEST_CASE("the list of refusing addresses is read back from its text") {
  const RefusingList list{MonoTime(seconds(7)),
                          {{net::Address::parse("10.0.0.2:5432").value(), "db", "node/host-a"},
                           {net::Address::parse("[fd00::2]:80").value(), "peer/west/web", "front"}}};
  const auto read = parse_refusing(to_text(list));
  REQUIRE(read.ok());
  EXPECT(read->written == list.written);
  EXPECT(read->dials == list.dials);
  EXPECT(parse_refusing(to_text(RefusingList{})).value().dials.empty());
}

TEST_CASE("an invalid or oversized list of refusing addresses is rejected") {
  for (const char* text : {"", "1", "-1\n", "soon\n", "1\n10.0.0.2:80 db front", "1\n10.0.0.2:80 db\n",
                           "1\ndb.example:80 db front\n", "1\n\n"})
    EXPECT_FALSE(parse_refusing(text).ok());
  RefusingList list;
  list.dials.resize(proxy::kRefusingAddressesMax,
                    {net::Address::parse("10.0.0.2:80").value(), "db", "front"});
  EXPECT(parse_refusing(to_text(list)).ok());
  EXPECT_FALSE(parse_refusing(to_text(list) + "10.0.0.3:80 db front\n").ok());
}

TEST_CASE("a list of refusing addresses expires, and does not survive a reboot") {
  const RefusingList list{MonoTime(seconds(100))};
  EXPECT(list.is_current(list.written + proxy::kRefusalRenewInterval));
  EXPECT_FALSE(list.is_current(list.written + kRefusingLease));
  EXPECT_FALSE(list.is_current(MonoTime(seconds(3))));
}

}  // namespace mesh::agent::refusing_test
