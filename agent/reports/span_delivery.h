// SpanDelivery: what a collector of traces gets, and when, by OpenTelemetry's protocol (OTLP/HTTP). It takes spans when it has none, gives
// them out in batches, one at a time, and hears what became of each: the collector has it, wants it later, or does not want it.
//
// A core: time and random numbers are arguments. Agent loop.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <string_view>
#include <vector>

#include "agent/proxy/telemetry/otlp.h"
#include "base/backoff.h"
#include "base/bytes.h"
#include "base/rng.h"
#include "base/time.h"

namespace mesh::agent {

inline constexpr std::size_t kSpansPerBatchMax = 2'048;
inline constexpr std::size_t kSpanBytesPerBatchMax = std::size_t{1} << 20;
inline constexpr Duration kSpanRetryFirst = seconds(1);  // doubled by each failure that follows
inline constexpr Duration kSpanRetryMax = seconds(30);
inline constexpr Duration kSpanRetryAfterMax = minutes(5);  // however long the collector says
inline constexpr std::uint32_t kSpanTriesMax = 10;          // of one batch

class SpanDelivery {
 public:
  struct Answer {
    int status = 0;                   // 0: none came
    std::string_view retry_after{};   // the header
    ByteView body{};
    WallTime date{};                  // when the response was sent; a Retry-After date is relative to it
  };
  struct Outcome {
    std::size_t delivered = 0;
    std::size_t refused = 0;  // dropped
    std::string_view why{};   // what the collector says of those it has rejected; of the answer's body
  };

  [[nodiscard]] bool empty() const { return next_ == spans_.size(); }
  // REQUIRES empty().
  void take(std::vector<proxy::EndedSpan> spans);
  // The same until answered() has dealt with them. REQUIRES !empty().
  [[nodiscard]] std::span<const proxy::EndedSpan> batch() const;
  // Neither: the batch is to be sent again. That ends with kSpanTriesMax, and the batch is dropped.
  Outcome answered(const Answer& answer, MonoTime now, Rng& rng);
  // Nothing is left to deliver. How many spans there were.
  std::size_t drop();
  // When the next batch may be sent; a time in the past: now.
  [[nodiscard]] MonoTime not_before() const { return not_before_; }

 private:
  std::size_t pass();

  std::vector<proxy::EndedSpan> spans_;
  std::size_t next_ = 0;
  std::uint32_t tries_ = 0;  // of the batch
  MonoTime not_before_{};
  Backoff backoff_{kSpanRetryFirst, kSpanRetryMax};
};

}  // namespace mesh::agent
