// What a request's headers say of the trace it belongs to, and how the next program is told: W3C Trace Context (traceparent and
// tracestate, Level 2) and B3 (the single header b3, or the fields x-b3-*). A core: pure functions.
//
// Parsing is strict: what is malformed counts as not there, and write_trace() replaces it. To add a form: TraceHead, then read_trace()
// and write_trace().
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "net/http1/message.h"

namespace mesh::proxy {

enum class Sampling : std::uint8_t { Undecided, No, Yes, Debug };  // Debug: Yes, with emphasis; B3 alone has it
[[nodiscard]] constexpr bool is_sampled(Sampling sampling) { return sampling == Sampling::Yes || sampling == Sampling::Debug; }

struct TraceContext {
  std::uint64_t trace_high = 0;  // with trace_low: 128 bits, not all 0; those of 64 bits have 0 here
  std::uint64_t trace_low = 0;   // all 0: only a decision is told, which B3 can do
  std::uint64_t span = 0;        // of who asks
  Sampling sampling = Sampling::Undecided;
  bool random = false;  // the trace's id is made of random bits (the flag random-trace-id)

  [[nodiscard]] bool has_ids() const { return (trace_high | trace_low) != 0; }
  friend bool operator==(const TraceContext&, const TraceContext&) = default;
};

struct TraceHead {
  TraceContext context;
  std::uint64_t parent = 0;  // of context.span, for B3; 0: none
  std::string state;         // tracestate, as it came; empty: none
  bool b3 = false;           // besides traceparent the request has this form, well-formed or not
  bool b3_fields = false;    // likewise x-b3-*
};

[[nodiscard]] std::optional<TraceContext> parse_traceparent(std::string_view text);
[[nodiscard]] std::optional<TraceContext> parse_b3(std::string_view text);
[[nodiscard]] bool is_tracestate(std::string_view text);

// context: of the first form that is well-formed, in the order traceparent, b3, x-b3-*; without ids if none is.
[[nodiscard]] TraceHead read_trace(const net::HttpHeaders& headers);
// Replaces what the headers say of a trace. REQUIRES ids, and a decision.
void write_trace(const TraceHead& head, net::HttpHeaders& headers);

[[nodiscard]] std::string trace_id_text(const TraceContext& context);  // 32 digits
[[nodiscard]] std::string span_id_text(std::uint64_t span);            // 16 digits

}  // namespace mesh::proxy
