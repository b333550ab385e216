// Handlers of this process's metrics and log: as Prometheus reads them, as Consul's clients do, and as they come.
#include <algorithm>

#include "agent/http_api/line_stream.h"
#include "agent/http_api/mesh/metric_visibility.h"
#include "agent/http_api/mesh/relay.h"
#include "agent/http_api/routes.h"
#include "agent/http_api/v1/shapes.h"
#include "base/ascii.h"
#include "base/clock.h"
#include "base/telemetry/log_watch.h"
#include "base/text/time_text.h"
#include "net/loop/loop.h"

namespace mesh::agent {
namespace {

constexpr std::string_view kOpenMetrics = "application/openmetrics-text";
constexpr Duration kLogLook = milliseconds(100);
constexpr Duration kMetricsEvery = seconds(10);  // Consul's interval

bool accepts(const net::HttpHeaders& headers, std::string_view word) { return headers.get("Accept").value_or("").find(word) != std::string_view::npos; }

net::HttpResponse prometheus(Call& call) {
  const MetricRegistry* metrics = call.parts().metrics;
  net::HttpResponse response = metrics_response(metrics, call.headers());
  if (metrics != nullptr) hide_unreadable_series(response.body, *metrics, call.rights());
  return response;
}

bool wants_prometheus(const Call& call) {
  return call.target().query.get("format").value_or("") == "prometheus" || accepts(call.headers(), kOpenMetrics) || accepts(call.headers(), "version=0.0.4");
}

// "2017-08-08 02:55:10 +0000 UTC", as Go prints a time and Telegraf reads it.
std::string go_time(WallTime time) {
  const std::string text = format_time(time);
  return fmt::format("{} {} +0000 UTC", text.substr(0, 10), text.substr(11, 8));
}

void write_sample(JsonWriter& out, const MetricSample& sample) {
  out.begin_object();
  write_text(out, "Name", sample.name);
  if (sample.kind == MetricKind::Gauge) {
    out.key("Value");
    out.real(sample.value);
  } else {
    const bool counter = sample.kind == MetricKind::Counter;
    write_unsigned(out, "Count", counter ? static_cast<std::uint64_t>(std::max(sample.value, 0.0)) : sample.count);
    out.key("Sum");
    out.real(sample.value);
    if (!counter && sample.count != 0) {
      out.key("Mean");
      out.real(sample.value / static_cast<double>(sample.count));
    }
  }
  write_pairs(out, "Labels", sample.labels);
  out.end_object();
}

void write_metrics(JsonWriter& out, const MetricRegistry* metrics, const model::Rights& rights) {
  std::vector<std::string> lists(3);  // by kind
  if (metrics != nullptr) {
    metrics->each([&](const MetricSample& sample) {
      if (!may_read_series(rights, sample)) return;
      std::string& list = lists[static_cast<std::size_t>(sample.kind)];
      if (!list.empty()) list += ',';
      JsonWriter json(list);
      write_sample(json, sample);
    });
  }
  out.begin_object();
  write_text(out, "Timestamp", go_time(wall_now()));
  out.key("Points");
  out.raw("[]");
  for (const auto& [name, kind] : {std::pair("Gauges", MetricKind::Gauge), std::pair("Counters", MetricKind::Counter),
                                   std::pair("Samples", MetricKind::Histogram)}) {
    out.key(name);
    out.raw(fmt::format("[{}]", lists[static_cast<std::size_t>(kind)]));
  }
  out.end_object();
}

// Consul's names of levels; finer than debug there is nothing.
Result<LogLevel> level_asked(const Target& target) {
  std::string name(target.query.get("loglevel").value_or(""));
  std::transform(name.begin(), name.end(), name.begin(), to_lower);
  if (name.empty()) return LogLevel::Info;
  if (name == "trace") return LogLevel::Debug;
  if (name == "err") return LogLevel::Error;
  const auto level = parse_log_level(name);
  if (!level.ok()) return error(Code::Invalid, "Unknown log level: {}", name);
  return level;
}

}  // namespace

net::HttpResponse metrics_response(const MetricRegistry* metrics, const net::HttpHeaders& request_headers) {
  const bool open = metrics != nullptr && accepts(request_headers, kOpenMetrics);
  net::HttpResponse response;
  response.headers.add("Content-Type", open ? "application/openmetrics-text; version=1.0.0; charset=utf-8" : "text/plain; version=0.0.4; charset=utf-8");
  if (metrics != nullptr) response.body = open ? metrics->openmetrics_text() : metrics->prometheus_text();
  return response;
}

void handlers::metrics(std::unique_ptr<Call> call) { call->reply(prometheus(*call)); }

void handlers::agent_metrics(std::unique_ptr<Call> call) {
  if (wants_prometheus(*call)) return call->reply(prometheus(*call));
  call->reply(call->json([&call](JsonWriter& out) { write_metrics(out, call->parts().metrics, call->rights()); }));
}

void handlers::agent_metrics_stream(std::unique_ptr<Call> call) {
  const MetricRegistry* metrics = call->parts().metrics;
  LineStream::start(std::move(call), {.content_type = "application/json", .every = kMetricsEvery},
                    [metrics](const model::Rights& rights, std::string& out) {
                      JsonWriter json(out);
                      write_metrics(json, metrics, rights);
                      out += '\n';
                      return true;
                    });
}

LineStream::Options log_stream_options(std::string node, Duration every) {
  return {.content_type = "text/plain; charset=utf-8",
          .every = every,
          .permitted = [name = std::move(node)](const model::Rights& rights) { return rights.allows(*need_of(Access::AgentSecrets, name)); }};
}

void handlers::agent_monitor(std::unique_ptr<Call> call) { open_log(std::move(call), &LineStream::start); }

void open_log(std::unique_ptr<Call> call, TapOpened opened) {
  const auto level = level_asked(call->target());
  if (!level.ok()) return call->fail(level.error());
  const LogFormat format = call->target().flag("logjson") ? LogFormat::Json : LogFormat::Text;
  auto watch = std::make_unique<LogWatch>(LogWatch::Options{.level = *level, .format = format});
  LineStream::Options options = log_stream_options(call->view().local.node().name, kLogLook);
  opened(std::move(call), std::move(options), [watch = std::move(watch)](const model::Rights&, std::string& out) {
    const LogWatch::Seen seen = watch->take();
    for (const std::string& line : seen.lines) out.append(line).push_back('\n');
    if (seen.lost != 0) out += fmt::format("{} lines were dropped because the client read too slowly\n", seen.lost);
    return true;
  });
}

}  // namespace mesh::agent
