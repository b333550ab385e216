// HttpTrace: the part that one HTTP request has in its trace on this host. It goes on with the context that the request came with, or
// begins a trace where there is none; whoever is asked next is told whose span asks; and at the end the spans are recorded.
//
// The caller's agent records a span of kind CLIENT, the agent of the called instance one of kind SERVER below it. Where both are this
// agent it records both, so that a trace looks the same wherever instances run.
//
// Recorded is what the context says, or a share of the requests where it says nothing; and each request that fails, as this host sees it.
//
// Worker loop only. Made for a request only while spans are recorded at all.
#pragma once

#include <cstdint>
#include <memory>
#include <string>

#include "agent/proxy/end_report.h"
#include "agent/proxy/telemetry/metrics.h"
#include "agent/proxy/telemetry/span_box.h"
#include "agent/proxy/telemetry/trace_context.h"
#include "base/recycling.h"
#include "base/rng.h"
#include "base/time.h"
#include "net/address.h"

namespace mesh::proxy {

class HttpCall;

class HttpTrace : public Recycled {
 public:
  HttpTrace(Direction direction, TraceHead head, const Tracing& tracing, Rng& rng);
  // Null: the request says "no trace" (b3: 0). Its headers stay as they are, and nothing is recorded.
  static std::unique_ptr<HttpTrace> begin(Direction direction, const net::HttpHeaders& headers, const Tracing& tracing, Rng& rng);

  // Of a request that is about to go to another agent (Client), or to a program (Server).
  void tell(SpanKind asks, net::HttpHeaders& headers) const;

  struct End {
    const HttpCall& call;
    const std::string& source;
    const std::string& destination;
    const net::Endpoint& client;  // who has the connection
    const EndReport& report;
    int status;          // of the answer; 0: none
    WallTime ended;
    Duration took;
    Duration last_try;   // its part of that
  };
  // False: the request is not one of those that are recorded.
  [[nodiscard]] bool end(const End& end, SpanBox& spans) const;
  // A program of this host was asked in vain, and the request goes on.
  void end_try(const End& end, SpanBox& spans, Rng& rng);

  [[nodiscard]] std::string trace_id() const { return trace_id_text(told_.context); }
  [[nodiscard]] std::string span_id() const { return span_id_text(direction_ == Direction::Outbound ? client_ : server_); }

 private:
  [[nodiscard]] static bool failed(const End& end);
  [[nodiscard]] SpanHead head_of(SpanKind kind, const End& end) const;
  void record(SpanKind kind, const End& end, SpanBox& spans) const;
  [[nodiscard]] static std::string error_type(const End& end);
  static void add_place(SpanWriter& span, SpanKind kind, const End& end);
  static void add_mesh(SpanWriter& span, SpanKind kind, const End& end);

  const Direction direction_;
  TraceHead told_;             // the span's id is set for each of ours
  std::uint64_t parent_ = 0;   // the span that asked; 0: none
  std::uint64_t client_ = 0;   // ids of our spans
  std::uint64_t server_ = 0;   // of the present try
};

// For the log, of a request that is not traced here: what its headers say; empty: nothing.
[[nodiscard]] std::string trace_id_in(const net::HttpHeaders& headers);

}  // namespace mesh::proxy
