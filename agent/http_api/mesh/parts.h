// State and helpers shared by the mesh-wide routes. API loop only.
#pragma once

#include <list>

#include "agent/http_api/call.h"
#include "agent/http_api/kv_renderer.h"
#include "agent/http_api/mesh/ui_sessions.h"
#include "agent/http_api/nomad_rejections.h"
#include "agent/http_api/render_queue.h"
#include "agent/proxy/limits/request_rates.h"
#include "model/acl/viewer.h"
#include "net/loop/work_queue.h"

namespace mesh::agent {

inline constexpr std::size_t kApiJobsMax = 64;
inline constexpr std::size_t kProblemWatchesMax = 64;
inline constexpr std::size_t kRelayedRequestsMax = 64;
inline constexpr std::size_t kLargeResponsesBytesMax = std::size_t{256} << 20;

// Renders expensive responses on the CPU pool, so that they do not delay DNS.
class ApiJobs {
 public:
  using Job = UniqueFunction<Status(JsonWriter&)>;  // must own what it uses

  ApiJobs(net::Loop& loop, ByteQuota& bodies)
      : bodies_(bodies),
        queue_(loop.ref(), net::WorkerPool::cpu(), {.what = "mesh-wide queries", .capacity = kApiJobsMax}) {}

  // Ends the call with the job's output or error, or with Overloaded.
  void run(std::unique_ptr<Call> call, Job job, net::HttpResponse headers = {});
  void run(std::unique_ptr<Call> call, const char* content_type, UniqueFunction<Result<Bytes>()> render,
           net::HttpResponse headers = {});

 private:
  ByteQuota& bodies_;
  net::WorkQueue queue_;
};

// The leader's latest JWT-SVID keys. Their route is public, so its requests must not all reach the leader.
struct CachedJwtKeys {
  std::string roots;  // that the agent had when it sent the request
  MonoTime expires{};
  Result<std::string> key_set{std::string()};
};

inline constexpr std::size_t kOwnerTapsMax = 6;  // the other streams are reserved for agent:write

struct MeshParts {
  explicit MeshParts(net::Loop& loop)
      : jobs(loop, bodies), kv(loop, bodies), listings(loop, bodies), services(loop, bodies), relays(loop) {}

  UiSessions sessions;
  proxy::RateBucket oidc_rate;
  CachedJwtKeys jwt_keys;
  NomadRejections nomad_rejections;
  ByteQuota bodies{kLargeResponsesBytesMax};  // rendered off the loop and not yet sent
  ApiJobs jobs;
  KvRenderer kv;
  RenderQueue listings, services;
  Transfers relays;
  FairQuota relay_quota{kRelayedRequestsMax};
  FairQuota query_quota{kApiJobsMax};  // requests that wait for a server's data
  FairQuota sample_quota{Transfers::kTransfersMax};
  FairQuota owner_tap_quota{kOwnerTapsMax};  // by token
  FairQuota poll_quota{kProblemWatchesMax};
  std::list<std::unique_ptr<net::Timer>> poll_timers;  // each owns a blocking query for problems
};

// A slot of query_quota. If the result is null, the call has been rejected.
[[nodiscard]] FairQuota::Slot admit_query(Call& call);
// The caller's permissions as the servers see them. Operators are unrestricted only on their own host.
[[nodiscard]] model::Rights server_side_rights(Call& call);
[[nodiscard]] Bearer server_side_bearer(const Call& call);
// For the history, which otherwise names the agent as the author of changes to its checks.
[[nodiscard]] std::string maintenance_author(const Call& call);
// Whether these permissions allow writing any entry or intention.
[[nodiscard]] bool writes_some_policy(const model::Rights& rights);
// Reads the parameters `service` and `since`.
[[nodiscard]] Result<model::FlowsRequest> flows_request(const Call& call);
[[nodiscard]] Result<model::Intention> intention_from_request(const JsonValue& json);
// The name under which a source is stored, also for Consul's "default/web" and "peer:west/web".
[[nodiscard]] std::string stored_source_name(std::string_view text);

}  // namespace mesh::agent
