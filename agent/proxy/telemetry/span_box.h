// Spans that have ended and wait for whoever delivers them (agent/reports/trace_exporter.h). Workers put them in and never wait: what does not
// fit is dropped and counted.
//
// Threads: has_room() and put() from any; drain() from the one consumer.
#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <utility>
#include <vector>

#include "agent/proxy/telemetry/otlp.h"
#include "base/mailbox.h"
#include "base/telemetry/metrics.h"

namespace mesh::proxy {

inline constexpr std::size_t kSpansWaitingMax = 32'768;
inline constexpr std::size_t kSpanBytesWaitingMax = std::size_t{8} << 20;
inline constexpr std::size_t kSpanBytesUsual = 1024;

class SpanBox {
 public:
  explicit SpanBox(Counter dropped) : dropped_(dropped) {}

  // Before a span is encoded. False: it would hardly fit, and counts as dropped.
  [[nodiscard]] bool has_room() {
    if (bytes_.load(std::memory_order_relaxed) + kSpanBytesUsual <= kSpanBytesWaitingMax) return true;
    dropped_.add();
    return false;
  }
  void put(EndedSpan span) {
    const std::size_t size = size_of(span);
    if (bytes_.fetch_add(size, std::memory_order_relaxed) + size <= kSpanBytesWaitingMax && box_.push(std::move(span))) return;
    bytes_.fetch_sub(size, std::memory_order_relaxed);
    dropped_.add();
  }
  // As Mailbox::drain.
  bool drain(std::vector<EndedSpan>& out) {
    const bool any = box_.drain(out);
    std::size_t size = 0;
    for (const EndedSpan& span : out) size += size_of(span);
    bytes_.fetch_sub(size, std::memory_order_relaxed);
    return any;
  }

 private:
  static std::size_t size_of(const EndedSpan& span) { return sizeof span + span.service.size() + span.span.size(); }

  Mailbox<EndedSpan> box_{kSpansWaitingMax};
  std::atomic<std::size_t> bytes_{0};
  Counter dropped_;
};

// That this host records spans of its requests.
struct Tracing {
  std::uint32_t share_ppm = 0;  // of requests for which nobody has decided
  std::shared_ptr<SpanBox> spans;
};

}  // namespace mesh::proxy
