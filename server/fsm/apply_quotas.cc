// Consumers' request counts (docs/internals/formats/quotas.md).
#include "server/fsm/apply.h"

namespace mesh::server {
namespace {

// Erases the rows that have no counts for this month or the last.
void drop_old_quota_rows(Transaction& tx, std::uint32_t day) {
  std::uint32_t first_kept = day;
  while (first_kept > 0 && model::quota_month(first_kept - 1) + 1 >= model::quota_month(day)) --first_kept;
  const WallTime limit(hours(24) * first_kept - Duration(1));
  for (Bytes& key : tx.state().expiries().keys_until(model::kTableQuotas, limit))
    tx.erase(model::kTableQuotas, std::move(key));
}

model::QuotaRow quota_row_or_new(const Transaction& tx, const std::string& key) {
  const model::QuotaRow* stored = tx.state().quotas().find(key);
  model::QuotaRow row = stored == nullptr ? model::QuotaRow{.key = key} : *stored;
  row.index = tx.index();
  return row;
}

}  // namespace

Result<Applied> apply(Transaction& tx, const model::QuotaAddCommand& body) {
  const std::uint32_t day = model::quota_day(tx.time());
  const model::QuotaReportId& id = body.batch.id;
  model::QuotaRow host = quota_row_or_new(tx, '/' + body.node_id);
  const auto previous = std::ranges::find(host.reports, id.session, &model::QuotaReportId::session);
  if (previous != host.reports.end()) {
    if (id.sequence <= previous->sequence) return Applied{};
    host.reports.erase(previous);
  }
  if (host.reports.size() >= model::kQuotaSessionsMax) host.reports.erase(host.reports.begin());
  host.reports.push_back(id);
  if (std::exchange(host.use.day, day) != day && !is_time_doubtful(tx)) drop_old_quota_rows(tx, day);
  tx.put(model::kTableQuotas, host.key, encode(host));
  for (const model::QuotaCount& count : body.batch.counts) {
    model::QuotaRow row = quota_row_or_new(tx, count.key);
    row.use = row.use.on(day);
    row.use.add(count.requests);
    tx.put(model::kTableQuotas, count.key, encode(row));
  }
  if (tx.state().quotas().size() <= model::kQuotaRowsMax) return Applied{};
  return error(Code::Overloaded, "more than {} consumers and gateway hosts have usage records",
               model::kQuotaRowsMax);
}

}  // namespace mesh::server
