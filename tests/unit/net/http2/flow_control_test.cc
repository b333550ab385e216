#include <deque>

#include "net/http2/receive_window.h"
#include "net/socket/stream_share.h"
#include "net/socket/tcp_path.h"
#include "tests/unit/net/http2/http2_fixture.h"

namespace mesh::net::http2_session_test {

constexpr std::size_t kKib = 1024;
constexpr std::size_t kMib = 1024 * kKib;
constexpr std::size_t kInitialWindow = 256 * kKib;

// A sender that uses all of its credit, on a path and for a reader with a limited rate.
struct WindowPath {
  // Returns the bytes that were read.
  std::size_t run(Duration time, std::size_t bytes_per_second) {
    constexpr Duration kStep = milliseconds(1);
    std::size_t total = 0;
    for (const MonoTime end = now + time; now < end; now += kStep) {
      for (; !credits.empty() && credits.front().first <= now; credits.pop_front())
        available += credits.front().second;
      const std::size_t bytes = std::min(available, bytes_per_second / 1000);
      available -= bytes;
      promised -= bytes;
      total += bytes;
      if (!window.on_consumed(bytes, kInitialWindow)) continue;
      const std::size_t credit =
          window.refill({now, round_trip, kInitialWindow, budget - window.extra_bytes(),
                         static_cast<std::int64_t>(promised)});
      promised += credit;
      credits.emplace_back(now + round_trip, credit);
    }
    return total;
  }

  Duration round_trip;
  std::size_t budget = 128 * kMib;
  MonoTime now = MonoTime{} + hours(1);
  ReceiveWindow window{};
  std::size_t promised = kInitialWindow;
  std::size_t available = kInitialWindow;
  std::deque<std::pair<MonoTime, std::size_t>> credits{};
};

TEST_CASE("http2: a window fills a long path, and shrinks with its reader") {
  constexpr std::size_t kRate = 50'000'000;
  for (const Duration round_trip : {milliseconds(2), milliseconds(30), milliseconds(100)}) {
    WindowPath path{round_trip};
    (void)path.run(5 * round_trip, kRate);
    EXPECT_GE(path.run(seconds(1), kRate), kRate * 95 / 100);
    EXPECT_LE(path.promised, kReceiveWindowBytesMax);
    (void)path.run(seconds(200), 100'000);
    EXPECT_EQ(path.window.extra_bytes(), 0U);
  }
}

TEST_CASE("http2: a window leaves most of a small budget to others") {
  WindowPath path{milliseconds(100), 4 * kMib};
  (void)path.run(seconds(2), 50'000'000);
  EXPECT_EQ(path.window.extra_bytes(), kMib);
}

TEST_CASE(
    "http2: an idle stream's window stops counting, and a fast reader needs no budget for the usual one") {
  WindowPath path{milliseconds(100)};
  (void)path.run(seconds(1), 50'000'000);
  path.window.forget_extra_if_idle_since(path.now - seconds(1));
  EXPECT_GT(path.window.extra_bytes(), kMib);
  path.window.forget_extra_if_idle_since(path.now + seconds(1));
  EXPECT_EQ(path.window.extra_bytes(), 0U);
  REQUIRE(path.window.on_consumed(kReceiveWindowBytesMax, 32 * kKib));
  EXPECT_EQ(path.window.refill({path.now, milliseconds(100), 32 * kKib, 0, 0}), kReceiveWindowBytesAssured);
}

TEST_CASE("http2: a reader that rarely takes a whole window does not earn a larger one") {
  ReceiveWindow window;
  for (MonoTime now = MonoTime{} + hours(1); now < MonoTime{} + hours(2); now += seconds(10)) {
    REQUIRE(window.on_consumed(kInitialWindow, kInitialWindow));
    REQUIRE(window.refill({now, milliseconds(100), kInitialWindow, 128 * kMib, 0}) == kInitialWindow);
  }
}

TEST_CASE("http2: stalled readers shrink their connection's windows, lose nothing, and return the budget") {
  const auto budget = std::make_shared<FairBudget>(kMib);
  Pair pair({}, {.stream_window_bytes = kInitialWindow, .paced = true, .window_budget = budget});
  pair.server.consume_at_once = false;
  std::vector<StreamRecord> senders(20);
  const auto received = [&](std::size_t index) { return pair.server.requests[index]->body.size(); };
  const Bytes body(2 * kInitialWindow, 'x');
  for (std::size_t index = 0; index < senders.size(); ++index) {
    pair.ask(senders[index], false);
    senders[index].stream->send_copy(body);
    senders[index].stream->end();
    REQUIRE(wait_for(pair.loop, [&] { return received(index) >= (index < 2 ? kInitialWindow : 32 * kKib); }));
    settle(pair.loop, 10);
  }
  EXPECT_EQ(received(senders.size() - 1), 32 * kKib);
  EXPECT_LE(budget->used.load(), 2 * kMib);

  pair.server.consume_at_once = true;
  StreamRecord healthy;
  const StreamRecord& healthy_receiver = pair.ask(healthy, false);
  healthy.stream->send(Bytes(kMib, 'x'));
  REQUIRE(wait_for(pair.loop, [&] { return healthy_receiver.body.size() == kMib; }));
  healthy.stream.reset();

  for (const auto& receiver : pair.server.requests) {
    receiver->consume_at_once = true;
    receiver->stream->consume(receiver->body.size());
    receiver->stream->respond(kOk, true);
  }
  REQUIRE(wait_for(pair.loop, [&] { return pair.server.session->streams() == 0 && budget->used == 0; }));
  for (std::size_t index = 0; index < senders.size(); ++index) EXPECT_EQ(received(index), body.size());

  pair.server.consume_at_once = false;
  StreamRecord later;
  const StreamRecord& later_receiver = pair.ask(later, false);
  later.stream->send_copy(body);
  EXPECT(wait_for(pair.loop, [&] { return later_receiver.body.size() == kInitialWindow; }));
}

TEST_CASE("http2: input that is consumed while its connection closes is not charged to the budget") {
  const auto budget = std::make_shared<FairBudget>(128 * kMib);
  StreamRecord uploads[2];
  Pair pair({}, {.stream_window_bytes = 64 * kKib, .window_budget = budget});
  pair.server.consume_at_once = false;
  for (StreamRecord& upload : uploads) {
    StreamRecord& served = pair.ask(upload, false);
    (void)upload.stream->send(Bytes(48 * kKib, 'x'));
    REQUIRE(wait_for(pair.loop, [&] { return served.body.size() == 48 * kKib; }));
  }
  const auto& served = pair.server.requests;
  served[0]->on_event = [&] { served[1]->stream->consume(48 * kKib); };
  served[1]->on_event = [&] { served[0]->stream->consume(48 * kKib); };
  pair.server.session->close(error(Code::Unavailable, "closed by the test"));
  REQUIRE(wait_for(pair.loop, [&] { return pair.server.closed.has_value(); }));
  EXPECT_EQ(budget->used.load(), 0U);
}

TEST_CASE("http2: padding does not use up an adaptive window") {
  RawPeer peer({.stream_window_bytes = 65'535, .window_budget = std::make_shared<FairBudget>(0)});
  peer.feed(frame(http2_frames::kSettings, http2_frames::kAck, 0, "") + frame(1, 4, 1, get()));
  for (int count = 0; count < 1000; ++count)
    peer.feed(frame(http2_frames::kData, http2_frames::kPadded, 1, Bytes{'\xff', 'x'} + Bytes(255, '\0')));
  EXPECT_EQ(peer.server.requests.back()->body.size(), 1000U);
  EXPECT_EQ(http2_frames::refusal_in(peer.output), "");
}

TEST_CASE("http2: a slow reader pauses its source, and is reset only at twice the agent's budget") {
  const auto budget = std::make_shared<QueueBudget>(300'000);
  RawPeer peer({.stream_low_mark_bytes = 8 * kKib,
                .window_budget = {budget, &budget->windows},
                .share = std::make_shared<StreamShare>(budget)});
  const auto respond = [&](std::uint32_t id, std::size_t bytes) {
    peer.feed(frame(1, 5, id, get()));
    Http2Stream& stream = *peer.server.requests.back()->stream;
    stream.respond(kOk, false);
    const bool room = stream.send_copy(Bytes(bytes, 'x'));
    settle(peer.loop);
    return room;
  };
  const auto is_reset = [](const auto& request) { return request->reset.has_value(); };
  EXPECT(respond(1, 65'535));  // as much as the windows allow
  EXPECT_FALSE(peer.server.requests[0]->stream->send_copy(Bytes(10'000, 'x')));
  EXPECT_FALSE(respond(3, 500'000));
  EXPECT(respond(5, 1000));
  EXPECT_EQ(budget->total(), 511'000U);
  EXPECT(std::ranges::none_of(peer.server.requests, is_reset));

  EXPECT_FALSE(respond(7, 100'000));
  EXPECT(is_reset(peer.server.requests[1]));
  EXPECT_EQ(std::ranges::count_if(peer.server.requests, is_reset), 1);
  peer.server.session.reset();
  EXPECT_EQ(budget->total(), 0U);
}

TEST_CASE("packet loss takes two runs of disturbed segments") {
  PacketLoss loss;
  EXPECT_FALSE(loss.update({.segments = 10, .disturbed = 8}));  // a gap
  EXPECT_FALSE(loss.update({.segments = 400, .disturbed = 50}));
  EXPECT_FALSE(loss.update({.segments = 600, .disturbed = 49}));  // a retransmission proved needless
  EXPECT(loss.update({.segments = 800, .disturbed = 54}));
  EXPECT_FALSE(loss.update({.segments = 100'000, .disturbed = 100}));
  EXPECT_FALSE(loss.update({.segments = 101'000, .disturbed = 110}));
  EXPECT(loss.update({.segments = 102'000, .disturbed = 120}));
}

}  // namespace mesh::net::http2_session_test
