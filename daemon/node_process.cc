#include "daemon/node_process.h"

#include <fmt/ranges.h>
#include <unistd.h>

#include <csignal>
#include <utility>

#include "base/telemetry/log.h"
#include "base/text/utf8.h"
#include "base/version.h"
#include "cli/config_files.h"
#include "cli/configured_tls.h"
#include "cli/output.h"
#include "daemon/host_config.h"
#include "daemon/process/process_metrics.h"
#include "daemon/process/seed.h"
#include "model/config/config_reload.h"
#include "model/config/host_markers.h"
#include "net/socket/kept_sockets.h"
#include "net/socket/sockets.h"
#include "net/socket/tcp_limits.h"

namespace mesh::daemon {

NodeProcess::NodeProcess(ConfigReader read_config, Reexec& reexec)
    : read_config_(std::move(read_config)),
      rng_(random_rng()),
      reexec_(reexec),
      agent_(process_.loop(), process_.metrics(), [this] { on_serving(); }),
      kept_sockets_(process_.loop(), [] {
        for (const net::Endpoint& nobodys : net::drop_kept_sockets()) LOG_INFO("closed an unused socket inherited from the previous process", {"address", nobodys.to_string()});
        net::count_bound_change();  // the service manager holds them too
      }),
      crash_(process_.loop(), [this] { prepare_for_crash(); }) {
  register_tls_metrics(process_.metrics(), mesh_pool_, "mesh");
  register_tls_metrics(process_.metrics(), rpc_pool_, "rpc");
}

// After a failed start, clients should be refused rather than wait for a daemon that may never serve.
NodeProcess::~NodeProcess() {
  if (starting_with_kept_sockets_) process_.notifier().forget_kept();
}

Status NodeProcess::prepare() {
  MESH_TRY(config, replacement_.initial_config(read_config_));
  config_ = std::move(config);
  MESH_TRY_STATUS(set_log(config_));
  if (process_.notifier().has_manager() && !binds_advertised_address(config_)) wait_for_address(config_.bind);
  const model::Config configured = config_;
  MESH_TRY_STATUS(complete(config_));
  address_.emplace(process_.loop(), configured, config_, [this] { return read_config_(); },
                   [this](const AddressChange& change) { follow_address(change); });
  set_tls(config_);
  net::set_silence_timeout(config_.silence_timeout);
  MESH_TRY_STATUS(set_forward_proxy(config_));
  const agent::NodeFiles files(config_.data_dir);
  if (const auto joined = files.state(); joined.ok() && *joined == agent::JoinState::None)  // told before there is no lock
    return error(Code::Precondition, "{} does not belong to a mesh; create one with 'meshctl cluster init', "
                                     "or join one with 'meshctl join --token-file -'",
                 config_.data_dir);
  MESH_TRY(record, files.read_record());
  MESH_TRY_STATUS(replacement_.take_over(config_));
  auto lock = FileLock::acquire(config_.data_dir + "/agent.lock");
  if (!lock.ok() && lock.error().code == Code::Conflict)
    return error(Code::Conflict, "another daemon is using this data directory ({}); stop it, or choose another data_dir", lock.error().message);
  if (!lock.ok()) return std::move(lock).error();
  lock_.emplace(std::move(lock).value());
  crash_log_.emplace(config_.run_dir, process_.metrics());
  request_log_ = request_log_of(config_);
  MESH_TRY(identity, files.read());
  identity_ = std::move(identity);
  MESH_TRY_STATUS(check_not_clone(config_, *identity_));
  clones_.emplace(process_.loop(), config_, *identity_, [this](const Error& why) { process_.fail(why); });
  if (!model::same_name(config_.node, identity_->record.name)) {
    const bool has_full_host_name = configured.node.empty() && identity_->record.name == cli::full_host_name();
    if (!has_full_host_name)
      LOG_WARN("this node keeps the name that it joined with", {"name", identity_->record.name}, {"configured", config_.node},
               {"try", "'meshctl leave', then join under the new name"});
    config_.node = identity_->record.name;
  }
  if (!model::same_name(config_.datacenter, identity_->record.datacenter) && config_.datacenter != model::Config().datacenter)
    LOG_WARN("ignoring the configured datacenter, which differs from the cluster's", {"datacenter", identity_->record.datacenter}, {"configured", config_.datacenter},
             {"try", "the datacenter is fixed when the mesh is created: 'meshctl cluster init --datacenter NAME'"});
  config_.datacenter = identity_->record.datacenter;
  config_.domain = identity_->record.domain;
  take_over();
  return {};
}

// ---- from process to process ----

void NodeProcess::take_over() {
  UniqueFd kept = process_.notifier().take_kept();
  if (!kept) return;
  auto parcel = unpack(std::move(kept));
  if (!parcel.ok()) {
    LOG_ERROR("cannot resume the previous process's connections", {"why", parcel.error()});
    return;
  }
  LOG_INFO("resuming from the previous process", {"sockets", parcel->sockets.size()}, {"connections", parcel->connections.size()});
  net::set_kept_sockets(std::move(parcel->sockets));
  starting_with_kept_sockets_ = process_.notifier().has_manager();
  if (starting_with_kept_sockets_) (void)store_sockets();  // this process may crash too, before it serves
  handed_ = std::move(parcel->connections);
  if (parcel->udp) handed_udp_ = std::move(*parcel->udp);
  kept_sockets_.start_after(kKeptSocketsMax);
}

// A graceful replacement has completed. Until now the service manager listened only to the predecessor.
void NodeProcess::on_main_process() {
  kept_sockets_.start_after(kKeptSocketsMax);
  if (process_.notifier().has_manager()) prepare_for_crash();
  notify_state();
}

// Who connects while the next process starts is not refused then either.
void NodeProcess::prepare_for_crash() {
  crash_.start_after(kCrashCopyEvery);
  const std::uint64_t changes = net::bound_changes();
  if (changes == bound_changes_) return;
  const Status kept = store_sockets();
  if (kept.ok()) bound_changes_ = changes;
  else LOG_DEBUG("cannot store the listening sockets with the service manager; retrying", {"why", kept.error()});
}

Status NodeProcess::store_spare_sockets() {
  MESH_TRY(packed, pack({net::bound_sockets(), {}}));
  return process_.notifier().keep_spare(packed.get());
}

Status NodeProcess::store_sockets() {
  MESH_TRY_STATUS(store_spare_sockets());
  MESH_TRY(packed, pack({net::bound_sockets(), {}}));
  return process_.notifier().keep_for_crash(packed.get());
}

// Nobody says good-bye: for the mesh this is a pause. What connects meanwhile waits in the kernel's queues.
void NodeProcess::hand_over() {
  if (!process_.notifier().has_manager()) {
    LOG_WARN("hot restart requires a service manager; draining connections instead");
    return drain();
  }
  if (std::exchange(ending_, true)) return;
  replacement_.cancel();
  process_.notifier().stopping();
  crash_.stop();
  (void)store_spare_sockets();
  net::leave_bound_sockets();
  fill_parcel(net::bound_sockets(), [this](Parcel parcel) { give(std::move(parcel)); });
}

void NodeProcess::fill_parcel(std::vector<UniqueFd> sockets, UniqueFunction<void(Parcel)> done) {
  auto add_udp = [this, bound = std::move(sockets), next = std::move(done)](std::vector<proxy::HandedConnection> connections) mutable {
    auto finish = [parcel = Parcel{std::move(bound), std::move(connections)}, last = std::move(next)](proxy::HandedUdp udp) mutable {
      if (!udp.empty()) parcel.udp = std::move(udp);
      last(std::move(parcel));
    };
    agent_.services().data_plane().proxy->take_udp(process_.loop().ref(), std::move(finish));
  };
  agent_.hand_over(process_.loop().now() + kHandOverMax, std::move(add_udp));
}

void NodeProcess::give(Parcel parcel) {
  const std::size_t connections = parcel.connections.size();
  auto packed = pack(std::move(parcel));
  const Status kept = packed.ok() ? process_.notifier().keep(packed->get()) : Status(packed.error());
  if (kept.ok()) LOG_INFO("shutting down; connections were saved for the next process", {"connections", connections});
  else LOG_ERROR("shutting down; open connections are lost", {"connections", connections}, {"why", kept.error()});
  process_.end();
}

// Gossip, Raft, the proxy and the catalog all take the address at startup, so the daemon restarts in place. That
// also repeats the clone check, for a copy of a running VM. Listeners and local connections are carried over.
void NodeProcess::follow_address(const AddressChange& change) {
  if (ending_) return;
  if (const auto config = read_config_(); !config.ok()) {
    LOG_ERROR("cannot move to the new address until the configuration is valid", {"to", change.to}, {"error", config.error()});
    return;
  }
  LOG_WARN("this host's address changed; restarting in place", {"from", change.from}, {"to", change.to});
  ending_ = true;
  replacement_.cancel();
  for (const int stop_signal : {SIGTERM, SIGINT}) (void)std::signal(stop_signal, SIG_DFL);  // a stop request must not get lost
  crash_.stop();
  net::leave_bound_sockets();
  fill_parcel(net::bound_sockets(), [this, lost = change.from](Parcel parcel) {
    const auto stale = [&lost](const UniqueFd& socket) {
      const net::Endpoint local = socket ? net::local_endpoint(socket.get()) : net::Endpoint();
      return !local.is_unix() && local.address().ip.to_string() == lost;
    };
    std::erase_if(parcel.sockets, stale);
    std::erase_if(parcel.connections, [&](const proxy::HandedConnection& each) { return stale(each.source) || stale(each.destination); });
    auto packed = pack(std::move(parcel));
    if (!packed.ok()) LOG_ERROR("open connections are lost", {"error", packed.error()});
    reexec_.request(packed.ok() ? std::move(*packed) : UniqueFd());
    process_.end();
  });
}

agent::AgentOptions NodeProcess::agent_options() const {
  agent::AgentOptions options;
  options.node.id = model::NodeId(identity_->record.node_id);
  options.node.name = config_.node;
  options.node.address = config_.advertise;
  options.node.datacenter = config_.datacenter;
  options.node.version = std::string(version());
  options.node.mesh_port = static_cast<std::uint16_t>(std::max(config_.ports.mesh, 0));
  if (!config_.zone.empty()) options.node.meta.emplace(model::kZoneMeta, config_.zone);
  if (config_.containers_only) options.node.meta.emplace(model::kContainersOnlyMeta, "true");
  options.domain = config_.domain;
  options.data_dir = config_.data_dir;
  options.cluster_id = identity_->record.cluster_id;
  options.run_dir = config_.run_dir;
  options.predecessor = replacement_.catalog_predecessor();
  options.services_allowed = identity_->record.services;
  options.may_leave = [this] { return clones_->check_may_leave(); };
  options.sidecars = {.enabled = config_.sidecars_enabled, .mesh_address = config_.bind};
  options.legacy_sidecars = access(model::consul_rules_path(config_.data_dir).c_str(), F_OK) != 0;
  return options;
}

Status NodeProcess::open(AgentPart::Connect connect, Hooks hooks) {
  MESH_TRY_STATUS(replacement_.report_loaded());
  process_.set_on_hangup([this] { (void)reload(); });  // it has logged why not
  process_.set_on_terminate([this] { drain(); });
  process_.set_on_successor([this] { hand_over(); });
  AgentPart::Options options{config_, agent_options(), {}, {}};
  options.membership.emplace(AgentPart::Membership{&mesh_pool_, agent::NodeFiles(config_.data_dir), *identity_,
                                                   std::move(hooks.on_identities), std::move(hooks.on_servers),
                                                   std::move(hooks.on_member_event),
                                                   [this](const Error& why) { process_.fail(why); }, std::move(hooks.describe_link),
                                                   std::move(handed_), &*clones_, [this] { return address_->lost_address(); }});
  options.agent.shared_catalog = std::move(hooks.shared_catalog);
  options.on_peer_connection = std::move(hooks.on_peer_connection);
  options.read_config = read_config_;
  options.reload = [this] { return reload(); };
  options.inherited_calls = [this] { return replacement_.watch_inherited_calls(); };
  return agent_.open(std::move(options), std::move(connect), rng_.fork());
}

Status NodeProcess::run() {
  MESH_TRY_STATUS(agent_.start());
  replacement_.start_udp(*agent_.services().data_plane().proxy, std::move(handed_udp_));
  readiness_.emplace(process_.loop(), [this] { return agent_.pending_startup(); },
                     [this] { agent_.flush_api([this] { on_ready(); }); });
  if (process_.notifier().has_manager()) prepare_for_crash();
  MESH_TRY_STATUS(replacement_.serve(agent_.services(), config_, [this] { on_main_process(); }));
  starting_with_kept_sockets_ = false;
  Status status = process_.run();
  if (!status.ok()) replacement_.cancel();
  replacement_.release_agent(agent_.api(), config_);
  return status;
}

Status NodeProcess::finish() {
  crash_log_.reset();
  lock_.reset();
  return replacement_.finish();
}

// Readiness does not depend on the servers: the agent can serve its cached catalog.
void NodeProcess::on_ready() {
  ready_ = true;
  if (process_.notifier().has_manager() && !ending_) prepare_for_crash();  // upstream listeners are open now
  notify_state();
}

void NodeProcess::on_serving() {
  serving_ = true;
  notify_state();
}

void NodeProcess::notify_state() {
  if (ready_ && !ending_) process_.notifier().ready((serving_ ? "serving" : "waiting for a server") + reload_status_);
}

agent::ReloadResult NodeProcess::reload() {
  if (ready_ && !ending_) process_.notifier().reloading();
  agent::ReloadResult keys = apply_config_files();
  if (!keys.ok()) {
    constexpr std::size_t kStatusBytesMax = 512;
    const std::string& why = keys.error().message;
    LOG_ERROR("reload failed; the previous configuration stays in effect", {"why", keys.error()});
    reload_status_ = "; the last reload was refused: " + cli::printable(cut_text(why.substr(0, why.find('\n')), kStatusBytesMax));
    notify_state();
    return Error(Code::Invalid, why).because(keys.error().cause);
  }
  const std::string later = fmt::format("{}", fmt::join(*keys, ", "));
  if (!later.empty()) LOG_WARN("a changed setting needs a restart to take effect", {"keys", later});
  reload_status_ = later.empty() ? "" : "; needs a restart: " + later;
  notify_state();
  return keys;
}

agent::ReloadResult NodeProcess::apply_config_files() {
  MESH_TRY(next, read_config_());
  MESH_TRY_STATUS(cli::check_tls_formats(next));
  MESH_TRY(prepared, agent_.prepare_reload(next));
  MESH_TRY_STATUS(set_log(next));  // the last step that can fail; it changes nothing if it does
  agent_.commit_reload(std::move(prepared));
  replacement_.on_reload(next);
  LOG_INFO("configuration reloaded", {"services", next.services.size()});
  return model::keys_for_restart(config_, next);
}

void NodeProcess::drain() {
  if (std::exchange(ending_, true)) return;  // also of the manager's SIGTERM while connections are handed over
  replacement_.cancel();
  LOG_INFO("shutting down; draining open connections", {"at_most", kDrainMax});
  crash_.stop();
  process_.notifier().forget_kept();
  agent_.drain(process_.loop().now() + kDrainMax, [this] { process_.end(); });
}

}  // namespace mesh::daemon
