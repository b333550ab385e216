#include "daemon/replace/handover.h"

#include <fcntl.h>
#include <malloc.h>
#include <sys/prctl.h>

#include <array>
#include <csignal>

#include "agent/state/catalog_files.h"
#include "agent/state/policy_log.h"
#include "base/telemetry/log.h"
#include "daemon/process/memory_file.h"
#include "daemon/process/parcel.h"
#include "model/config/config_reload.h"
#include "net/socket/kept_sockets.h"

namespace mesh::daemon {
namespace {

std::string own_process_name() {
  std::array<char, 16> name{};
  prctl(PR_GET_NAME, name.data());
  return name.data();
}

}  // namespace

// Signals are queued from here on, so none is lost while neither loop runs.
Handover::Handover(Process& process, std::unique_ptr<net::Loop> drain_loop,
                   std::unique_ptr<net::PacketSocket> client)
    : process_(process),
      drain_loop_(std::move(drain_loop)),
      watchdog_(loop_, [this] { feed_watchdog(); }),
      client_(std::move(client)) {
  for (const int number : {SIGINT, SIGTERM, SIGUSR2})
    signals_.push_back(std::make_unique<net::SignalWatcher>(loop_, number, [this] { terminate(); }));
  struct sigaction hangup{};
  if (sigaction(SIGHUP, nullptr, &hangup) == 0 && hangup.sa_handler != SIG_IGN)
    signals_.push_back(
        std::make_unique<net::SignalWatcher>(loop_, SIGHUP, [this] { reload_requested_ = true; }));
}

Handover::~Handover() { report_failure("the daemon stopped during the replacement; check its log"); }

void Handover::prepare(const model::Config& config, bool has_catalog, UniqueFd started,
                       UniqueFunction<void()> done) {
  LOG_INFO("starting a graceful replacement");
  info_.data_dir = config.data_dir;
  info_.run_dir = config.run_dir;
  info_.has_catalog = has_catalog;
  info_.logs_policy = true;
  info_.passes_udp = has_catalog;
  for (const UniqueFd& socket : net::bound_sockets())
    if (const net::Endpoint local = net::local_endpoint(socket.get()); !local.is_unix())
      info_.ports.push_back(local.address().port);
  auto on_prepared = [this, next = std::move(done)](const Result<model::RestartMessage>& response) mutable {
    prepared_ = response.ok();
    if (!prepared_)
      report_failure("the new process cannot start, so the old one keeps serving: " +
                     response.error().message);
    next();
  };
  if (!started) return launch(process_.loop(), Successor::Binary::Installed, std::move(on_prepared));
  successor_ = std::make_unique<Successor>(0, std::move(started), UniqueFd());
  request_prepare(process_.loop(), std::move(on_prepared));
}

void Handover::launch(net::Loop& loop, Successor::Binary binary, Successor::OnResponse on_prepared) {
  auto launched = Successor::launch(binary, process_.notifier().environment());
  if (!launched.ok()) return on_prepared(launched.error());
  successor_ = std::move(*launched);
  request_prepare(loop, std::move(on_prepared));
}

void Handover::request_prepare(net::Loop& loop, Successor::OnResponse on_prepared) {
  successor_->request(loop, model::RestartKind::Prepare, write_memory_file(encode(info_)),
                      [this, next = std::move(on_prepared)](Result<model::RestartMessage> response) mutable {
                        successor_reads_policy_log_ = response.ok() && response->reads_policy_log;
                        next(std::move(response));
                      });
}

void Handover::keep(Remains remains, const ApiLoop::DnsState& dns) {
  remains_ = std::move(remains);
  net::leave_bound_sockets();
  net::drop_kept_sockets();  // left over from this process's own start
  sockets_ = net::bound_sockets();
  if (auto loop = net::Loop::create("standby-dns"); loop.ok())
    standby_dns_.emplace(std::move(*loop), dns, socket_copies());
  else
    LOG_WARN("DNS queries wait for the new process", {"why", loop.error()});
  start_standby_gossip();
  feed_watchdog();
  if (remains_.policy.snapshot != nullptr)
    policy_ = std::make_unique<DrainPolicy>(loop_, *remains_.data_plane->proxy, remains_.policy,
                                            remains_.config.traces);
}

Status Handover::run() {
  MESH_TRY_STATUS(remains_.main_socket->serve_on(loop_));
  load();
  loop_.run();
  return result_;
}

// If a copy is missing, binding its address fails and reports the error.
std::vector<UniqueFd> Handover::socket_copies() const {
  std::vector<UniqueFd> copies;
  for (const UniqueFd& socket : sockets_)
    if (UniqueFd copy{fcntl(socket.get(), F_DUPFD_CLOEXEC, 0)}) copies.push_back(std::move(copy));
  return copies;
}

// Release 0.2.0 starts from the catalog cache alone.
Status Handover::check_policy_cached() const {
  if (remains_.policy.view == nullptr) return {};
  const model::Catalog& enforced = remains_.policy.view->catalog;
  if (enforced.cluster() == nullptr) return {};
  const auto cached = agent::CatalogFiles(info_.data_dir, enforced.cluster()->id).load();
  if (!cached.ok() || cached->catalog.index() > enforced.index() ||
      agent::logged_policy_hash(cached->catalog) == agent::logged_policy_hash(enforced))
    return {};
  return error(Code::Precondition,
               "the current policy could not be saved in {}, and that release would start with an older one; "
               "free some disk space and retry",
               info_.data_dir);
}

void Handover::load() {
  if (const Status cached = successor_reads_policy_log_ ? Status() : check_policy_cached(); !cached.ok())
    return roll_back(cached.error());
  successor_->request(loop_, model::RestartKind::Load, pack({socket_copies(), {}}),
                      [this](const Result<model::RestartMessage>& response) {
                        response.ok() ? start() : roll_back(response.error());
                      });
}

void Handover::start_standby_gossip() {
  if (auto loop = net::Loop::create("standby-gossip"); loop.ok())
    standby_gossip_.emplace(std::move(*loop), remains_.startup_config, socket_copies());
  else
    LOG_WARN("gossip pauses until the new process starts", {"why", loop.error()});
}

void Handover::start() {
  standby_gossip_.reset();
  successor_->request(loop_, model::RestartKind::Start, UniqueFd(),
                      [this](const Result<model::RestartMessage>& response) {
                        response.ok() ? commit(*response) : roll_back(response.error());
                      });
}

// The agent has already shut down. A new process with the binary and configuration that worked takes over.
void Handover::roll_back(const Error& reason) {
  successor_.reset();
  if (rollback_reason_) {
    result_ =
        error(Code::Internal, "the new process failed ({}) and so did the rollback ({}); the daemon exits",
              rollback_reason_->message, reason.message);
    report_failure(result_.error().message);
    return loop_.stop();
  }
  rollback_reason_ = reason;
  if (!standby_gossip_) start_standby_gossip();
  info_.config = model::encode_config(remains_.config);
  info_.name = own_process_name();
  launch(loop_, Successor::Binary::Running, [this](const Result<model::RestartMessage>& response) {
    response.ok() ? load() : roll_back(response.error());
  });
}

void Handover::commit(const model::RestartMessage& serving) {
  const pid_t pid = serving.sender.pid;
  if (serving.kind != model::RestartKind::Serving || pid <= 0)
    return roll_back(error(Code::Corrupt, "it sent an unexpected response"));
  successor_->disown();
  if (const Status passed = process_.notifier().pass_main_pid(pid); !passed.ok())
    LOG_ERROR("the service manager did not confirm the new main process", {"why", passed.error()});
  successor_->commit();
  if (reload_requested_ && successor_->was_launched()) kill(pid, SIGHUP);
  successor_.reset();
  watchdog_.stop();
  standby_dns_.reset();
  sockets_.clear();
  remains_.main_socket->disconnect_clients();
  remains_.main_socket.reset();
  LOG_INFO("replaced by a new process; draining", {"successor", pid}, {"timeout", serving.drain_timeout});
  if (policy_ == nullptr) {  // without a catalog the proxy has accepted nothing
    report({serving.sender, {}});
    return loop_.stop();
  }
  remains_.policy.release_containers();
  policy_->release_containers();
  malloc_trim(0);  // return the memory of the agent and the server
  drainer_ = std::make_unique<Drainer>(
      loop_, Drainer::Options{.proxy = *remains_.data_plane->proxy,
                              .gateway = remains_.data_plane->gateway.get(),
                              .policy = *policy_,
                              .socket_path = main_socket_path(info_.run_dir),
                              .timeout = serving.drain_timeout,
                              .on_registered = [this](const model::DaemonProcesses& all) { report(all); },
                              .on_done = [this] { loop_.stop(); }});
}

void Handover::report(const model::DaemonProcesses& processes) {
  if (rollback_reason_)
    return report_failure("the new process failed, so the previous binary and configuration keep serving: " +
                          rollback_reason_->message);
  model::RestartMessage done = model::restart_message(model::RestartKind::Done);
  done.processes = processes;
  (void)std::exchange(client_, nullptr)->send(encode(done));
}

void Handover::report_failure(const std::string& reason) {
  if (client_ == nullptr) return;
  LOG_ERROR("graceful replacement failed", {"why", reason});
  (void)std::exchange(client_, nullptr)
      ->send(encode(model::restart_message(model::RestartKind::Failed, reason)));
}

void Handover::terminate() {
  if (drainer_ != nullptr) return drainer_->stop("the process received a signal to stop");
  successor_.reset();
  loop_.stop();
}

void Handover::feed_watchdog() {
  const auto interval = process_.notifier().watchdog_interval();
  if (!interval) return;
  process_.notifier().watchdog();
  watchdog_.start_after(*interval);
}

}  // namespace mesh::daemon
