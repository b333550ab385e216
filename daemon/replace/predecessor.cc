#include "daemon/replace/predecessor.h"

#include <fcntl.h>
#include <sys/prctl.h>
#include <unistd.h>

#include <algorithm>
#include <cstdlib>

#include "agent/identity/node_files.h"
#include "daemon/https_files.h"
#include "daemon/process/memory_file.h"
#include "daemon/process/parcel.h"
#include "net/socket/kept_sockets.h"

namespace mesh::daemon {

Result<std::unique_ptr<Predecessor>> Predecessor::find() {
  if (getenv(kSuccessorVariable) == nullptr) return std::unique_ptr<Predecessor>();
  unsetenv(kSuccessorVariable);
  auto found = std::make_unique<Predecessor>();
  MESH_TRY(prepare, found->socket_.wait(model::kSuccessorStepTimeout));
  MESH_TRY(received, decode_memory_file<PredecessorInfo>(prepare.attachment.get()));
  found->info_ = std::move(received);
  if (!found->info_.name.empty()) prctl(PR_SET_NAME, found->info_.name.c_str());  // it would be "exe"
  return found;
}

Predecessor::Predecessor()
    : socket_(UniqueFd(kPredecessorDescriptor)), output_(fcntl(STDERR_FILENO, F_DUPFD_CLOEXEC, 0)) {
  fcntl(kPredecessorDescriptor, F_SETFD, FD_CLOEXEC);
  const UniqueFd log(kLogDescriptor);
  dup2(log.get(), STDERR_FILENO);
}

Predecessor::~Predecessor() {
  if (output_) dup2(output_.get(), STDERR_FILENO);
}

Status Predecessor::take_over(const model::Config& config) {
  MESH_TRY_STATUS(check(config));
  MESH_TRY(load, next_step(model::RestartKind::Prepared));
  MESH_TRY(parcel, unpack(std::move(load.attachment)));
  net::leave_bound_sockets();  // a failed start must not shut down sockets that the predecessor still uses
  net::set_kept_sockets(std::move(parcel.sockets));
  return {};
}

Status Predecessor::report_loaded() {
  const auto start = next_step(model::RestartKind::Loaded);
  // If the predecessor has died, this process is the only one left and must continue.
  return !start.ok() && start.error().code == Code::Timeout ? Status(start.error()) : Status();
}

// Polls as a draining process does, which release 0.2.0 supports too.
Result<std::vector<model::RowChange>> Predecessor::fetch_catalog(const std::string& run_dir) {
  MESH_TRY(socket, net::PacketSocket::connect(main_socket_path(run_dir)));
  if (!socket->peer_is_trusted())
    return error(Code::Denied, "{} belongs to another user", main_socket_path(run_dir));
  model::RestartMessage poll = model::restart_message(model::RestartKind::Poll);
  poll.sender = describe_this_process(0);
  poll.sender.draining_for = hours(24 * 365);  // as the oldest, it displaces no process that really drains
  MESH_TRY_STATUS(socket->send(encode(poll)));
  for (;;) {
    MESH_TRY(packet, socket->wait(model::kSuccessorStepTimeout / 2));
    MESH_TRY(response, decode<model::RestartMessage>(packet.bytes));
    if (response.kind == model::RestartKind::Stop) continue;
    MESH_TRY(update, decode_memory_file<PolicyUpdate>(packet.attachment.get()));
    return std::move(update.rows);
  }
}

Result<net::Packet> Predecessor::next_step(model::RestartKind completed) {
  model::RestartMessage message = model::restart_message(completed);
  message.reads_policy_log = true;
  MESH_TRY_STATUS(socket_.send(encode(message)));
  return socket_.wait(model::kSuccessorStepTimeout).context("while waiting for the old process");
}

Status Predecessor::check(const model::Config& config) const {
  if (config.data_dir != info_.data_dir || config.run_dir != info_.run_dir)
    return error(Code::Invalid,
                 "data_dir ({}) and run_dir ({}) cannot change in a graceful replacement; stop the daemon "
                 "and start it again",
                 info_.data_dir, info_.run_dir);
  MESH_TRY(identity, agent::NodeFiles(config.data_dir).read());
  if (config.ports.need_https_files()) MESH_TRY_STATUS(HttpsFiles::read(config.https));
  for (const std::string& address : config.http_addresses())
    MESH_TRY_STATUS(check_port(address, config.ports.http).context("ports.http"));
  for (const std::string& address : config.https_addresses())
    MESH_TRY_STATUS(check_port(address, config.ports.https).context("ports.https"));
  for (const std::string& address : config.dns_addresses())
    MESH_TRY_STATUS(check_port(address, config.ports.dns).context("ports.dns"));
  MESH_TRY_STATUS(check_port(config.bind, config.ports.gossip).context("ports.gossip"));
  MESH_TRY_STATUS(check_port(config.bind, config.ports.mesh).context("ports.mesh"));
  MESH_TRY_STATUS(check_port(config.bind, config.ports.metrics).context("ports.metrics"));
  MESH_TRY_STATUS(check_port(config.bind, config.ports.forward).context("ports.forward"));
  if (identity.record.kind != model::JoinKind::Server) return {};
  return check_port(config.bind, config.ports.rpc).context("ports.rpc");
}

// For a port that the predecessor holds, only the address can be tested.
Status Predecessor::check_port(const std::string& host, std::int32_t port) const {
  if (port == model::kPortOff) return {};
  MESH_TRY(ip, net::IpAddress::parse(host));
  const bool held = std::count(info_.ports.begin(), info_.ports.end(), static_cast<std::uint32_t>(port)) != 0;
  auto bound = net::bind_socket(net::Endpoint(ip, static_cast<std::uint16_t>(held ? 0 : port)), {});
  return bound.ok() ? Status() : Status(std::move(bound).error().context("cannot listen on {}", host));
}

Status Predecessor::report_serving(net::Loop& loop, Duration drain_timeout,
                                   UniqueFunction<void()> on_commit) {
  model::RestartMessage message = model::restart_message(model::RestartKind::Serving);
  message.sender = describe_this_process(0);
  message.drain_timeout = drain_timeout;
  (void)socket_.send(encode(message));
  // Either Commit has arrived or the predecessor has died. In both cases this process must carry on.
  return socket_.watch(loop, [this, done = std::move(on_commit)]() mutable {
    output_.reset();
    net::own_bound_sockets();
    done();
  });
}

}  // namespace mesh::daemon
