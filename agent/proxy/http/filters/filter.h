// HTTP filters. A filter decides on the request headers without I/O, so `explain` runs it as the proxy does.
// If it needs more, it attaches a StreamFilter to the request. CONTRIBUTING.md has the recipe.
// No filter sees a request that ends before routing: a malformed one, or one whose Max-Forwards is 0.
#pragma once

#include <memory>
#include <optional>
#include <span>
#include <string>

#include "agent/proxy/http/local_response.h"
#include "agent/proxy/http/request.h"
#include "base/function.h"
#include "base/recycling.h"
#include "base/rng.h"
#include "model/telemetry/finding.h"
#include "net/http/stream.h"

namespace mesh::proxy {

struct RequestAccess;
struct StageContext;
class WorkerContext;

// Empty to continue. Otherwise the request ends with this report.
using Verdict = std::optional<EndReport>;

inline constexpr Duration kFilterWaitMax = seconds(60);

// What a filter needs before the request may be forwarded.
enum class Wait : std::uint8_t {
  None,
  Resume,  // a result from elsewhere; the body is held back meanwhile
  Body,    // the whole body, in on_whole_body()
};
// Ends a Wait::Resume. Call it once, on the worker's loop but outside any hook. It may destroy the filter.
using Resume = UniqueFunction<void(Verdict)>;

// A filter's state for one request. Request hooks run in the order of attachment, and response hooks in
// reverse. `explain` constructs it but calls no hook; the hooks run on a worker's loop.
class StreamFilter : public Recycled {
 public:
  virtual ~StreamFilter() = default;
  // For side effects, once every filter has accepted the headers.
  virtual Verdict on_start(StageContext&) { return std::nullopt; }
  // Then, for one filter at a time. The request's timeout runs during a wait. If the request ends first, the
  // filter is destroyed or gets on_finish(), and must drop `resume`.
  virtual Wait on_before_forward(StageContext&, Resume /*resume*/) { return Wait::None; }
  // After a wait that ended without a verdict: whether on_before_forward() must be called again.
  [[nodiscard]] virtual bool waits_again() const { return false; }
  // For Wait::Resume: the request fails after this time.
  [[nodiscard]] virtual Duration wait_max() const { return kFilterWaitMax; }
  // For Wait::Body: how much to collect.
  [[nodiscard]] virtual std::size_t body_bytes_max() const { return 0; }
  // The error is Invalid if the body is too large, Overloaded if the worker has no room for it, and Timeout
  // if it arrives too slowly, in which case any verdict becomes a 408. Without a verdict, the body is
  // forwarded.
  virtual Verdict on_whole_body(const Result<ByteView>& /*body*/) { return std::nullopt; }
  virtual Verdict on_request_body(ByteView) { return std::nullopt; }
  virtual void change_request_trailers(net::HttpHeaders&) {}  // before any filter's on_request_end()
  virtual void on_request_end(const net::HttpHeaders& /*trailers*/) {}
  // For each attempt at a local instance. Changes apply only to that attempt.
  virtual void change_application_headers(net::HttpHeaders&) {}
  // May wrap each attempt's stream, for example to delay the response. The observer is the stream's.
  virtual void on_upstream(std::unique_ptr<net::HttpStream>&, StageContext&) {}
  // Not for 1xx. `local` is the cause of a response that this proxy generated, and otherwise null.
  virtual void on_response_headers(net::HttpResponse&, const EndReport* /*local*/) {}
  // Instead, for the 101 response to an upgrade.
  virtual void on_upgrade(net::HttpResponse&) {}
  // May replace the data with a view that is valid until the next hook. It is sent even with a verdict.
  virtual Verdict on_response_body(ByteView&) { return std::nullopt; }
  // The last bytes of a streamed body that this filter has encoded. No other filter sees them.
  [[nodiscard]] virtual ByteView response_suffix() { return {}; }
  // At the end of a streamed body, even without trailers. A generated response has none.
  virtual void on_response_trailers(net::HttpHeaders&) {}
  // The request has ended, for any reason. No hook follows.
  virtual void on_finish() {}
};

// The filters attached to one request. An empty chain allocates nothing and costs one branch per hook.
using FilterChain = RecycledVector<std::unique_ptr<StreamFilter>>;

enum class FilterPhase : std::uint8_t {
  Route,        // on the caller's host after routing, even if that rejected the request
  Service,      // then, once the service's settings are known
  Destination,  // on the instance's host for each attempt; a filter runs after the previous one's waits
};

// For the Destination phase. A StreamFilter from that phase stays attached until the request fails over to
// another service. It also sees the part of the body that earlier attempts have sent.
struct DestinationFacts {
  const ServiceName& service;
  const LocalInstance* instance;  // null if unknown, which kInboundLimitsFilter rejects
  RequestAccess& access;
  StageContext* stage = nullptr;                       // null for `explain`
  std::optional<model::Decision>* decision = nullptr;  // for `explain`: receives that of the intentions
  bool attached = false;  // this filter's StreamFilter has accepted the request on an earlier attempt
};

struct FilterContext {
  const ProxySnapshot& snapshot;
  const HttpOrigin& from;
  ProxiedRequest& request;
  FilterChain* chain = nullptr;
  const model::RouteWay* way = nullptr;           // null without routes, and in the Destination phase
  const ServiceSettings* settings = nullptr;      // only in the Service phase
  WorkerContext* worker = nullptr;                // null for `explain`
  const DestinationFacts* destination = nullptr;  // only in the Destination phase
};

// In the Destination phase: the settings of service-defaults, unless there are none or the filter is
// attached.
[[nodiscard]] inline const std::shared_ptr<const model::RouteWay>* service_filters(
    const FilterContext& context) {
  const DestinationFacts& to = *context.destination;
  if (!to.instance->has_filters || to.attached) return nullptr;
  return context.snapshot.service_filters->find(to.service.text());
}

struct HttpFilter {
  FilterPhase phase;
  // May change the request. Must not allocate if the filter is off.
  Verdict (*on_request_headers)(FilterContext&);
  // Optional: describes the filter's settings on a route to `service`. The caller sets Finding::where.
  std::optional<model::Finding> (*explain)(const model::RouteWay& way, const std::string& service) = nullptr;
};

inline constexpr std::size_t kDestinationFilterBits = 32;
[[nodiscard]] std::span<const HttpFilter* const> destination_filters();
// Runs the filters of a phase until one responds.
[[nodiscard]] Verdict run_filters(FilterPhase phase, FilterContext context);
[[nodiscard]] std::vector<model::Finding> explain_filters(const model::RouteWay& way,
                                                          const std::string& service);

// Adds a request header's name to a response's Vary, as one field.
void add_vary(net::HttpHeaders& headers, std::string_view name);

// For filters that apply to a percentage of requests. An empty percentage means all.
[[nodiscard]] bool in_sample(const std::optional<double>& percentage, Rng& rng);
[[nodiscard]] std::string describe_sample(const std::optional<double>& percentage);

}  // namespace mesh::proxy
