#include "server/frontend/frontend.h"

#include <algorithm>

#include "base/os/thread.h"
#include "server/consensus/loop_metrics.h"
#include "tests/unit/server/server_rig.h"

namespace mesh::server::frontend_test {

// The rig's callers use the frontend, which has a thread of its own unless it is paused.
class FrontendRig : public ServerRig {
 public:
  explicit FrontendRig(const std::string& data_dir)
      : ServerRig(data_dir), direct(std::move(channel)), frontend(rpc_loop, *server, *listener, nullptr) {
    frontend.start();
    channel = port.connect(loop);
    resume();
  }
  ~FrontendRig() {
    stop();
    pause();
  }
  FrontendRig(const FrontendRig&) = delete;
  FrontendRig& operator=(const FrontendRig&) = delete;

  void resume() { thread = rpc_loop.start_thread().value(); }
  void pause() {
    if (!thread.running()) return;
    rpc_loop.stop();
    thread.join();
  }
  // Bypasses the frontend, as a write through another server does.
  template <class Body>
  std::uint64_t write(Body body) {
    channel.swap(direct);
    const Result<model::CommandResult> result = apply(std::move(body));
    channel.swap(direct);
    REQUIRE(result.ok());
    return result->index;
  }

  std::unique_ptr<net::RpcChannel> direct;
  net::Loop rpc_loop{"rpc"};
  Frontend frontend;
  net::LocalRpcListener port{rpc_loop, frontend.rpc()};
  Thread thread;
};

TEST_CASE("frontend: a write reaches the raft loop, and its delta reaches a watch") {
  const TempDir dir = TempDir::make().value();
  FrontendRig rig(new_cluster(dir));
  WatchClient client(*rig.channel, {});
  const std::uint64_t index = rig.apply(registration("host-a", "web"))->index;
  REQUIRE(rig.wait([&] { return client.catalog.index() >= index; }));
  EXPECT_EQ(client.catalog.table_hashes(), rig.server->state().catalog().table_hashes());
  EXPECT_GE(rig.call<model::BarrierResponse>(model::kBarrierPath, model::BarrierRequest())->index, index);
}

TEST_CASE("frontend: a read of any mode sees the last acknowledged key") {
  const TempDir dir = TempDir::make().value();
  FrontendRig rig(new_cluster(dir));
  for (int round = 0; round < 10; ++round) {
    for (const auto mode : {model::ReadMode::Stale, model::ReadMode::Default, model::ReadMode::Consistent}) {
      const std::string value = fmt::format("{} {}", round, static_cast<int>(mode));
      rig.write(kv_command(model::KvOp::Set, "k", value));
      const Result<model::KvReadResponse> read = rig.kv("k", mode);
      REQUIRE(read.ok());
      REQUIRE_EQ(read->entries.size(), 1U);
      EXPECT_EQ(read->entries[0].value, value);
    }
  }
}

TEST_CASE("frontend: a blocking read sees a change that races with its arrival") {
  const TempDir dir = TempDir::make().value();
  FrontendRig rig(new_cluster(dir));
  rig.write(kv_command(model::KvOp::Set, "k", "first"));
  for (int round = 0; round < 20; ++round) {
    model::KvReadRequest request;
    request.key = "k";
    request.min_index = rig.kv("k")->index;
    request.wait = 2 * kPatience;
    std::optional<Result<Bytes>> reply;
    const auto call = rig.channel->call({model::kKvReadPath}, encode(request), rig.loop.now() + 4 * kPatience,
                                        [&reply](Result<Bytes> result) { reply = std::move(result); });
    for (int other = 0; other < round % 3; ++other) rig.write(kv_command(model::KvOp::Set, "other", "v"));
    rig.write(kv_command(model::KvOp::Set, "k", std::to_string(round)));
    REQUIRE(rig.wait([&] { return reply.has_value(); }));
    REQUIRE(reply->ok());
    EXPECT_EQ(decode<model::KvReadResponse>(**reply)->entries.at(0).value, std::to_string(round));
  }
}

TEST_CASE("frontend: Raft commits while the rpc loop is stalled, and watches then catch up") {
  const TempDir dir = TempDir::make().value();
  FrontendRig rig(new_cluster(dir));
  WatchClient client(*rig.channel, {});
  REQUIRE(rig.wait([&] { return std::ranges::count(client.kinds, model::WatchKind::SnapshotEnd) == 1; }));
  rig.pause();
  std::uint64_t index = 0;
  for (std::size_t i = 0; i < 10; ++i)
    index = rig.write(registration("host-a", fmt::format("service-{}", i)));
  rig.resume();
  REQUIRE(rig.wait([&] { return client.catalog.index() >= index; }));
  EXPECT_EQ(std::ranges::count(client.kinds, model::WatchKind::SnapshotEnd), 1);
  EXPECT_EQ(client.catalog.table_hashes(), rig.server->state().catalog().table_hashes());
}

TEST_CASE("frontend: DNS lookups are answered while the raft loop is stalled") {
  const TempDir dir = TempDir::make().value();
  FrontendRig rig(new_cluster(dir));
  model::LookupRequest request;
  request.index = rig.write(registration("host-a", "web"));
  net::Loop caller("caller");  // the raft loop runs only while the rig waits
  const auto channel = rig.port.connect(caller);
  std::optional<Result<Bytes>> reply;
  const auto call = channel->call({model::kLookupPath}, encode(request), caller.now() + kPatience,
                                  [&](Result<Bytes> result) {
                                    reply = std::move(result);
                                    caller.stop();
                                  });
  caller.run();
  REQUIRE(reply.has_value());
  EXPECT(reply->ok());
}

TEST_CASE("frontend: a flood of keys ends no watch, and a blocking read still sees its key") {
  const TempDir dir = TempDir::make().value();
  FrontendRig rig(new_cluster(dir));
  WatchClient client(*rig.channel, {});
  rig.write(kv_command(model::KvOp::Set, "k", "old"));
  model::KvReadRequest request;
  request.key = "k";
  request.min_index = rig.kv("k")->index;
  request.wait = 2 * kPatience;
  std::optional<Result<Bytes>> reply;
  const auto call = rig.channel->call({model::kKvReadPath}, encode(request), rig.loop.now() + 4 * kPatience,
                                      [&reply](Result<Bytes> result) { reply = std::move(result); });
  REQUIRE(rig.kv("k").ok());  // the blocking read has arrived
  rig.pause();
  const Bytes value(std::size_t{500} << 10, 'v');
  for (std::size_t bytes = 0; bytes <= kFeedBytesMax; bytes += value.size())
    rig.write(kv_command(model::KvOp::Set, "large", value));
  rig.write(kv_command(model::KvOp::Set, "k", "new"));
  const std::uint64_t index = rig.write(registration("host-a", "web"));
  rig.resume();
  REQUIRE(rig.wait([&] { return reply.has_value() && (client.end || client.catalog.index() >= index); }));
  EXPECT_FALSE(client.end.has_value());
  REQUIRE(reply->ok());
  EXPECT_EQ(decode<model::KvReadResponse>(**reply)->entries.at(0).value, "new");
}

TEST_CASE("frontend: a host that has not joined gets no read, watch or write") {
  const TempDir dir = TempDir::make().value();
  FrontendRig rig(new_cluster(dir));
  for (const net::RpcPeer& peer : {net::RpcPeer{net::RpcPeer::Kind::Joining, ""},
                                   net::RpcPeer{net::RpcPeer::Kind::Agent, std::string(kCluster)}}) {
    rig.channel = rig.port.connect(rig.loop, peer);
    EXPECT_FALSE(rig.kv("k").ok());
    EXPECT_FALSE(rig.apply(kv_command(model::KvOp::Set, "k", "v")).ok());
    WatchClient client(*rig.channel, {});
    REQUIRE(rig.wait([&] { return client.end.has_value(); }));
    EXPECT(client.kinds.empty());
  }
}

TEST_CASE("frontend: a stopping server sends readers to another server") {
  const TempDir dir = TempDir::make().value();
  FrontendRig rig(new_cluster(dir));
  rig.stop();
  EXPECT_EQ(rig.kv("k").error().code, Code::Unavailable);
}

TEST_CASE("frontend: the state ages while the raft loop is silent") {
  const MonoTime at = MonoTime() + hours(1);
  const FeedStatus follower{.raft = {.leader_contact = seconds(1), .state_age = seconds(2)}, .at = at};
  EXPECT_EQ(follower.as_of(at + seconds(3)).leader_contact, seconds(4));
  EXPECT_EQ(follower.as_of(at + seconds(3)).state_age, seconds(5));
  const FeedStatus leader{.at = at, .leads = true};
  EXPECT_EQ(leader.as_of(at + milliseconds(500)).state_age, Duration::zero());
  EXPECT_EQ(leader.as_of(at + seconds(3)).state_age, seconds(3));
  const FeedStatus only_server{.at = at, .leads = true, .alone = true};
  EXPECT_EQ(only_server.as_of(at + hours(1)).state_age, Duration::zero());
}

TEST_CASE("the longest turn is reported for one to two periods") {
  const MonoTime start = MonoTime() + hours(1);
  RecentMaximum longest;
  EXPECT_EQ(longest.add(milliseconds(80), start), milliseconds(80));
  EXPECT_EQ(longest.add(milliseconds(1), start + kLongestTurnPeriod), milliseconds(80));
  EXPECT_EQ(longest.add(milliseconds(2), start + 2 * kLongestTurnPeriod), milliseconds(2));
  EXPECT_EQ(longest.add(milliseconds(1), start + 9 * kLongestTurnPeriod), milliseconds(1));
}

}  // namespace mesh::server::frontend_test
