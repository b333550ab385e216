#include "net/http2/peer_settings.h"

#include "tests/test.h"

namespace mesh::net::peer_settings_test {

TEST_CASE("peer settings: only another agent can announce extensions and workers") {
  for (const bool agent : {false, true}) {
    const Http2Options options{.agent_extensions = agent};
    PeerSettings peer;
    peer.apply(options, kAgentExtensionsSetting, 1);
    peer.apply(options, kWorkersSetting, 8);
    EXPECT_EQ(peer.has_extensions(), agent);
    EXPECT_EQ(peer.workers(), agent ? 8U : 1U);
  }
}

TEST_CASE("peer settings: only the value 1 enables a feature") {
  PeerSettings peer;
  peer.apply({}, kProbeSetting, 1);
  EXPECT(peer.takes_probes());
  EXPECT_FALSE(peer.parks());
  peer.apply({}, kParkingSetting, 1);
  peer.apply({}, kProbeSetting, 2);
  EXPECT_FALSE(peer.takes_probes());
  EXPECT(peer.parks());
}

TEST_CASE("peer settings: trailers have the usual limit unless the peer announces another") {
  PeerSettings peer;
  EXPECT_FALSE(peer.received());
  EXPECT_EQ(peer.head_limit(), 0U);
  EXPECT_EQ(peer.trailer_limit(), kHttp2UsualHeadBytes);
  EXPECT(peer.end_frame(UINT32_MAX));
  EXPECT(peer.received());
  EXPECT_EQ(peer.head_limit(), kNoHeadLimit);
  EXPECT_EQ(peer.trailer_limit(), kHttp2UsualHeadBytes);
  EXPECT(peer.end_frame(100));
  EXPECT_FALSE(peer.end_frame(100));
  EXPECT_EQ(peer.trailer_limit(), 100U);
}

}  // namespace mesh::net::peer_settings_test
