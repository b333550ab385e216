#include "net/loop/send_batch.h"

#include <sys/socket.h>

#include <list>

#include "base/rng.h"
#include "net/socket/tcp_limits.h"
#include "tests/unit/net/net_fixture.h"

namespace mesh::net::send_batch_test {

// Containers often forbid io_uring.
bool refused() { return !SendBatch::open().ok(); }

struct Batching {
  explicit Batching(std::size_t count) {
    REQUIRE(loop.batch_sends().ok());
    while (pairs.size() < count) pairs.emplace_back(loop).b->resume_reading();
  }
  Loop loop{"test"};
  std::list<StreamPair> pairs;
};

// Past the stream, until the kernel takes no more.
Bytes fill(const Stream& stream) {
  const int small = 4096;
  REQUIRE(setsockopt(stream.descriptor(), SOL_SOCKET, SO_SNDBUF, &small, sizeof small) == 0);
  const Bytes block(1000, '.');
  Bytes taken;
  for (ssize_t sent = 0; (sent = send(stream.descriptor(), block.data(), block.size(), MSG_DONTWAIT)) > 0;) taken.append(static_cast<std::size_t>(sent), '.');
  return taken;
}

TEST_CASE("small writes wait for the end of the turn, count as queued, and each reaches its own peer" * doctest::skip(refused())) {
  Batching net(2 * SendBatch::kSendsMax + 3);
  for (const ByteView word : {"to ", "port "})
    for (StreamPair& pair : net.pairs) EXPECT(pair.a->write(word));
  for (StreamPair& pair : net.pairs) pair.a->write_owned(pair.a->local().to_string());
  EXPECT_GT(net.pairs.back().a->queued_bytes(), 0u);
  for (StreamPair& pair : net.pairs) {
    const Bytes all = "to port " + pair.a->local().to_string();
    REQUIRE(wait_for(net.loop, [&] { return pair.at_b.received.size() >= all.size(); }));
    EXPECT_EQ(pair.at_b.received, all);
    EXPECT_EQ(pair.a->queued_bytes(), 0u);
    EXPECT_EQ(pair.a->bytes_written_total(), all.size());
  }
}

TEST_CASE("work that waits for the sends follows those of deferred work, and its own writes leave too" * doctest::skip(refused())) {
  Batching net(1);
  StreamPair& pair = net.pairs.front();
  std::optional<std::uint64_t> sent_before;
  net.loop.after_sends([&] {
    sent_before = pair.a->bytes_written_total();
    pair.a->write(ByteView("second"));
  });
  net.loop.defer([&] { pair.a->write(ByteView("first ")); });
  REQUIRE(wait_for(net.loop, [&] { return pair.at_b.received == "first second"; }));
  EXPECT_EQ(sent_before.value_or(0), 6u);
}

TEST_CASE("writes of all sizes stay in order, also while readers come and go" * doctest::skip(refused())) {
  Batching net(3);
  Rng rng(7);
  Bytes all;
  for (int round = 0; round < 3'000; ++round) {
    const Bytes piece(rng.next() % (round % 8 == 0 ? 3 * SendBatch::kSendBytesMax : 1'500), static_cast<char>('a' + round % 26));
    all += piece;
    for (StreamPair& pair : net.pairs) {
      pair.a->write(piece);
      if (round % 500 == 0) pair.b->pause_reading();
      if (round % 500 == 400) pair.b->resume_reading();
    }
    if (round % 3 == 0) settle(net.loop, 1);
  }
  for (StreamPair& pair : net.pairs) {
    pair.a->shutdown_write();
    REQUIRE(wait_for(net.loop, [&] { return pair.at_b.ended; }));
    EXPECT(pair.at_b.received == all);
  }
}

TEST_CASE("what a full socket does not take is queued, and delays no other send of the batch" * doctest::skip(refused())) {
  Batching net(2);
  StreamPair& full = net.pairs.front();
  StreamPair& other = net.pairs.back();
  full.b->pause_reading();
  Bytes all = fill(*full.a);
  const Bytes piece(SendBatch::kSendBytesMax - 1, 'x');
  for (std::size_t n = 1; full.a->queued_bytes() == 0; ++n) {
    full.a->write(piece);
    all += piece;
    other.a->write("y");
    REQUIRE(wait_for(net.loop, [&] { return other.at_b.received.size() == n; }));
  }
  full.a->write("z");
  full.b->resume_reading();
  REQUIRE(wait_for(net.loop, [&] { return full.at_b.received.size() > all.size(); }));
  EXPECT(full.at_b.received == all + "z");
}

TEST_CASE("batched bytes are in front of an end, a close and a hand-over" * doctest::skip(refused())) {
  Batching net(3);
  for (StreamPair& pair : net.pairs) pair.a->write("last words");
  auto pair = net.pairs.begin();
  SUBCASE("end") { pair->a->shutdown_write(); }
  SUBCASE("close") { pair->a.reset(); }
  SUBCASE("hand-over") { EXPECT(pair->a->hand_over().state.unsent.empty()); }
  REQUIRE(wait_for(net.loop, [&] { return pair->at_b.ended && !net.pairs.back().at_b.received.empty(); }));
  EXPECT_EQ(pair->at_b.received, "last words");
  EXPECT_EQ(net.pairs.back().at_b.received, "last words");
}

TEST_CASE("batched bytes are in front of a reset" * doctest::skip(refused())) {
  Batching net(1);
  StreamPair& pair = net.pairs.front();
  pair.a->write("last words");
  check_reset(net.loop, pair);
  EXPECT_EQ(pair.at_b.received, "last words");
}

TEST_CASE("a send of the batch that fails ends its own stream alone, after the call" * doctest::skip(refused())) {
  Batching net(2);
  StreamPair& broken = net.pairs.front();
  StreamPair& other = net.pairs.back();
  broken.b->reset();
  REQUIRE(wait_for(net.loop, [&] { return is_broken(broken.a->descriptor()); }));
  broken.a->write("lost");
  other.a->write("kept");
  other.a->shutdown_write();
  EXPECT_FALSE(broken.at_a.failure.has_value());
  REQUIRE(wait_for(net.loop, [&] { return broken.at_a.failure && other.at_b.ended; }));
  EXPECT(broken.a->reset_by_peer());
  EXPECT_EQ(other.at_b.received, "kept");
}

}  // namespace mesh::net::send_batch_test
