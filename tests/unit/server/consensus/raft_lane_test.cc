// The two ways to another server: what one of them cannot take does not hold up the other.
#include "server/consensus/raft_lane.h"

#include "tests/unit/net/rpc/rpc_fixture.h"

namespace mesh::server::raft_lane_test {

// A server that reads what is urgent and leaves the rest lying.
struct BusyPeer {
  struct Inbound final : net::RpcServerStreamObserver {
    void on_message(ByteView) override { ++messages; }
    void on_writable() override {}
    void on_closed() override {}
    std::unique_ptr<net::RpcServerStream> stream;
    int messages = 0;
  };

  explicit BusyPeer(net::Loop& loop) : ends(loop, rpc) {
    rpc.handle_stream({kRaftPath}, [this](const net::RpcRequest& request, std::unique_ptr<net::RpcServerStream> stream) {
      const Result<RaftOpening> opening = read_opening(request.body);
      REQUIRE(opening.ok());
      Inbound& in = lanes.at(index_of(opening->lane));
      in.stream = std::move(stream);
      in.stream->set_observer(&in);
      if (opening->lane == RaftLane::Bulk) in.stream->pause();
    });
  }

  net::RpcServer rpc;
  std::array<Inbound, kRaftLanes> lanes;
  net::Http2Server ends;
};

raft::Message from_one(raft::MessageBody body) { return {raft::ServerId(1), raft::ServerId(2), raft::Term(1), std::move(body)}; }

TEST_CASE("heartbeats arrive while the connection for entries is full, whose queue is bounded") {
  net::Loop loop("both");
  BusyPeer peer(loop);
  net::PlainDialer dialer(loop);
  const RaftMetrics metrics(nullptr);
  const auto lane_of = [&](RaftLane lane) {
    RaftOpening opening;
    opening.version = kRaftStreamVersion;
    opening.cluster_id = "c";
    opening.from = raft::ServerId(1);
    opening.to = raft::ServerId(2);
    opening.address = "127.0.0.1:1";
    opening.lane = lane;
    auto made = std::make_unique<RaftLaneSender>(RaftLaneSender::Parts{.loop = loop, .dialer = dialer, .metrics = metrics}, Rng(1), opening, RaftLaneOptions::of(lane));
    made->set_addresses({peer.ends.sockets->local()});
    return made;
  };
  const auto urgent = lane_of(RaftLane::Urgent);
  const auto bulk = lane_of(RaftLane::Bulk);
  REQUIRE(net::wait_for(loop, [&] { return peer.lanes[0].stream != nullptr && peer.lanes[1].stream != nullptr; }));

  const RaftLaneOptions limits = RaftLaneOptions::of(RaftLane::Bulk);
  raft::AppendRequest append;
  append.entries.push_back({raft::Index(1), raft::Term(1), raft::EntryKind::Command, Bytes(1'000'000, 'x')});
  for (int i = 0; i < 40; ++i) {
    bulk->send(from_one(append));
    net::settle(loop, 1);
  }
  EXPECT_GT(bulk->queued(), 0U);
  EXPECT_LE(bulk->queued_bytes(), limits.queue_bytes_max);
  const int before = peer.lanes[index_of(RaftLane::Urgent)].messages;
  for (int i = 0; i < 10; ++i) {
    urgent->send(from_one(raft::Heartbeat{.commit = {}, .round = 1, .repair = {}, .refuted = {}}));
    REQUIRE(net::wait_for(loop, [&] { return peer.lanes[index_of(RaftLane::Urgent)].messages == before + i + 1; }));
  }
  EXPECT_EQ(peer.lanes[index_of(RaftLane::Bulk)].messages, 0);
  peer.lanes[index_of(RaftLane::Bulk)].stream->resume();
  REQUIRE(net::wait_for(loop, [&] { return bulk->queued() == 0 && peer.lanes[index_of(RaftLane::Bulk)].messages > 10; }));
}

}  // namespace mesh::server::raft_lane_test
