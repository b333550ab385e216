#include "agent/reports/span_delivery.h"

#include <algorithm>
#include <utility>

#include "base/check.h"
#include "base/text/integer.h"
#include "net/http1/writer.h"

namespace mesh::agent {

namespace {

// "All other 4xx or 5xx response status codes MUST NOT be retried" (OTLP specification).
bool may_come_later(int status) { return status == 0 || status == 429 || status == 502 || status == 503 || status == 504; }

Duration retry_delay(std::string_view text, WallTime sent) {
  if (const auto date = net::parse_http_date(text)) return std::clamp<Duration>(*date - sent, {}, kSpanRetryAfterMax);
  return std::min<Duration>(seconds(parse_integer<std::uint32_t>(text).value_or(0)), kSpanRetryAfterMax);
}

}  // namespace

void SpanDelivery::take(std::vector<proxy::EndedSpan> spans) {
  CHECK(empty());
  spans_ = std::move(spans);
  next_ = 0;
}

std::span<const proxy::EndedSpan> SpanDelivery::batch() const {
  CHECK(!empty());
  std::size_t end = next_;
  std::size_t bytes = 0;
  do bytes += spans_[end++].span.size();
  while (end < spans_.size() && end - next_ < kSpansPerBatchMax && bytes + spans_[end].span.size() <= kSpanBytesPerBatchMax);
  return std::span(spans_).subspan(next_, end - next_);
}

SpanDelivery::Outcome SpanDelivery::answered(const Answer& answer, MonoTime now, Rng& rng) {
  if (may_come_later(answer.status)) {
    not_before_ = now + std::max<Duration>(retry_delay(answer.retry_after, answer.date), backoff_.next_jittered(rng));
    return {.refused = ++tries_ == kSpanTriesMax ? pass() : 0};
  }
  const std::size_t count = pass();
  not_before_ = now;
  backoff_.reset();
  if (answer.status < 200 || answer.status > 299) return {.refused = count};
  const proxy::RejectedSpans rejected = proxy::rejected_spans(answer.body);
  const std::size_t refused = std::min<std::uint64_t>(rejected.count, count);
  return {.delivered = count - refused, .refused = refused, .why = rejected.why};
}

std::size_t SpanDelivery::pass() {
  const std::size_t count = batch().size();
  next_ += count;
  tries_ = 0;
  return count;
}

std::size_t SpanDelivery::drop() {
  tries_ = 0;
  return std::exchange(spans_, {}).size() - std::exchange(next_, 0);
}

}  // namespace mesh::agent
