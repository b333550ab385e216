// Handler for the traffic and quotas of APIs and their consumers. The leader serves it.
#include "agent/http_api/mesh/parts.h"
#include "agent/http_api/routes.h"
#include "base/text/time_text.h"
#include "model/acl/permit.h"
#include "model/names.h"
#include "model/usage/api_traffic.h"

namespace mesh::agent {
namespace {

constexpr DecodeLimits kApiUsageLimits{.size_max = net::kRpcMessageBytesMax,
                                       .memory_max = std::size_t{64} << 20};

Result<model::ApiUsageQuery> api_usage_query_of(const Call& call) {
  MESH_TRY_STATUS(call.check_datacenter());
  const net::QueryParameters& query = call.target().query;
  const std::string_view text = query.get("since").value_or("5m");
  const auto since = parse_duration(text);
  if (!since || *since < minutes(1) || *since > model::kApiTrafficPeriodMax)
    return error(Code::Invalid, "since: \"{}\" is not a duration from 1m to 1h", text)
        .because(ErrorCause::InvalidDuration);
  return model::ApiUsageQuery{*since, model::fold_name(query.get("api").value_or("")),
                              model::fold_name(query.get("provider").value_or(""))};
}

}  // namespace

void handlers::mesh_api_usage(std::unique_ptr<Call> call) {
  if (!call->permits(model::need_of(model::ConfigKind::JwtProvider, {}, model::AclAccess::Read))) return;
  const auto query = api_usage_query_of(*call);
  if (!query.ok()) return call->fail(query.error());
  // The anonymous token has mesh:read, which is too little for customers' durable counts.
  const model::Need changes_limits = model::to_write(model::AclResource::Mesh);
  const bool shows_consumers =
      call->rights().allows(model::to_read(model::AclResource::Acl)) || call->rights().allows(changes_limits);
  if (!shows_consumers && !query->provider.empty() && !call->permits(changes_limits)) return;
  const FairQuota::Slot slot = admit_query(*call);
  if (slot == nullptr) return;
  auto on_reply = [slot, shows_consumers](std::unique_ptr<Call> done, Result<Bytes> reply) {
    if (!reply.ok() && reply.error().code == Code::Unsupported)
      return done->fail(
          error(Code::Unsupported, "the servers do not record API usage; upgrade every server"));
    if (!reply.ok()) return done->fail(reply.error());
    ApiJobs& jobs = done->parts().mesh->jobs;
    jobs.run(std::move(done), [response = std::move(*reply), shows_consumers](JsonWriter& out) -> Status {
      MESH_TRY(usage, decode<model::ApiUsage>(response, kApiUsageLimits));
      if (!shows_consumers && !usage.consumers.empty()) {
        usage.consumers = {};
        usage.warnings.emplace_back("consumers are hidden; their usage requires mesh:write or acl:read");
      }
      write_json(out, usage);
      return {};
    });
  };
  request_from_servers(std::move(call), model::kApiUsagePath, encode(*query), kReadTime, std::move(on_reply));
}

}  // namespace mesh::agent
