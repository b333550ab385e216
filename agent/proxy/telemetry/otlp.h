// Spans in the wire form of OpenTelemetry's protocol (opentelemetry/proto/trace/v1/trace.proto), written field by field: a span is
// encoded once, where it ends, and is bytes from there on. Values; any thread.
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <string_view>

#include "agent/proxy/telemetry/trace_context.h"
#include "base/bytes.h"
#include "base/time.h"

namespace mesh::proxy {

inline constexpr std::size_t kSpanTextBytesMax = 1024;  // of one value; the rest is cut

enum class SpanKind : std::uint8_t { Server = 2, Client = 3 };  // as on the wire

struct SpanHead {
  TraceContext context{};  // of the span itself
  std::uint64_t parent = 0;  // 0: none
  std::string_view state{};
  std::string_view name{};
  SpanKind kind = SpanKind::Client;
  WallTime began{};
  WallTime ended{};
  bool failed = false;
};

class SpanWriter {
 public:
  explicit SpanWriter(const SpanHead& head);
  // An attribute; empty text: none.
  void add(std::string_view key, std::string_view text);
  void add(std::string_view key, std::int64_t number);
  [[nodiscard]] Bytes take() { return std::move(out_); }

 private:
  Bytes out_;
};

struct EndedSpan {
  std::string service;  // whose span it is
  Bytes span;           // of a SpanWriter
};

// ExportTraceServiceRequest with these spans, by service, of this node.
[[nodiscard]] Bytes encode_export(std::span<const EndedSpan> spans, std::string_view node);

// The spans of a request that were not taken, as an ExportTraceServiceResponse says; none where it makes no sense.
struct RejectedSpans {
  std::uint64_t count = 0;
  std::string_view why{};  // of the answer
};
[[nodiscard]] RejectedSpans rejected_spans(ByteView answer);

}  // namespace mesh::proxy
