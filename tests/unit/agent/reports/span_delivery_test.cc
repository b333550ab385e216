#include "agent/reports/span_delivery.h"

#include "tests/test.h"

namespace mesh::agent::span_delivery_test {

std::vector<proxy::EndedSpan> spans(std::size_t count, std::size_t bytes = 10) { return std::vector<proxy::EndedSpan>(count, {"web", Bytes(bytes, 'x')}); }

constexpr MonoTime kNow{seconds(1000)};

TEST_CASE("what becomes of a batch is what OpenTelemetry's protocol says of the answer") {
  struct Row {
    int status;
    std::string_view retry_after;
    std::size_t delivered, refused;
    Duration earliest, latest;  // of the next try; 0: none is needed
  };
  const Row rows[] = {
      {200, "", 3, 0, {}, {}},
      {202, "", 3, 0, {}, {}},
      {400, "", 0, 3, {}, {}},
      {404, "", 0, 3, {}, {}},
      {500, "", 0, 3, {}, {}},
      {0, "", 0, 0, milliseconds(500), seconds(1)},
      {429, "", 0, 0, milliseconds(500), seconds(1)},
      {502, "7", 0, 0, seconds(7), seconds(7)},
      {503, "0", 0, 0, milliseconds(500), seconds(1)},
      {503, "100000", 0, 0, minutes(5), minutes(5)},
      {503, "Sun, 06 Nov 1994 08:49:44 GMT", 0, 0, seconds(7), seconds(7)},
      {503, "Sunday, 06-Nov-94 08:49:44 GMT", 0, 0, seconds(7), seconds(7)},
      {503, "Sun Nov  6 08:49:44 1994", 0, 0, seconds(7), seconds(7)},
      {503, "Fri, 31 Dec 9999 23:59:59 GMT", 0, 0, minutes(5), minutes(5)},
      {503, "tomorrow", 0, 0, milliseconds(500), seconds(1)},
      {504, "Sat, 05 Nov 1994 08:49:37 GMT", 0, 0, milliseconds(500), seconds(1)},
  };
  for (const Row& row : rows) {
    CAPTURE(row.status);
    Rng rng(1);
    SpanDelivery delivery;
    delivery.take(spans(3));
    const auto outcome = delivery.answered({.status = row.status, .retry_after = row.retry_after, .date = WallTime(seconds(784111777))}, kNow, rng);
    EXPECT_EQ(outcome.delivered, row.delivered);
    EXPECT_EQ(outcome.refused, row.refused);
    EXPECT_EQ(delivery.empty(), row.latest == Duration{});
    if (delivery.empty()) continue;
    EXPECT_EQ(delivery.batch().size(), 3u);
    EXPECT_GE(delivery.not_before(), kNow + row.earliest);
    EXPECT_LE(delivery.not_before(), kNow + row.latest);
  }
}

TEST_CASE("the pause between tries grows to its limit, and begins anew after an answer") {
  Rng rng(1);
  SpanDelivery delivery;
  delivery.take(spans(1));
  for (std::uint32_t n = 1; n < kSpanTriesMax; ++n) delivery.answered({}, kNow, rng);
  EXPECT_GE(delivery.not_before(), kNow + kSpanRetryMax / 2);
  EXPECT_LE(delivery.not_before(), kNow + kSpanRetryMax);
  delivery.answered({.status = 200}, kNow, rng);
  EXPECT_EQ(delivery.not_before(), kNow);
  delivery.take(spans(1));
  delivery.answered({}, kNow, rng);
  EXPECT_LE(delivery.not_before(), kNow + kSpanRetryFirst);
}

TEST_CASE("a batch that is never taken makes way for the next, which waits as long") {
  Rng rng(1);
  SpanDelivery delivery;
  delivery.take(spans(kSpansPerBatchMax + 5));
  for (std::uint32_t n = 1; n < kSpanTriesMax; ++n) EXPECT_EQ(delivery.answered({.status = 503}, kNow, rng).refused, 0u);
  EXPECT_EQ(delivery.answered({.status = 503}, kNow, rng).refused, kSpansPerBatchMax);
  EXPECT_EQ(delivery.batch().size(), 5u);
  EXPECT_GE(delivery.not_before(), kNow + kSpanRetryMax / 2);
  EXPECT_EQ(delivery.answered({.status = 503}, kNow, rng).refused, 0u);
  EXPECT_EQ(delivery.drop(), 5u);
  EXPECT(delivery.empty());
}

TEST_CASE("batches are bounded by number and by bytes, and one that is larger goes alone") {
  Rng rng(1);
  SpanDelivery delivery;
  delivery.take(spans(kSpansPerBatchMax + 5));
  EXPECT_EQ(delivery.batch().size(), kSpansPerBatchMax);
  EXPECT_EQ(delivery.answered({.status = 200}, kNow, rng).delivered, kSpansPerBatchMax);
  EXPECT_EQ(delivery.answered({.status = 200}, kNow, rng).delivered, 5u);
  delivery.take(spans(5, kSpanBytesPerBatchMax / 2));
  EXPECT_EQ(delivery.batch().size(), 2u);
  delivery.answered({.status = 200}, kNow, rng);
  delivery.answered({.status = 200}, kNow, rng);
  EXPECT_EQ(delivery.batch().size(), 1u);
  delivery.answered({.status = 200}, kNow, rng);
  delivery.take(spans(2, 2 * kSpanBytesPerBatchMax));
  EXPECT_EQ(delivery.batch().size(), 1u);
}

TEST_CASE("spans that a collector says it has rejected count as refused") {
  Rng rng(1);
  SpanDelivery delivery;
  delivery.take(spans(5));
  const auto outcome = delivery.answered({.status = 200, .body = ByteView("\x0a\x05\x08\x02\x12\x01!", 7)}, kNow, rng);  // ExportTracePartialSuccess{2, "!"}
  EXPECT_EQ(outcome.delivered, 3u);
  EXPECT_EQ(outcome.refused, 2u);
  EXPECT_EQ(outcome.why, "!");
}

}  // namespace mesh::agent::span_delivery_test
