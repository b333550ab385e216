#include "net/http2/input_windows.h"

#include "tests/test.h"

namespace mesh::net::input_windows_test {

constexpr MonoTime kStart = MonoTime{} + hours(1);
constexpr std::uint32_t kKib = 1024;
constexpr std::uint32_t kMib = 1024 * kKib;

Http2Options with_budget(std::size_t bytes) {
  return {
      .stream_window_bytes = 64 * kKib, .paced = true, .window_budget = std::make_shared<FairBudget>(bytes)};
}

// A reader that is fast enough for the largest window. Returns the credit.
std::size_t read_fast(InputWindows& windows, const Http2Options& options, ReceiveWindow& window) {
  const InputWindows::Refill refill{.now = kStart, .round_trip = milliseconds(10), .promised_bytes = 0};
  (void)windows.refill(options, window, refill);
  (void)window.on_consumed(kReceiveWindowBytesMax, windows.initial_bytes());
  return windows.refill(options, window, refill);
}

TEST_CASE("input windows: credit is withheld while too much input is unconsumed") {
  const Http2Options options{.held_bytes_max = 100};
  InputWindows windows(options);
  EXPECT(windows.hold(options, 100));
  EXPECT_FALSE(windows.hold(options, 30));
  EXPECT_FALSE(windows.hold(options, 20));
  EXPECT_EQ(windows.release(options, 49), 0U);
  EXPECT_EQ(windows.release(options, 1), 50U);
  EXPECT_EQ(windows.release(options, 100), 0U);
}

TEST_CASE("input windows: behind a relay, credit follows the recent input") {
  const Http2Options options{
      .connection_window_bytes = 800, .held_bytes_max = 100, .relayed_window_bytes_max = 8000};
  InputWindows windows(options);
  EXPECT_EQ(windows.relayed_credit(options, 701), 0);
  EXPECT_EQ(windows.relayed_credit(options, 700), 100);
  windows.on_relayed_input(1000, kStart);
  windows.on_relayed_input(500, kStart + milliseconds(250));
  EXPECT_EQ(windows.relayed_credit(options, 0), 3000);
  windows.on_relayed_input(9000, kStart + milliseconds(250));
  EXPECT_EQ(windows.relayed_credit(options, 0), 8000);
  windows.on_relayed_input(1, kStart + seconds(1));
  EXPECT_EQ(windows.relayed_credit(options, 0), 800);
  EXPECT_FALSE(windows.hold(options, 100));
  EXPECT_FALSE(windows.hold(options, 1));
  EXPECT_EQ(windows.relayed_credit(options, 0), 0);
  EXPECT_EQ(windows.release(options, 101), 0U);
}

TEST_CASE("input windows: an enlarged window is charged until it is idle or closed") {
  const Http2Options options = with_budget(8 * kMib);
  InputWindows windows(options);
  ReceiveWindow window;
  EXPECT_EQ(read_fast(windows, options, window), 64 * kKib + kMib);  // a quarter of half the budget
  EXPECT_EQ(options.window_budget->used.load(), kMib);
  EXPECT(windows.idle_check_at() == kStart + seconds(2));
  SUBCASE("idle") {
    for (const MonoTime now : {kStart + seconds(2), kStart + seconds(4)}) {
      EXPECT(windows.has_enlarged_windows());
      EXPECT(windows.idle_check_at() == now);
      windows.forget_if_idle(window, now);
      windows.end_idle_check(options, now);
    }
    EXPECT(windows.idle_check_at() == kNever);
  }
  SUBCASE("closed") {
    windows.on_stream_closed(window);
    EXPECT(windows.needs_charge(options));
    windows.charge(options);
  }
  EXPECT_FALSE(windows.has_enlarged_windows());
  EXPECT_FALSE(windows.needs_charge(options));
  EXPECT_EQ(options.window_budget->used.load(), 0U);
}

TEST_CASE("input windows: stalled input shrinks the initial window until it is consumed") {
  const Http2Options options = with_budget(kMib);
  InputWindows windows(options);
  (void)windows.hold(options, 511 * kKib);
  windows.charge(options);
  EXPECT_FALSE(windows.resize_initial(options, 1).has_value());
  (void)windows.hold(options, kKib);
  windows.charge(options);
  EXPECT(windows.resize_initial(options, 1) == 32 * kKib);
  EXPECT_FALSE(windows.resize_initial(options, 1).has_value());
  EXPECT_FALSE(windows.on_initial_acknowledged(64 * kKib));
  EXPECT_EQ(windows.initial_bytes(), 64 * kKib);
  EXPECT(windows.on_initial_acknowledged(32 * kKib));
  EXPECT_EQ(windows.initial_bytes(), 32 * kKib);
  (void)windows.release(options, 512 * kKib);
  windows.charge(options);
  EXPECT_FALSE(windows.resize_initial(options, 8).has_value());
  EXPECT(windows.resize_initial(options, 7) == 64 * kKib);
}

TEST_CASE("input windows: an application's initial window never changes") {
  Http2Options options = with_budget(kMib);
  options.paced = false;
  InputWindows windows(options);
  (void)windows.hold(options, kMib);
  windows.charge(options);
  EXPECT_FALSE(windows.resize_initial(options, 1).has_value());
  windows.refund(options);
  EXPECT_EQ(options.window_budget->used.load(), 0U);
}

}  // namespace mesh::net::input_windows_test
