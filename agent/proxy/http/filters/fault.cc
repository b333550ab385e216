// Fault injection: delays, response throttling and aborts.
#include <fmt/ranges.h>

#include <algorithm>

#include "agent/proxy/http/call/http_call.h"
#include "agent/proxy/worker_context.h"
#include "base/text/time_text.h"
#include "model/telemetry/checks.h"

namespace mesh::proxy {
namespace {

// Delivers a response body at a fixed rate. Waiting data is not consumed, so flow control bounds it.
class ThrottledStream final : public net::HttpStream, net::HttpStreamObserver {
 public:
  ThrottledStream(std::unique_ptr<net::HttpStream> server, std::uint32_t rate, StageContext& context)
      : rate_(rate),
        observer_(&context.call.observer()),
        timer_(context.worker.loop(), [this] { deliver(); }),
        server_(std::move(server)) {
    server_->set_observer(this);
  }
  void set_observer(net::HttpStreamObserver* observer) override { observer_ = observer; }
  void answer(net::HttpResponse, bool) override { CHECK(false, "a response on a client stream"); }
  bool send(ByteView data) override { return server_->send(data); }
  void end(net::HttpHeaders trailers) override { server_->end(std::move(trailers)); }
  void consume(std::size_t bytes) override { server_->consume(bytes); }
  bool half_close() override { return trailers_.has_value() || server_->half_close(); }
  [[nodiscard]] bool waits() const override { return server_->waits(); }

 private:
  void on_answer(net::HttpResponse head, bool ends) override {
    if (observer_ != nullptr) observer_->on_answer(std::move(head), ends);
  }
  void on_data(ByteView data) override {
    waiting_.append(data);
    if (timer_.deadline() == kNever) schedule();
  }
  void on_end(net::HttpHeaders trailers) override {
    trailers_ = std::move(trailers);
    if (timer_.deadline() == kNever) schedule();
  }
  void on_connection() override {
    if (observer_ != nullptr) observer_->on_connection();
  }
  void on_silence() override {
    if (observer_ != nullptr) observer_->on_silence();
  }
  void on_probe(net::Http2Probe probe) override {
    if (observer_ != nullptr) observer_->on_probe(std::move(probe));
  }
  void on_writable() override {
    if (observer_ != nullptr) observer_->on_writable();
  }
  void on_reset(net::HttpReset reset) override {
    if (trailers_ && !delivered_) return void(reset_ = std::move(reset));  // the response is complete
    timer_.stop();
    if (observer_ != nullptr) observer_->on_reset(std::move(reset));
  }
  void schedule() {
    constexpr std::size_t kPiecesPerSecond = 20;
    next_ = std::min(waiting_.size(), std::max<std::size_t>(rate_ / kPiecesPerSecond, 1));
    timer_.start_after(nanoseconds(static_cast<std::int64_t>(next_) * 1'000'000'000 / rate_));
  }
  // Any call to the observer may destroy this object.
  void deliver() {
    if (observer_ == nullptr) return;
    if (next_ == 0) {
      if (std::exchange(delivered_, true)) return observer_->on_reset(std::move(*reset_));
      if (reset_) timer_.start_after({});
      return observer_->on_end(std::move(*trailers_));
    }
    const Bytes piece = waiting_.substr(0, next_);
    waiting_.erase(0, next_);
    if (!waiting_.empty() || trailers_) schedule();
    observer_->on_data(piece);
  }

  const std::uint32_t rate_;  // bytes per second
  net::HttpStreamObserver* observer_;
  Bytes waiting_;
  std::size_t next_ = 0;                      // size of the next piece; 0: the end
  std::optional<net::HttpHeaders> trailers_;  // set once the response has ended
  std::optional<net::HttpReset> reset_;       // of the upload, after the response
  bool delivered_ = false;                    // the end of the response
  net::Timer timer_;
  std::unique_ptr<net::HttpStream> server_;
};

class FaultInjection final : public StreamFilter {
  Verdict on_start(StageContext& context) override {
    const model::RouteFault& fault = context.call.way()->acts->fault;
    const auto sampled = [&](const auto& part) {
      return part && in_sample(part->percentage, context.worker.rng());
    };
    if (sampled(fault.delay))
      record(context, "delay", "delay " + format_duration(fault.delay->fixed_delay)).delay =
          fault.delay->fixed_delay;
    if (context.request.head.upgrade.empty() && sampled(fault.response_rate_limit)) {
      rate_ = fault.response_rate_limit->bytes_per_second;
      record(context, "rate", fmt::format("{} B/s", rate_));
    }
    if (!sampled(fault.abort)) return std::nullopt;
    OwnAnswer response{.status = 503, .grpc_status = net::grpc_status_of(Code::Unavailable)};
    if (fault.abort->http_status != 0) response.status = static_cast<int>(fault.abort->http_status);
    if (fault.abort->grpc_status != 0) response.grpc_status = static_cast<int>(fault.abort->grpc_status);
    record(context, "abort", fmt::format("abort {}", response.status));
    return answered_with(std::move(response), model::ReasonCode::FaultInjected,
                         context.call.way()->told + " injected this fault");
  }
  void on_upstream(std::unique_ptr<net::HttpStream>& stream, StageContext& context) override {
    if (rate_ != 0) stream = std::make_unique<ThrottledStream>(std::move(stream), rate_, context);
  }
  static InjectedFault& record(StageContext& context, std::string_view kind, const std::string& what) {
    const HttpOrigin& from = context.from;
    context.worker.metrics()
        .families()
        .http_faults_injected.with({from.source.text(), from.destination.text(), kind})
        .add();
    InjectedFault& fault = context.call.inject_fault();
    fault.told += (fault.told.empty() ? "" : ", ") + what;
    return fault;
  }

  std::uint32_t rate_ = 0;
};

bool has_fault(const model::RouteWay& way) { return way.acts && way.acts->fault != model::RouteFault{}; }

Verdict inject_faults(FilterContext& context) {
  if (context.way != nullptr && has_fault(*context.way))
    context.chain->push_back(std::make_unique<FaultInjection>());
  return std::nullopt;
}

std::optional<model::Finding> explain_faults(const model::RouteWay& way, const std::string& service) {
  if (!has_fault(way)) return std::nullopt;
  const model::RouteFault& fault = way.acts->fault;
  std::vector<std::string> parts;
  const auto add = [&](const auto& part, const std::string& what) {
    parts.push_back(describe_sample(part->percentage) + what);
  };
  if (fault.delay) add(fault.delay, " are delayed by " + format_duration(fault.delay->fixed_delay));
  if (const auto& limit = fault.response_rate_limit)
    add(limit, fmt::format(" have their response throttled to {} bytes per second", limit->bytes_per_second));
  if (fault.abort) add(fault.abort, " fail (FAULT_INJECTED)");
  return model::Finding{.level = model::FindingLevel::Warning,
                        .check = "fault",
                        .what = fmt::format("fault injection: {}", fmt::join(parts, "; ")),
                        .fix = "after testing, remove Fault from service-router " + service};
}

}  // namespace

extern const HttpFilter kFaultFilter{FilterPhase::Service, inject_faults, explain_faults};

}  // namespace mesh::proxy
