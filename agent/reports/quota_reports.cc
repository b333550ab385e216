#include "agent/reports/quota_reports.h"

#include "agent/doctor/facts.h"
#include "agent/doctor/finding.h"
#include "base/telemetry/log.h"
#include "model/names.h"
#include "model/usage/metering.h"

namespace mesh::agent {
namespace {

constexpr Duration kQuotaReportTimeout = seconds(2);
constexpr Duration kQuotaReportRetry = milliseconds(200);
constexpr DecodeLimits kQuotaTotalsLimits{.size_max = net::kRpcMessageBytesMax,
                                          .memory_max = std::size_t{64} << 20};

}  // namespace

QuotaReports::QuotaReports(net::Loop& loop, net::RpcChannel& servers, proxy::ApiMeter& meter,
                           MetricRegistry& metrics)
    : loop_(loop),
      servers_(servers),
      meter_(meter),
      failures_(metrics.counter({"meshd_quota_reports_failed_total",
                                 "Failed attempts of this gateway host to record consumers' requests."})),
      timer_(loop, [this] { send(); }),
      flush_timer_(loop, [this] { end_flush(); }) {
  meter.set_on_urgent([agent_loop = loop.ref(), on_urgent = callbacks_.bind([this] { hurry(); })] {
    agent_loop.post(on_urgent);
  });
}

void QuotaReports::on_view(const AgentViewPtr& view) {
  const std::pair versions(view->catalog.config_index(), view->local.definition_revision());
  if (std::exchange(seen_, versions) != versions) {
    gateways_.clear();
    std::set<std::string> providers;
    for (const auto& [id, service] : view->local.services())
      if (!service.instance.ingress.empty() &&
          gateways_.insert(model::fold_name(service.instance.name)).second)
        providers.merge(model::metered_providers(view->catalog, service.instance.name));
    active_ = !providers.empty();
    const bool urgent = meter_.with_ledger([&](proxy::QuotaLedger& ledger) {
      ledger.set_providers(std::move(providers), loop_.now());
      return ledger.is_urgent();
    });
    if (urgent) hurry();
  }
  view_ = gateways_.empty() ? nullptr : view;
}

// The proxy's endpoints omit a gateway's instances, because they have no port.
void QuotaReports::update_shares() {
  for (const std::string& gateway : gateways_) {
    if (!view_->use(model::Topic::service(gateway))) continue;
    std::set<std::string> hosts{view_->local.node().id.text()};
    for (const model::InstanceView& instance : view_->catalog.instances_of(gateway))
      if (instance.status != model::CheckStatus::Critical) hosts.insert(instance.node->id.text());
    meter_.set_share(gateway, 1.0 / static_cast<double>(hosts.size()));
  }
}

void QuotaReports::hurry() {
  if (!active_ || in_flight_) return;
  const MonoTime earliest = sent_at_ + (failure_.empty() ? kQuotaReportGapMin : kQuotaReportRetry);
  timer_.start_at(std::min(timer_.deadline(), earliest));
}

void QuotaReports::send() {
  if (!active_) return end_flush();
  update_shares();
  model::QuotaReport report =
      meter_.with_ledger([](proxy::QuotaLedger& ledger) { return ledger.next_report(); });
  Bytes body = encode(report);
  sent_at_ = loop_.now();
  in_flight_ = true;
  call_ =
      servers_.call({model::kQuotaReportPath}, std::move(body), sent_at_ + kQuotaReportTimeout,
                    [this, sent = std::move(report)](const Result<Bytes>& reply) { on_reply(sent, reply); });
}

void QuotaReports::on_reply(const model::QuotaReport& report, const Result<Bytes>& reply) {
  in_flight_ = false;
  const auto totals = reply.ok() ? decode<model::QuotaTotals>(*reply, kQuotaTotalsLimits) : reply.error();
  bool unrecorded = false;
  const bool urgent = meter_.with_ledger([&](proxy::QuotaLedger& ledger) {
    totals.ok() ? ledger.acknowledge(report, *totals, loop_.now()) : ledger.fail(loop_.now());
    unrecorded = on_flushed_ && ledger.has_unrecorded();
    return ledger.is_urgent();
  });
  if (!totals.ok()) {
    failures_.add();
    if (failure_.empty() && !report.batch.counts.empty())
      LOG_WARN("cannot record API usage; retrying", {"why", totals.error()});
  }
  failure_ = totals.ok() ? std::string() : totals.error().message;
  timer_.start_at(sent_at_ + kQuotaReportInterval);
  if (urgent || unrecorded) hurry();
  if (!totals.ok() || !unrecorded) end_flush();
}

void QuotaReports::flush(UniqueFunction<void()> done) {
  if (!active_ || !meter_.with_ledger([](proxy::QuotaLedger& ledger) { return ledger.has_unrecorded(); }))
    return done();
  on_flushed_ = std::move(done);
  flush_timer_.start_after(kQuotaFlushTimeMax);
  hurry();
}

void QuotaReports::end_flush() {
  flush_timer_.stop();
  if (on_flushed_) std::exchange(on_flushed_, nullptr)();
}

void QuotaReports::add_facts(DoctorFacts& facts) const {
  constexpr model::CheckName kQuotasCheck = "quotas";
  for (const std::string& gateway : gateways_) {
    const model::Catalog& catalog = view_->catalog;
    for (std::string& warning : model::unmetered_route_warnings(catalog, gateway))
      facts.quotas.push_back(doctor::warning({kQuotasCheck, gateway}, std::move(warning),
                                             "use an http-route whose rules set api_key to that provider"));
    for (const std::string& name : model::metered_providers(catalog, gateway)) {
      const model::ConfigEntry* provider = catalog.config_entry(model::ConfigKind::JwtProvider, name);
      if (provider != nullptr && !provider->consumers.empty()) continue;
      facts.quotas.push_back(doctor::fault(
          {kQuotasCheck, gateway},
          fmt::format("routes that require API keys of {} respond 503, because it has no consumers", name),
          fmt::format("create one with 'meshctl config key {} CONSUMER', or correct the route",
                      shell_word(name))));
    }
  }
  if (!active_) return;
  const doctor::Place place{kQuotasCheck, "servers"};
  if (failure_.empty()) return facts.quotas.push_back(doctor::ok(place, "API usage is being recorded"));
  const bool blocking = meter_.with_ledger([](proxy::QuotaLedger& ledger) { return ledger.is_blocking(); });
  facts.quotas.push_back((blocking ? doctor::fault : doctor::warning)(
      place,
      fmt::format(
          "cannot record API usage ({}); consumers with a quota {}", failure_,
          blocking ? "have used their allowance and get 503" : "get 503 once their allowance is used"),
      "restore the connection to a leader; see 'meshctl cluster status'"));
}

}  // namespace mesh::agent
