// Requests that wait for a dial that an earlier request has started.
#include "tests/unit/net/http/played_pool.h"

namespace mesh::net::pool_dial_test {

using Version = HttpPoolOptions::Version;

constexpr Duration kHeadStart = milliseconds(30);

HttpPoolOptions options_for(Version version) {
  HttpPoolOptions options = played_options();
  options.version = version;
  return options;
}

void let_dial_age(PlayedPool& played) {
  (void)played.loop.run_until([] { return false; }, kHeadStart);
}

void time_out_dials(PlayedPool& played) {
  for (auto& dial : std::exchange(played.dials, {})) dial(error(Code::Timeout, "the dial timed out"));
}

TEST_CASE("pool dials: a request that inherits a dial gets as much time as that had") {
  for (const Version version : {Version::Http1, Version::Http2}) {
    PlayedPool played(options_for(version));
    played.request().stream.reset();
    let_dial_age(played);
    const MonoTime asked = played.loop.now();
    const HttpRecord& heir = played.request();
    REQUIRE(played.dials.size() == 1);
    time_out_dials(played);
    REQUIRE(wait_for(played.loop, [&] { return heir.over(); }));
    EXPECT(played.loop.now() - asked >= kHeadStart);
    EXPECT_EQ(heir.reset->why.message, "the dial timed out");
  }
}

TEST_CASE("pool dials: a timeout fails the request that started the dial, but not yet a later one") {
  PlayedPool played(options_for(Version::Http2));
  const HttpRecord& first = played.request();
  let_dial_age(played);
  const MonoTime asked = played.loop.now();
  const HttpRecord& second = played.request();
  time_out_dials(played);
  EXPECT(first.over());
  REQUIRE(wait_for(played.loop, [&] { return second.over(); }));
  EXPECT(played.loop.now() - asked >= kHeadStart);
}

TEST_CASE("pool dials: an HTTP/1.1 request does not rely on a slow dial that another has left behind") {
  HttpPoolOptions options = options_for(Version::Http1);
  options.connect_silence = milliseconds(5);
  PlayedPool played(options);
  HttpRecord& first = played.request();
  REQUIRE(wait_for(played.loop, [&] { return first.silences == 1; }));
  EXPECT_EQ(played.dials.size(), 1U);
  first.stream.reset();
  const HttpRecord& second = played.request();
  EXPECT_EQ(played.dials.size(), 2U);
  REQUIRE(wait_for(played.loop, [&] { return second.silences == 1; }));
  EXPECT_EQ(played.dials.size(), 2U);
}

}  // namespace mesh::net::pool_dial_test
