#include "server/usage/api_usage_service.h"

#include "model/names.h"
#include "model/usage/metering.h"
#include "server/usage/quota_service.h"

namespace mesh::server {
namespace {

constexpr DecodeLimits kApiTrafficLimits{.size_max = std::size_t{8} << 20,
                                         .memory_max = std::size_t{16} << 20};
// In the queue. A report also costs its bytes.
constexpr std::size_t kApiReportCost = 8 << 10;
constexpr std::size_t kApiQueryCost = 64 << 10;

model::ConsumerUsage consumer_usage(const State& state, const model::ConfigEntry& provider,
                                    const model::ApiConsumer& consumer, WallTime now) {
  const model::QuotaRow* row = state.quotas().find(model::consumer_key(provider.name, consumer.name));
  const model::QuotaUse use = row == nullptr ? model::QuotaUse{} : row->use.on(model::quota_day(now));
  model::ConsumerUsage usage{.provider = provider.name,
                             .name = consumer.name,
                             .keys = static_cast<std::uint32_t>(consumer.key_hashes.size()),
                             .limits = consumer.limits.value_or(model::ConsumerLimits{}),
                             .today = use.today,
                             .this_month = use.this_month,
                             .last_month = use.last_month};
  if (!usage.limits.has_quota()) return usage;
  usage.limits.allowance = model::allowance_of(usage.limits);
  usage.remaining = use.remaining(usage.limits);
  return usage;
}

void add_consumer_usage(const State& state, const model::ApiUsageQuery& query,
                        const ApiTrafficWindow::Sum& traffic, model::ApiUsage& out) {
  const model::Catalog& catalog = state.catalog();
  std::set<std::string> metered;
  for (const model::ConfigKind kind : {model::ConfigKind::ApiGateway, model::ConfigKind::IngressGateway})
    for (const model::ConfigEntry* gateway : catalog.config_entries(kind)) {
      metered.merge(model::metered_providers(catalog, gateway->name));
      std::ranges::move(model::unmetered_route_warnings(catalog, gateway->name),
                        std::back_inserter(out.warnings));
    }
  for (const model::ConfigEntry* provider : catalog.config_entries(model::ConfigKind::JwtProvider)) {
    const std::string folded = model::fold_name(provider->name);
    if (!query.provider.empty() && query.provider != folded) continue;
    bool limited = false;
    for (const model::ApiConsumer& consumer : provider->consumers) {
      model::ConsumerUsage& usage =
          out.consumers.emplace_back(consumer_usage(state, *provider, consumer, out.to));
      usage.metered = metered.contains(folded);
      limited |= usage.limits != model::ConsumerLimits{};
      const auto recent = traffic.rows.find({true, folded, model::fold_name(consumer.name)});
      if (recent != traffic.rows.end()) usage.traffic = model::api_figures(recent->second);
    }
    if (limited && !metered.contains(folded))
      out.warnings.push_back(fmt::format(
          "the limits of {} are not enforced, because no gateway route names it in api_key", provider->name));
  }
}

// Removes the rows that the host may not report.
Status validate_api_traffic(const State& state, const std::string& node_id,
                            ListOf<model::ApiTrafficRow>& rows) {
  if (rows.size() > model::kApiTrafficRowsMax)
    return error(Code::Invalid, "a report has {} rows; the limit is {}", rows.size(),
                 model::kApiTrafficRowsMax);
  const std::set<std::string> providers = providers_metered_on(state, node_id);
  std::erase_if(rows, [&](const model::ApiTrafficRow& row) {
    if (row.name.size() > model::kApiOperationBytesMax) return true;
    return row.is_consumer ? !providers.contains(row.entry)
                           : state.catalog().config_entry(model::ConfigKind::OpenApi, row.entry) == nullptr;
  });
  return {};
}

Result<model::ApiUsage> read_api_usage(const State& state, const ApiTrafficWindow& window,
                                       const model::ApiUsageQuery& query, MonoTime now, WallTime time) {
  const auto check_exists = [&state](model::ConfigKind kind, const std::string& name) -> Status {
    if (name.empty() || state.catalog().config_entry(kind, name) != nullptr) return {};
    return error(Code::NotFound, "{} does not exist", model::config_name(kind, name));
  };
  MESH_TRY_STATUS(check_exists(model::ConfigKind::OpenApi, query.api));
  MESH_TRY_STATUS(check_exists(model::ConfigKind::JwtProvider, query.provider));
  const auto traffic = window.sum(std::clamp(query.since, Duration{}, model::kApiTrafficPeriodMax), now);
  model::ApiUsage usage{.from = time - (now - traffic.from),
                        .to = time,
                        .day_ends = model::end_of_day(time),
                        .month_ends = model::end_of_month(time),
                        .truncated = traffic.truncated};
  for (const auto& [subject, counts] : traffic.rows) {
    if (subject.is_consumer || (!query.api.empty() && query.api != subject.entry)) continue;
    if (const model::ConfigEntry* api =
            state.catalog().config_entry(model::ConfigKind::OpenApi, subject.entry))
      usage.operations.push_back({api->name, subject.name, model::api_figures(counts)});
  }
  add_consumer_usage(state, query, traffic, usage);
  return usage;
}

}  // namespace

// Members may read all of this data. The agent checks its client's token.
void ApiUsageService::serve(RpcService& rpc) {
  rpc.add<EncodedReport<model::ApiTrafficReport>>(
      {model::kApiTrafficReportPath, Wish::ReportTraffic, retry_unsafe, rpc.leader(), kApiTrafficLimits},
      this, &ApiUsageService::report);
  rpc.add<model::ApiUsageQuery>({model::kApiUsagePath, Wish::ReadCatalog, retry_safe, rpc.leader()}, this,
                                &ApiUsageService::read);
}

void ApiUsageService::on_role() {
  if (!parts_.host.is_leader())
    window_.reset();
  else if (!window_)
    window_ = std::make_shared<ApiTrafficWindow>(parts_.loop.now());
}

void ApiUsageService::respond(const AnyRequest& request, std::size_t cost,
                              UniqueFunction<Result<Bytes>()> job, net::RpcReply reply) {
  auto ticket = work_.reserve(request.caller.node_id, cost);
  if (!ticket.ok()) return reply.finish(ticket.error());
  work_.submit(std::move(*ticket), std::move(job), [done = std::move(reply)](Result<Bytes> response) mutable {
    done.finish(std::move(response));
  });
}

// If a report is rejected, the agent marks its next one as truncated.
void ApiUsageService::report(Request<EncodedReport<model::ApiTrafficReport>>& request, net::RpcReply reply) {
  on_role();
  if (!window_) return reply.finish(error(Code::Unavailable, "this server is not the leader"));
  const std::size_t cost = kApiReportCost + request.message.body.size();
  auto job = [window = window_, state = parts_.state(), encoded = std::move(request.message),
              node_id = request.peer.id.empty() ? parts_.node_id : request.peer.id,
              now = parts_.loop.now()]() -> Result<Bytes> {
    MESH_TRY(traffic, encoded.decoded());
    MESH_TRY_STATUS(validate_api_traffic(state, node_id, traffic.rows));
    window->add(traffic, now);
    return Bytes();
  };
  respond(request, cost, std::move(job), std::move(reply));
}

void ApiUsageService::read(Request<model::ApiUsageQuery>& request, net::RpcReply reply) {
  on_role();
  if (!window_ || !parts_.host.serves())
    return reply.finish(error(Code::Unavailable, "this server is not the leader"));
  auto job = [window = window_, state = parts_.state(), query = std::move(request.message),
              now = parts_.loop.now(),
              time = std::max(parts_.clock.now(), parts_.state().time())]() -> Result<Bytes> {
    MESH_TRY(usage, read_api_usage(state, *window, query, now, time));
    return encode(usage);
  };
  respond(request, kApiQueryCost, std::move(job), std::move(reply));
}

}  // namespace mesh::server
