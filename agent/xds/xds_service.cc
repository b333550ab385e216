#include "agent/xds/xds_service.h"

#include <algorithm>
#include <map>
#include <set>
#include <utility>

#include "agent/doctor/facts.h"
#include "agent/proxy/balancing/service_loader.h"
#include "agent/xds/cpu_budget.h"
#include "agent/xds/session.h"
#include "base/clock.h"
#include "base/telemetry/log.h"
#include "net/loop/loop.h"
#include "net/loop/timer.h"

namespace mesh::agent::xds {

class Stream;

struct Streams {
  XdsMetrics metrics;
  std::set<const Stream*> open{};
  std::map<std::string, std::size_t> bytes{};  // by service
  std::map<std::string, CpuBudget> cpu{};      // by service; never erased, so that reconnecting gains nothing
};

class Stream final : public GrpcHandler {
 public:
  Stream(net::Loop& loop, GrpcCall& call, std::shared_ptr<Streams> streams)
      : loop_(loop),
        call_(call),
        streams_(std::move(streams)),
        service_(call.service()),
        session_(service_),
        cpu_(streams_->cpu[service_]) {
    streams_->open.insert(this);
    streams_->metrics.streams.add(1);
  }
  ~Stream() override {
    streams_->open.erase(this);
    if ((streams_->bytes[service_] -= session_.bytes()) == 0) streams_->bytes.erase(service_);
    streams_->metrics.streams.add(-1);
  }

  void on_message(ByteView message) override {
    if (cpu_.is_exhausted(loop_.now()))
      return finish(GrpcStatus::ResourceExhausted,
                    fmt::format("the xDS requests of {} use too much CPU time; change its targets less often",
                                service_));
    const Duration before = thread_cpu_time();
    apply(message);
    cpu_.charge(thread_cpu_time() - before, loop_.now());
    on_update();
  }

  void on_end() override { finish(GrpcStatus::Ok, {}); }

  void on_update() override {
    if (finished_) return;
    if (loop_.now() < cpu_.available_at()) return deadline_timer_.start_at(cpu_.resume_at());
    const Duration before = thread_cpu_time();
    update();
    cpu_.charge(thread_cpu_time() - before, loop_.now());
  }

  [[nodiscard]] const std::string& service() const { return service_; }
  [[nodiscard]] std::string rejection() const { return session_.rejection(); }

 private:
  void apply(ByteView message) {
    const auto request = parse_request(message);
    if (!request.ok()) return finish(GrpcStatus::InvalidArgument, request.error().message);
    if (session_.on_request(*request)) {
      streams_->metrics.rejections.add();
      LOG_WARN("a gRPC client rejected its xDS configuration", {"service", service_},
               {"client", session_.client()}, {"type", request->type_url}, {"error", *request->error});
    }
  }

  void update() {
    std::size_t& total = streams_->bytes[service_];
    total -= session_.bytes();
    const bool fits = session_.update(call_.snapshot(), kBytesPerService - std::min(total, kBytesPerService));
    total += session_.bytes();
    if (!fits) {
      return finish(GrpcStatus::ResourceExhausted,
                    fmt::format("the xDS subscriptions of {} exceed {} bytes; use fewer targets or processes",
                                service_, kBytesPerService));
    }
    if (!call_.writable()) return;
    std::vector<Bytes> responses = session_.poll(loop_.now());
    deadline_timer_.start_at(session_.next_deadline());
    report_use();
    for (Bytes& response : responses) {
      streams_->metrics.responses.add();
      call_.send(std::move(response));
    }
  }

  void finish(GrpcStatus status, std::string_view message) {
    finished_ = true;
    call_.finish(status, message);
  }

  // A partial catalog drops services that are not reported regularly, and may drop a request to load one.
  void report_use() {
    const proxy::ProxySnapshot& snapshot = call_.snapshot();
    if (finished_ || snapshot.demand == nullptr) return;
    std::set<std::string> services = session_.services();
    std::erase_if(services, [&snapshot](const std::string& service) {
      return !snapshot.endpoints->contains(service) && !snapshot.unloaded->contains(service);
    });
    Duration interval = proxy::kUseReportInterval;
    for (const std::string& service : services) {
      if (!reported_.contains(service)) snapshot.demand->use(service);
      if (!is_loaded(snapshot, service)) interval = kLoadWaitMax;
    }
    reported_ = std::move(services);
    use_timer_.start_at(std::min(use_timer_.deadline(), loop_.now() + interval));
  }

  void repeat_report() {
    reported_.clear();
    use_timer_.stop();
    report_use();
  }

  net::Loop& loop_;
  GrpcCall& call_;
  std::shared_ptr<Streams> streams_;
  std::string service_;
  Session session_;
  CpuBudget& cpu_;
  std::set<std::string> reported_;
  bool finished_ = false;
  net::Timer deadline_timer_{loop_, [this] { on_update(); }};
  net::Timer use_timer_{loop_, [this] { repeat_report(); }};
};

XdsMetrics::XdsMetrics(MetricRegistry& registry)
    : streams(registry.gauge({.name = "meshd_xds_streams", .help = "Open xDS streams of gRPC clients."})),
      responses(registry.counter({.name = "meshd_xds_responses_total", .help = "xDS responses sent."})),
      rejections(registry.counter({.name = "meshd_xds_rejections_total",
                                   .help = "xDS responses that a gRPC client rejected (NACK)."})) {}

XdsService::XdsService(net::Loop& loop, GrpcServer& server, const XdsMetrics& metrics)
    : streams_(std::make_shared<Streams>(Streams{metrics})) {
  server.add_method(GrpcApi::Xds,
                    "/envoy.service.discovery.v3.AggregatedDiscoveryService/StreamAggregatedResources",
                    [&loop, streams = streams_](GrpcCall& call) -> std::unique_ptr<GrpcHandler> {
                      return std::make_unique<Stream>(loop, call, streams);
                    });
}

void XdsService::add_facts(DoctorFacts& facts) const {
  std::map<std::string, XdsFact> by_service;
  for (const Stream* stream : streams_->open) {
    XdsFact& fact = by_service[stream->service()];
    fact.service = stream->service();
    ++fact.streams;
    if (fact.rejection.empty()) fact.rejection = stream->rejection();
  }
  for (auto& [service, fact] : by_service) facts.xds.push_back(std::move(fact));
}

}  // namespace mesh::agent::xds
