#include "agent/reports/trace_exporter.h"

#include <fmt/format.h>

#include <algorithm>

#include "agent/doctor/facts.h"
#include "base/clock.h"
#include "base/telemetry/log.h"
#include "net/http1/writer.h"
#include "net/loop/loop.h"

namespace mesh::agent {

namespace {

constexpr std::size_t kRejectionTextMax = 256;

CounterFamily dropped(MetricRegistry& metrics) {
  return metrics.counters({.name = "meshd_spans_dropped_total",
                           .help = "Trace spans dropped because the queue was full (full) or the collector did not accept them (refused).",
                           .labels = {"reason"}});
}

Result<net::HttpUrl> collector_at(const std::string& to) {
  MESH_TRY(url, net::HttpUrl::parse(to, net::HttpUrl::Schemes::HttpAndHttps).context("traces.to"));
  if (url.target.find('?') != std::string::npos) return error(Code::Invalid, "traces.to: {} must not have a query string", to);
  if (url.host.size() > net::kServerNameBytesMax) return error(Code::Invalid, "traces.to: the host name exceeds {} bytes", net::kServerNameBytesMax);
  if (url.target.ends_with('/')) url.target.pop_back();
  url.target += "/v1/traces";
  return url;
}

}  // namespace

TraceExporter::TraceExporter(net::Loop& loop, MetricRegistry& metrics, std::string node, Rng rng)
    : loop_(loop),
      node_(std::move(node)),
      rng_(std::move(rng)),
      delivered_(metrics.counter({.name = "meshd_spans_delivered_total", .help = "Trace spans accepted by the collector."})),
      refused_(dropped(metrics).with({"refused"})),
      box_(std::make_shared<proxy::SpanBox>(dropped(metrics).with({"full"}))),
      timer_(loop, [this] { work(); }),
      ending_(loop, [this] { end(); }) {}

Status TraceExporter::configure(const model::Config::Traces& settings) {
  const auto share_ppm = static_cast<std::uint32_t>(settings.ratio * 1e6);
  if (settings.to.empty()) {
    tracing_ = nullptr;  // what has been recorded is still delivered, if the collector takes it at once
    settings_.to.clear();
    return {};
  }
  if (settings.to != settings_.to || settings.tls != settings_.tls) {
    MESH_TRY(url, collector_at(settings.to));
    url_ = std::move(url);
    call_.reset();
    tls_.emplace(loop_, settings.tls, ClientTls::SystemRoots::UnlessCaIsSet);
    timer_.start_after(kExportInterval);
  }
  settings_ = settings;
  if (tracing_ == nullptr || tracing_->share_ppm != share_ppm) tracing_ = std::make_shared<const proxy::Tracing>(proxy::Tracing{share_ppm, box_});
  return {};
}

// An invalid address must not keep the proxy from serving.
void TraceExporter::reload(const model::Config& config) {
  if (const Status status = configure(config.traces); !status.ok()) LOG_ERROR("traces are not sent there", {"why", status.error()});
}

void TraceExporter::contribute(ProxyFeedInput&, proxy::SourcedParts& parts) const { parts.tracing = tracing_; }

void TraceExporter::add_facts(DoctorFacts& facts) const {
  if (tracing_ != nullptr) facts.traces = {.to = settings_.to, .trouble = fault_};
}

void TraceExporter::work() {
  if (delivery_.empty()) {
    std::vector<proxy::EndedSpan> spans;
    box_->drain(spans);
    delivery_.take(std::move(spans));
  }
  if (delivery_.empty()) {
    if (on_finished_) return end();
    if (tracing_ != nullptr) timer_.start_after(kExportInterval);
    return;
  }
  if (!url_->tls) return send({});
  const auto& [ca, certificate, failure] = tls_->credentials();
  if (ca.roots == nullptr || (certificate.identity == nullptr && !settings_.tls.key.empty())) return take_outcome({}, failure);
  send({.trust = ca.roots, .identity = certificate.identity});
}

void TraceExporter::send(net::HttpTls tls) {
  net::HttpRequest request = net::post_request("application/x-protobuf", proxy::encode_export(delivery_.batch(), node_));
  request.headers.add("User-Agent", "meshd");
  request.headers.add("b3", "0");  // where it goes through the mesh itself: no spans about spans
  for (const auto& [name, value] : settings_.headers) request.headers.set(name, value);
  if (settings_.compression == model::TraceCompression::Gzip) {
    request.headers.add("Content-Encoding", "gzip");
    request.body = gzip_.compress(std::move(request.body));
  }
  net::HttpCallOptions options{.to = *url_, .deadline = loop_.now() + kExportTimeMax, .body_bytes_max = kExportAnswerBytesMax,
                               .tls = std::move(tls), .may_enter_namespace = true};
  call_ = http_.send(std::move(request), std::move(options), [this](const Result<net::HttpResponse>& response) { answered(response); });
}

void TraceExporter::answered(const Result<net::HttpResponse>& response) {
  if (!response.ok()) {
    // An answer that is none is not asked for again.
    const bool came = response.error().code == Code::Overloaded || response.error().code == Code::Corrupt;
    return take_outcome({.status = came ? 500 : 0}, response.error().message);
  }
  const bool good = response->status >= 200 && response->status <= 299;
  const WallTime date = net::parse_http_date(response->headers.get("date").value_or("")).value_or(wall_now());
  take_outcome({response->status, response->headers.get("retry-after").value_or(""), response->body, date},
               good ? std::string() : fmt::format("the collector returned {} {}", response->status, net::reason_phrase(response->status)));
}

void TraceExporter::take_outcome(const SpanDelivery::Answer& answer, const std::string& fault) {
  const auto [delivered, refused, why] = delivery_.answered(answer, loop_.now(), rng_);
  delivered_.add(delivered);
  refused_.add(refused);
  note_fault(fault.empty() && refused != 0 ? fmt::format("the collector rejected {} of {} spans: {}", refused, delivered + refused, why.substr(0, kRejectionTextMax)) : fault);
  const bool later = delivered + refused == 0;
  if (later && on_finished_) return end();
  if (later && tracing_ == nullptr) refused_.add(delivery_.drop());
  const MonoTime next = delivery_.not_before();
  timer_.start_at(delivery_.empty() && !on_finished_ ? std::max(next, loop_.now() + kExportInterval) : next);
}

void TraceExporter::note_fault(const std::string& fault) {
  const bool before = !std::exchange(fault_, fault).empty();
  if (before == !fault.empty()) return;
  if (before) LOG_INFO("trace export recovered", {"to", url_->host_header()});
  else LOG_WARN("trace export failed", {"to", url_->host_header()}, {"why", fault});
}

void TraceExporter::finish(MonoTime deadline, UniqueFunction<void()> done) {
  if (!url_) return loop_.defer(std::move(done));
  on_finished_ = std::move(done);
  ending_.start_at(deadline);
  if (!delivery_.empty() && timer_.deadline() == kNever) return;  // under way
  timer_.start_at(loop_.now());
}

void TraceExporter::end() {
  timer_.stop();
  ending_.stop();
  call_.reset();
  refused_.add(delivery_.drop());
  if (on_finished_) std::exchange(on_finished_, {})();
}

}  // namespace mesh::agent
