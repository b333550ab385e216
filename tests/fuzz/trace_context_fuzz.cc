// Trace headers of a request, a line each ("NAME: VALUE"): whatever they say, what is written in their place is well-formed and read again
// as the same.
#include <algorithm>
#include <cstdint>

#include "agent/proxy/telemetry/trace_context.h"
#include "base/check.h"

using namespace mesh;
using namespace mesh::proxy;

namespace {

net::HttpHeaders headers_in(std::string_view text) {
  net::HttpHeaders headers;
  while (!text.empty()) {
    const std::size_t end = std::min(text.find('\n'), text.size());
    const std::string_view line = text.substr(0, end);
    const std::size_t colon = std::min(line.find(": "), line.size());
    headers.add(std::string(line.substr(0, colon)), std::string(line.substr(std::min(colon + 2, line.size()))));
    text.remove_prefix(std::min(end + 1, text.size()));
  }
  return headers;
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  net::HttpHeaders headers = headers_in({reinterpret_cast<const char*>(data), size});
  TraceHead head = read_trace(headers);
  CHECK(head.state.empty() || is_tracestate(head.state));
  CHECK(!head.context.has_ids() || head.context.span != 0);
  head.parent = head.context.span;
  head.context.trace_low |= 1;
  head.context.span = 7;
  if (head.context.sampling == Sampling::Undecided) head.context.sampling = Sampling::No;
  write_trace(head, headers);

  const auto context = parse_traceparent(*headers.get("traceparent"));
  CHECK(headers.count("traceparent") == 1 && context && context->has_ids() && context->span == 7);
  CHECK(context->trace_high == head.context.trace_high && context->trace_low == head.context.trace_low && context->random == head.context.random);
  CHECK(is_sampled(context->sampling) == is_sampled(head.context.sampling));
  CHECK(read_trace(headers).state == head.state);
  headers.remove("traceparent");
  if (!head.b3 && !head.b3_fields) return 0;
  const TraceContext by_b3 = read_trace(headers).context;
  CHECK(by_b3.trace_low == context->trace_low && by_b3.span == 7 && by_b3.sampling == head.context.sampling);
  return 0;
}
