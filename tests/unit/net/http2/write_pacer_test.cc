#include "net/http2/write_pacer.h"

#include "tests/test.h"

namespace mesh::net::write_pacer_test {

using enum WritePacer::Turn;
constexpr MonoTime kStart = MonoTime{} + hours(1);

// The pacer only compares a stream's connection with null.
Http2StatePtr open_stream(std::int32_t id, std::size_t queued) {
  static std::max_align_t connection;
  Http2StatePtr state = make_local<Http2StreamState>();
  state->core = reinterpret_cast<Http2Core*>(&connection);
  state->id = id;
  state->queue.push(ByteView(Bytes(queued, 'x')));
  return state;
}

TEST_CASE("write pacer: a transfer sends one frame per round, and small messages do not wait") {
  WritePacer pacer;
  const Http2StatePtr small = open_stream(1, 4095);
  const Http2StatePtr bulk = open_stream(3, 4096);
  EXPECT(pacer.take_turn(small) == Small);
  EXPECT_FALSE(pacer.in_round());
  EXPECT(pacer.take_turn(bulk) == Bulk);
  EXPECT(pacer.take_turn(bulk) == Wait);
  EXPECT(pacer.take_turn(small) == Small);
  EXPECT_FALSE(pacer.end_round([](std::int32_t) {}));
  EXPECT_FALSE(pacer.in_round());
  EXPECT(pacer.take_turn(bulk) == Bulk);
}

TEST_CASE("write pacer: a new round resumes the open streams that have output") {
  WritePacer pacer;
  std::vector<Http2StatePtr> streams;
  for (const std::int32_t id : {1, 3, 5, 7}) {
    streams.push_back(open_stream(id, 4096));
    EXPECT(pacer.take_turn(streams.back()) == Bulk);
    streams.back()->deferred = true;
  }
  streams[1]->core = nullptr;
  streams[2]->queue.clear();
  streams[3]->queue.clear();
  streams[3]->ending = true;
  EXPECT(pacer.can_end_round(false, 2));
  EXPECT_FALSE(pacer.can_end_round(true, 2));
  EXPECT(pacer.can_end_round(true, 1));
  std::vector<std::int32_t> resumed;
  EXPECT(pacer.end_round([&](std::int32_t id) { resumed.push_back(id); }));
  EXPECT(resumed == std::vector{1, 7});
  EXPECT_FALSE(streams[0]->deferred);
  EXPECT(streams[2]->deferred);
}

TEST_CASE("write pacer: a write holds 10 ms of data, within limits") {
  WritePacer pacer;
  EXPECT(pacer.is_resize_due(kStart));
  EXPECT(pacer.resize(1'000'000, kStart));
  EXPECT_EQ(pacer.write_bytes(), 10'000U);
  EXPECT_FALSE(pacer.is_resize_due(kStart + milliseconds(99)));
  EXPECT(pacer.is_resize_due(kStart + milliseconds(100)));
  EXPECT_FALSE(pacer.resize(1'000'000, kStart + seconds(1)));
  EXPECT(pacer.resize(0, kStart + seconds(2)));
  EXPECT_EQ(pacer.write_bytes(), 4U * 1024);
  EXPECT(pacer.resize(1'000'000'000, kStart + seconds(3)));
  EXPECT_EQ(pacer.write_bytes(), 256U * 1024);
}

}  // namespace mesh::net::write_pacer_test
