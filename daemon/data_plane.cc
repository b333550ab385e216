#include "daemon/data_plane.h"

#include <algorithm>
#include <cstdlib>

#include "agent/proxy/explain.h"
#include "agent/proxy/explain_instance.h"
#include "base/clock.h"
#include "base/telemetry/log.h"
#include "daemon/own_paths.h"
#include "daemon/process/cpu_limit.h"
#include "daemon/process/descriptors.h"
#include "daemon/process/memory_limit.h"
#include "daemon/process/seed.h"

namespace mesh::daemon {
namespace {

// API clients choose the cgroup for whoami, so walks of the cgroup tree on their behalf are rate-limited.
constexpr Duration kWhoamiWalkInterval = milliseconds(100);

// Used between those walks.
class NoCgroupWalk final : public proxy::CgroupNow {
 public:
  [[nodiscard]] proxy::Below is_below(std::uint64_t, const std::string&) const override {
    return proxy::Below::Unknown;
  }
};

std::size_t worker_count(std::uint32_t configured) {
  if (configured != 0) return configured;
#ifdef MESH_DCHECK
  // Lets ThreadSanitizer see races between workers on a machine with few CPUs.
  if (const char* count = std::getenv("MESH_TEST_WORKERS"); count != nullptr)
    return std::clamp<std::size_t>(std::strtoul(count, nullptr, 10), 1, model::kProxyThreadsMax);
#endif
  // The workers divide the budgets for request bodies, so more than a few need memory as well.
  constexpr std::size_t kBytesPerWorker = std::size_t{128} << 20;
  constexpr std::size_t kFewWorkers = 4;
  return std::min(usable_cpus(), std::clamp<std::size_t>(usable_memory() / kBytesPerWorker, kFewWorkers,
                                                         model::kProxyThreadsUsual));
}

}  // namespace

Status DataPlane::open(const model::Config& config, net::HandshakePool& pool, MetricRegistry& metrics) {
  MESH_TRY(bind, net::IpAddress::parse(config.bind).context("bind"));
  const std::size_t threads = worker_count(config.proxy_threads);
  proxy::ProxyOptions options;
  options.limits.connections_max = connections_within(allow_descriptors());
  fit_to_memory(options.limits, usable_memory(), config.buffer_mib, threads);
  std::vector<net::Loop*> loops;
  Status batching;
  for (std::size_t i = 0; i < threads; ++i) {
    net::Loop* loop = loops.emplace_back(&workers.emplace_back(fmt::format("proxy-{}", i)).loop());
    loop->set_busy_poll(microseconds(config.busy_poll_us));
    loop->limit_socket_buffers(socket_buffer_within(options.limits.queued_bytes_max));
    if (config.io_uring && batching.ok()) batching = loop->batch_sends();
  }
  if (!batching.ok())
    LOG_INFO("the proxy sends without io_uring, which takes more CPU under load",
             {"error", batching.error()});
  MESH_TRY(opened, KernelCallerProof::open(loops));
  proof = std::move(opened);
  options.seed = random_rng().next();  // shared with nothing else, because trace IDs and cookies reveal it
  options.limits.silence_timeout = config.silence_timeout;
  options.inbound = net::Endpoint(bind, static_cast<std::uint16_t>(config.ports.mesh));
  options.reserved_paths = own_paths(config);
  options.datagrams = &datagrams;
  if (!config.run_dir.empty()) options.udp_ports_file = config.run_dir + "/udp-ports";
  proxy = std::make_unique<proxy::Proxy>(loops, options, pool, *proof, metrics);
  return proxy->start().context("while opening the mesh port (ports.mesh, --mesh-port)");
}

model::ProcessIdentity DataPlane::identify(const proxy::ProxySnapshot& snapshot,
                                           const proxy::CallerFacts& facts) {
  if (mono_now() < next_cgroup_walk) return proxy::identify(snapshot, facts, NoCgroupWalk());
  model::ProcessIdentity identity = proxy::identify(snapshot, facts, *proof);
  next_cgroup_walk = mono_now() + kWhoamiWalkInterval;
  return identity;
}

}  // namespace mesh::daemon
