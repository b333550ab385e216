#include "agent/dns/reply_cache.h"

#include "agent/dns/writer.h"
#include "tests/test.h"

namespace mesh::dns::reply_cache_test {

const MonoTime kStart = MonoTime() + hours(1);

// With an address of this TTL or, without one, the SOA.
Bytes reply(Rcode rcode, std::optional<std::uint32_t> ttl_s, bool truncated = false) {
  Bytes out;
  Writer writer(out, kUdpPlainMax, true);
  writer.question({Name::from_text("a.example").value(), 1, kClassIn});
  if (ttl_s) REQUIRE(writer.add_address(Section::Answer, kQuestionName, *ttl_s, "abcd"));
  else REQUIRE(writer.add_soa(Section::Authority, kQuestionName, 900, {.primary = {}, .mailbox = {}, .negative_ttl_s = 20}));
  writer.finish({}, {.rcode = rcode}, 1232);
  if (truncated) out[2] |= 0x02;  // TC
  return out;
}

TEST_CASE("a reply is kept with the TTL that is left, then for a day in case that nobody answers") {
  ReplyCache cache;
  cache.put(kStart, "k", reply(Rcode::NoError, 60));
  EXPECT(cache.fresh(kStart + seconds(10), "k") == reply(Rcode::NoError, 50));
  EXPECT_FALSE(cache.fresh(kStart + seconds(60), "k"));
  EXPECT(cache.stale(kStart + hours(24), "k") == reply(Rcode::NoError, kStaleTtlSeconds));
  EXPECT_FALSE(cache.stale(kStart + hours(25), "k"));
  cache.put(kStart, "gone", reply(Rcode::NxDomain, std::nullopt));
  EXPECT(cache.fresh(kStart + seconds(19), "gone"));
  EXPECT_FALSE(cache.fresh(kStart + seconds(20), "gone"));
}

TEST_CASE("what is cut, failed or not to be remembered is not kept, nor what was there before it") {
  for (const Bytes& other : {reply(Rcode::NoError, 0), reply(Rcode::NoError, 60, true), reply(Rcode::NotImp, std::nullopt), reply(Rcode::NoError, 60).substr(0, 35)}) {
    ReplyCache cache;
    cache.put(kStart, "k", reply(Rcode::NoError, 60));
    cache.put(kStart, "k", other);
    EXPECT_FALSE(cache.stale(kStart, "k"));
  }
}

TEST_CASE("a flood of names pushes out only what nobody asks for") {
  ReplyCache cache;
  for (int i = 0; i < 10'000; ++i) {
    cache.put(kStart, std::to_string(i), reply(Rcode::NoError, 60));
    REQUIRE(cache.fresh(kStart, "0"));
  }
  EXPECT_FALSE(cache.fresh(kStart, "1"));
}

}  // namespace mesh::dns::reply_cache_test
