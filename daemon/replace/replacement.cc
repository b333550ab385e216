#include "daemon/replace/replacement.h"

#include <unistd.h>

#include <cstdlib>
#include <functional>

#include "agent/proxy/udp/handed_udp.h"
#include "base/os/resources.h"
#include "daemon/agent_services.h"
#include "daemon/replace/handover.h"
#include "daemon/replace/predecessor.h"
#include "model/config/config_reload.h"
#include "net/socket/kept_sockets.h"

namespace mesh::daemon {
namespace {

constexpr std::size_t kReplacementDescriptors = 32;  // three event loops, and the channel to the successor

}  // namespace

Replacement::Replacement(Process& process)
    : process_(process), serving_timer_(process.loop(), [this] {
        if (const Status status = report_when_serving(); !status.ok()) process_.fail(status.error());
      }) {}

Replacement::~Replacement() = default;

Result<model::Config> Replacement::initial_config(const ConfigReader& read) {
  MESH_TRY(found, Predecessor::find());
  predecessor_ = std::move(found);
  if (predecessor_ == nullptr) return read();
  process_.notifier().set_main(false);
  const auto& rollback = predecessor_->info().config;
  return rollback ? model::decode_config(*rollback) : read();
}

Status Replacement::take_over(const model::Config& config) {
  return predecessor_ == nullptr ? Status() : predecessor_->take_over(config);
}

agent::CatalogPredecessor Replacement::catalog_predecessor() const {
  if (predecessor_ == nullptr || !predecessor_->info().has_catalog) return {};
  const PredecessorInfo& info = predecessor_->info();
  return {[run_dir = info.run_dir] { return Predecessor::fetch_catalog(run_dir); }, info.logs_policy};
}

Status Replacement::report_loaded() {
  return predecessor_ == nullptr ? Status() : predecessor_->report_loaded();
}

void Replacement::start_udp(proxy::Proxy& proxy, proxy::HandedUdp stored) const {
  if (predecessor_ != nullptr && predecessor_->info().passes_udp) return;
  stored.is_withheld = predecessor_ != nullptr;
  proxy.adopt_udp(std::move(stored));
}

Status Replacement::serve(AgentServices& mesh, const model::Config& config,
                          UniqueFunction<void()> on_commit) {
  mesh_ = &mesh;
  config_ = config;
  on_commit_ = std::move(on_commit);
  return predecessor_ == nullptr ? listen() : report_when_serving();
}

std::vector<model::CallActivity> Replacement::watch_inherited_calls() {
  // Until the commit, the predecessor has not described its connections.
  if (predecessor_ != nullptr) return {{.watched = Duration{}}};
  if (main_socket_ == nullptr) return {};
  return main_socket_->watch_inherited_calls();
}

Status Replacement::report_when_serving() {
  constexpr Duration kCheckInterval = milliseconds(5);
  if (predecessor_->info().has_catalog && mesh_->snapshot() == nullptr) {
    serving_timer_.start_after(kCheckInterval);
    return {};
  }
  MESH_TRY_STATUS(listen());
  return predecessor_->report_serving(process_.loop(), config_.restart_drain_timeout, [this] {
    predecessor_.reset();
    process_.notifier().set_main(true);
    on_commit_();
  });
}

Status Replacement::listen() {
  MESH_TRY(listener, net::listen_for_packets(main_socket_path(config_.run_dir)));
  main_socket_ = std::make_unique<MainSocket>(
      std::move(listener),
      MainSocket::Options{.proxy = *mesh_->data_plane().proxy,
                          .draining_max = config_.restart_max_draining,
                          .policy = [this] { return policy(); },
                          .on_restart = std::bind_front(&Replacement::on_restart, this)});
  return main_socket_->serve_on(process_.loop());
}

PolicyState Replacement::policy() const {
  return mesh_ == nullptr ? last_policy_ : PolicyState{mesh_->builder().view(), mesh_->snapshot()};
}

Status Replacement::check_replaceable() const {
  if (cancelled_) return error(Code::Precondition, "the daemon is stopping");
  if (handover_ != nullptr || predecessor_ != nullptr)
    return error(Code::Conflict, "another replacement is in progress; retry when it has finished");
  if (getpid() == 1)
    return error(Code::Precondition,
                 "the daemon is PID 1, so its successor could not outlive it; restart the container instead");
  const char* started_by_systemd = getenv("SYSTEMD_EXEC_PID");
  if (!process_.notifier().has_manager() && started_by_systemd != nullptr &&
      std::to_string(getpid()) == started_by_systemd)
    return error(
        Code::Precondition,
        "systemd could not follow the new process; set Type=notify in the unit and run 'systemctl restart'");
  // The listening sockets are copied for the successor and for a standby. A missing copy would close a port.
  const DescriptorUsage usage = own_descriptor_usage();
  if (usage.open + 2 * net::bound_sockets().size() + kReplacementDescriptors > usage.limit)
    return error(
        Code::Overloaded,
        "too few file descriptors are free ({} of {} in use); raise LimitNOFILE, or run 'systemctl restart'",
        usage.open, usage.limit);
  return {};
}

void Replacement::on_restart(std::unique_ptr<net::PacketSocket> client, UniqueFd successor) {
  const Status allowed = successor && process_.notifier().has_manager()
                             ? error(Code::Precondition, "systemd runs this daemon; stop its unit first")
                             : check_replaceable();
  auto loop = allowed.ok() ? net::Loop::create("drain") : allowed.error();
  if (!loop.ok()) {
    (void)client->send(encode(model::restart_message(model::RestartKind::Failed, loop.error().message)));
    return;
  }
  handover_ = std::make_unique<Handover>(process_, std::move(*loop), std::move(client));
  handover_->prepare(config_, mesh_->snapshot() != nullptr, std::move(successor), [this] { on_prepared(); });
}

void Replacement::on_prepared() {
  if (!handover_->prepared()) return handover_.reset();
  mesh_->flush_traffic([this] {
    if (!cancelled_) process_.end();
  });
}

void Replacement::on_reload(const model::Config& next) {
  config_ = model::config_after_reload(config_, next);
}

void Replacement::cancel() {
  cancelled_ = true;
  handover_.reset();
}

void Replacement::release_agent(ApiLoop& api, const model::Config& startup_config) {
  if (handover_ != nullptr && handover_->prepared()) {
    last_policy_ = policy();
    handover_->keep(
        {config_, startup_config, last_policy_, mesh_->release_data_plane(), std::move(main_socket_)},
        api.dns_state());
    last_policy_.release_containers();
  } else {
    cancel();
    if (main_socket_ != nullptr) ::unlink(main_socket_path(config_.run_dir).c_str());
    main_socket_.reset();
  }
  mesh_ = nullptr;
}

Status Replacement::finish() {
  if (handover_ == nullptr) return {};
  Status status = handover_->run();
  handover_.reset();
  return status;
}

}  // namespace mesh::daemon
