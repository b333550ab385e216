// Consumers' request counts: what gateways report and what the servers store. The protocol is in
// docs/internals/formats/quotas.md. Plain values; any thread.
#pragma once

#include <string>

#include "base/schema/message.h"
#include "base/time.h"
#include "model/policy/consumer_limits.h"

namespace mesh::model {

inline constexpr std::string_view kQuotaReportPath = "/mesh.Server/QuotaReport";  // -> QuotaTotals
inline constexpr std::size_t kQuotaCountsMax = 4096;                              // per report
inline constexpr std::size_t kQuotaRowsMax = 65536;
inline constexpr std::size_t kQuotaSessionsMax = 16;  // per host

// UTC days since 1970.
[[nodiscard]] std::uint32_t quota_day(WallTime time);
// UTC months since the year 0.
[[nodiscard]] std::uint32_t quota_month(std::uint32_t day);
[[nodiscard]] WallTime end_of_day(WallTime time);
[[nodiscard]] WallTime end_of_month(WallTime time);

// "PROVIDER/CONSUMER", folded.
[[nodiscard]] std::string consumer_key(std::string_view provider, std::string_view consumer);
[[nodiscard]] inline std::string_view provider_in(std::string_view key) {
  return key.substr(0, key.find('/'));
}

#define MESH_QUOTA_USE_FIELDS(F)                    \
  F(1, std::uint32_t, day, "Day", "as quota_day()") \
  F(2, std::uint64_t, today, "Today", "")           \
  F(3, std::uint64_t, this_month, "ThisMonth", "")  \
  F(4, std::uint64_t, last_month, "LastMonth", "")
struct QuotaUse {
  MESH_MESSAGE(QuotaUse, MESH_QUOTA_USE_FIELDS)
  // The counts as they stand on another day.
  [[nodiscard]] QuotaUse on(std::uint32_t other_day) const;
  // Counts never fall below zero.
  void add(std::int64_t requests);
  // What is left of the tighter quota. UINT64_MAX without a quota.
  [[nodiscard]] std::uint64_t remaining(const ConsumerLimits& limits) const;
};

// Identifies a report, so that a repeated one is counted once.
#define MESH_QUOTA_REPORT_ID_FIELDS(F)                               \
  F(1, std::uint64_t, session, "Session", "random for each process") \
  F(2, std::uint64_t, sequence, "Sequence", "from 1")
struct QuotaReportId {
  MESH_MESSAGE(QuotaReportId, MESH_QUOTA_REPORT_ID_FIELDS)
};

// A row is a consumer's counts or a gateway host's latest reports.
#define MESH_QUOTA_ROW_FIELDS(F)                                       \
  F(1, std::string, key, "Key", "consumer_key(), or / and a node ID")  \
  F(2, QuotaUse, use, "Use", "of a host: only the day")                \
  F(3, std::uint64_t, index, "Index", "Raft index of the last change") \
  F(4, ListOf<QuotaReportId>, reports, "Reports", "one per session, oldest first")
struct QuotaRow {
  MESH_MESSAGE(QuotaRow, MESH_QUOTA_ROW_FIELDS)
};

#define MESH_QUOTA_COUNT_FIELDS(F)                \
  F(1, std::string, key, "Key", "consumer_key()") \
  F(2, std::int64_t, requests, "Requests", "negative for refunds")
struct QuotaCount {
  MESH_MESSAGE(QuotaCount, MESH_QUOTA_COUNT_FIELDS)
};

#define MESH_QUOTA_BATCH_FIELDS(F)  \
  F(1, QuotaReportId, id, "ID", "") \
  F(2, ListOf<QuotaCount>, counts, "Counts", "")
struct QuotaBatch {
  MESH_MESSAGE(QuotaBatch, MESH_QUOTA_BATCH_FIELDS)
};

#define MESH_QUOTA_REPORT_FIELDS(F)                                                 \
  F(1, QuotaBatch, batch, "Batch", "without counts, nothing is written")            \
  F(2, ListOf<std::string>, providers, "Providers", "folded; whose rows to return") \
  F(3, std::uint64_t, since, "Since", "the Index of the previous response")
struct QuotaReport {
  MESH_MESSAGE(QuotaReport, MESH_QUOTA_REPORT_FIELDS)
};

#define MESH_QUOTA_TOTALS_FIELDS(F)              \
  F(1, WallTime, time, "Time", "of the servers") \
  F(2, std::uint64_t, index, "Index", "")        \
  F(3, ListOf<QuotaRow>, rows, "Rows", "those that changed after Since")
struct QuotaTotals {
  MESH_MESSAGE(QuotaTotals, MESH_QUOTA_TOTALS_FIELDS)
};

// Adds a batch to the day of the command's time, unless the host has reported it before.
#define MESH_QUOTA_ADD_FIELDS(F)           \
  F(1, std::string, node_id, "NodeID", "") \
  F(2, QuotaBatch, batch, "Batch", "")
struct QuotaAddCommand {
  MESH_MESSAGE(QuotaAddCommand, MESH_QUOTA_ADD_FIELDS)
};

}  // namespace mesh::model
