// Handler for the mesh-wide traffic history.
#include "model/telemetry/traffic_history.h"

#include "agent/http_api/mesh/parts.h"
#include "agent/http_api/reading.h"
#include "agent/http_api/routes.h"
#include "agent/http_api/v1/shapes.h"
#include "base/clock.h"
#include "base/text/time_text.h"
#include "model/names.h"

namespace mesh::agent {
namespace {

constexpr Duration kReleasedTrafficPeriodMax = hours(1);

// Returns zero if the parameter is absent.
Result<WallTime> traffic_time_parameter(const net::QueryParameters& query, std::string_view key) {
  const auto text = query.get(key);
  if (!text) return WallTime();
  if (const auto time = parse_time(*text); time && *time > WallTime()) return *time;
  if (const auto age = parse_duration(*text); age && *age >= Duration() && *age <= model::kTrafficPeriodMax)
    return wall_now() - *age;
  return error(Code::Invalid, "{}: \"{}\" is not an RFC 3339 time or a duration of up to 24h", key, *text);
}

Result<model::TrafficQuery> traffic_query_of(const Call& call) {
  const net::QueryParameters& query = call.target().query;
  const std::string_view text = query.get("since").value_or("5m");
  const auto since = parse_duration(text);
  if (!since || *since < model::kTrafficStep || *since > model::kTrafficPeriodMax)
    return error(Code::Invalid, "since: \"{}\" is not a duration from 10s to 24h", text)
        .because(ErrorCause::InvalidDuration);
  MESH_TRY(from, traffic_time_parameter(query, "from"));
  MESH_TRY(to, traffic_time_parameter(query, "to"));
  if (from != WallTime() && to != WallTime() && (to <= from || to - from > model::kTrafficPeriodMax))
    return error(Code::Invalid, "to: {} must be after from ({}), by at most 24h", format_time(to),
                 format_time(from));
  const std::string_view by = query.get("by").value_or("");
  if (const auto dimension = model::parse_traffic_dimension(by); !by.empty() && !dimension.ok())
    return dimension.error();
  const auto name = [&query](std::string_view key) { return model::fold_name(query.get(key).value_or("")); };
  return model::TrafficQuery{.viewer = {call.target().bearer.accessor, call.target().bearer.may_do_all},
                             .since = *since,
                             .service = name("service"),
                             .source = name("source"),
                             .destination = name("destination"),
                             .from = from,
                             .to = to,
                             .by = std::string(by)};
}

// A released leader reports neither Calls nor Errors, and zero would look healthy.
void estimate_calls(model::TrafficHistory& history) {
  const auto estimate = [](model::TrafficRates& row) {
    row.calls = row.requests > 0 ? row.requests : row.connections;
    row.errors = row.requests > 0 ? row.failed : row.refused;
  };
  estimate(history.total);
  for (auto* rows : {&history.pairs, &history.services, &history.series})
    for (model::TrafficRates& row : *rows) estimate(row);
}

Status write_traffic_history(JsonWriter& out, const model::TrafficQuery& query, ByteView response) {
  MESH_TRY(history, decode<model::TrafficHistory>(response));
  if (!history.extended) {
    if (!query.by.empty() || query.from != WallTime() || query.to != WallTime() ||
        query.since > kReleasedTrafficPeriodMax)
      return error(Code::Unsupported,
                   "the leader does not support by, from, to or periods over 1h; upgrade every server");
    estimate_calls(history);
  }
  write_json(out, history);
  return {};
}

}  // namespace

void handlers::mesh_traffic_history(std::unique_ptr<Call> call) {
  const auto request = traffic_query_of(*call);
  if (!request.ok()) return call->fail(request.error());
  if (const Status here = call->check_datacenter(); !here.ok()) return call->fail(here.error());
  if (!call->view().connected) return call->fail(error(Code::Unavailable, "no server is reachable"));
  const FairQuota::Slot slot = admit_query(*call);
  if (slot == nullptr) return;
  auto on_reply = [slot, query = *request](std::unique_ptr<Call> done, Result<Bytes> reply) {
    if (!reply.ok() && reply.error().code == Code::Unsupported)
      return done->fail(
          error(Code::Unsupported, "the servers do not record traffic yet; upgrade every server"));
    if (!reply.ok()) return done->fail(reply.error());
    ApiJobs& jobs = done->parts().mesh->jobs;
    jobs.run(std::move(done), [query, response = std::move(*reply)](JsonWriter& out) {
      return write_traffic_history(out, query, response);
    });
  };
  request_from_servers(std::move(call), model::kTrafficHistoryPath, encode(*request), kReadTime,
                       std::move(on_reply));
}

}  // namespace mesh::agent
