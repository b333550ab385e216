// TraceExporter: delivers the spans of the data plane to a collector, by OTLP/HTTP. Workers put them into a box (proxy/span_box.h), which
// is emptied every kExportInterval; while the collector does not answer the box fills, and what does not fit is dropped and counted.
//
// Agent loop.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "agent/proxy/telemetry/span_box.h"
#include "agent/proxy_config/client_tls.h"
#include "agent/reports/span_delivery.h"
#include "agent/service.h"
#include "base/function.h"
#include "base/telemetry/metrics.h"
#include "base/result.h"
#include "base/rng.h"
#include "net/http/client.h"
#include "net/http/gzip.h"
#include "net/loop/timer.h"
#include "net/url.h"

namespace mesh::agent {

inline constexpr Duration kExportInterval = seconds(1);
inline constexpr Duration kExportTimeMax = seconds(10);  // for one answer
inline constexpr std::size_t kExportAnswerBytesMax = 64 * 1024;

class TraceExporter final : public SnapshotSource {
 public:
  // node: its name, for the spans' resource.
  TraceExporter(net::Loop& loop, MetricRegistry& metrics, std::string node, Rng rng);
  TraceExporter(const TraceExporter&) = delete;
  TraceExporter& operator=(const TraceExporter&) = delete;

  // to: "http[s]://HOST:PORT[/PATH]", to which /v1/traces is added; empty: nothing is recorded any more. ratio: of requests for which
  // nobody else has decided. Error Invalid: it is no such URL; what was in force stays.
  [[nodiscard]] Status configure(const model::Config::Traces& settings);
  // For the data plane; null: nothing is recorded. The same pointer until configure() changes it.
  [[nodiscard]] const std::shared_ptr<const proxy::Tracing>& tracing() const { return tracing_; }

  void reload(const model::Config& config) override;
  void contribute(ProxyFeedInput& input, proxy::SourcedParts& parts) const override;
  void add_facts(DoctorFacts& facts) const override;

  // Delivers what is there, once. done: when the collector has it or does not answer well, at the deadline at the latest.
  void finish(MonoTime deadline, UniqueFunction<void()> done);

  // What hinders it, as the last request has shown; empty: nothing.
  [[nodiscard]] const std::string& fault() const { return fault_; }

 private:
  void work();
  void send(net::HttpTls tls);
  void answered(const Result<net::HttpResponse>& response);
  void take_outcome(const SpanDelivery::Answer& answer, const std::string& fault);
  void note_fault(const std::string& fault);
  void end();

  net::Loop& loop_;
  const std::string node_;
  Rng rng_;
  Counter delivered_;
  Counter refused_;
  std::shared_ptr<proxy::SpanBox> box_;
  std::shared_ptr<const proxy::Tracing> tracing_;
  model::Config::Traces settings_;
  std::optional<ClientTls> tls_;
  net::Gzip gzip_;
  std::optional<net::HttpUrl> url_;
  SpanDelivery delivery_;
  std::string fault_;
  UniqueFunction<void()> on_finished_;
  net::Timer timer_;     // the next look into the box, or the next try
  net::Timer ending_;    // the deadline of finish()
  net::Http1Client http_{loop_};
  std::unique_ptr<net::Http1Call> call_;
};

}  // namespace mesh::agent
