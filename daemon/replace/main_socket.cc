#include "daemon/replace/main_socket.h"

#include <sys/socket.h>

#include <algorithm>
#include <cerrno>

#include "agent/proxy/usage/api_meter.h"
#include "base/telemetry/log.h"
#include "daemon/process/memory_file.h"
#include "daemon/process/parcel.h"

namespace mesh::daemon {

Status MainSocket::serve_on(net::Loop& loop) {
  loop_ = &loop;
  accept_retry_ = std::make_unique<net::Timer>(loop, [this] { (void)watch_listener(); });
  for (auto client = clients_.begin(); client != clients_.end(); ++client)
    MESH_TRY_STATUS(client->socket->watch(loop, [this, client] { on_readable(client); }));
  return watch_listener();
}

Status MainSocket::watch_listener() {
  MESH_TRY(watcher, net::Readable::watch(*loop_, listener_.get(), [this] { accept_clients(); }));
  acceptable_ = std::move(watcher);
  return {};
}

void MainSocket::accept_clients() {
  while (UniqueFd fd{::accept4(listener_.get(), nullptr, nullptr, SOCK_CLOEXEC | SOCK_NONBLOCK)}) {
    auto socket = std::make_unique<net::PacketSocket>(std::move(fd));
    if (!socket->peer_is_trusted() || clients_.size() >= kMainSocketClientsMax) continue;
    const auto client = clients_.insert(clients_.end(), Client{std::move(socket)});
    if (!client->socket->watch(*loop_, [this, client] { on_readable(client); }).ok()) clients_.erase(client);
  }
  if (errno == EAGAIN) return;
  acceptable_.reset();  // out of descriptors: do not spin
  accept_retry_->start_after(seconds(1));
}

void MainSocket::disconnect_clients() {
  accept_clients();
  for (auto client = clients_.begin(); client != clients_.end();) {
    client->socket->stop_receiving();
    on_readable(client++);
  }
  clients_.clear();
}

void MainSocket::on_readable(Clients::iterator client) {
  while (client->socket != nullptr) {
    auto received = receive_restart_packet(*client->socket);
    if (!received.ok()) break;
    auto& packet = *received;
    if (!packet) return;
    // Keep reading after a failure: a process that has exited may have left connections in the queue.
    const Status handled = handle(*client, std::move(*packet));
    if (!handled.ok()) LOG_DEBUG("a request on main.sock failed", {"why", handled.error()});
  }
  clients_.erase(client);
  if (clients_.empty()) export_ = PolicyExport();
}

Status MainSocket::handle(Client& client, RestartPacket packet) {
  switch (packet.message.kind) {
    case model::RestartKind::List: {
      model::RestartMessage response = model::restart_message(model::RestartKind::Done);
      response.processes = processes();
      return client.socket->send(encode(response));
    }
    case model::RestartKind::Restart:
      // A request can wait long for a descriptor. If its sender has given up, nobody expects the restart.
      // A sender that is still there gets the error only from disconnect_clients().
      if (!client.socket->receive().ok())
        return client.socket->send(encode(model::restart_message(
            model::RestartKind::Failed, "another replacement is in progress; retry when it has finished")));
      client.socket->unwatch();
      options_.on_restart(std::move(client.socket), std::move(packet.attachment));
      return {};
    case model::RestartKind::Poll:
      return answer_poll(client, packet.message);
    case model::RestartKind::QuotaCounts: {
      MESH_TRY(batch, decode_memory_file<model::QuotaBatch>(packet.attachment.get()));
      options_.proxy.api_meter().inherit(std::move(batch));
      return {};
    }
    case model::RestartKind::Calls: {
      MESH_TRY(calls, decode_memory_file<model::CallActivities>(packet.attachment.get()));
      client.calls = std::move(calls);
      client.calls_reported_at = loop_->now();
      return {};
    }
    case model::RestartKind::Connections: {
      auto parcel = unpack(std::move(packet.attachment));
      if (parcel.ok() && parcel->udp) options_.proxy.adopt_udp(std::move(*parcel->udp));
      if (parcel.ok())
        options_.proxy.adopt(std::move(parcel->connections));
      else
        LOG_ERROR("connections from a draining process were lost", {"why", parcel.error()});
      return {};
    }
    default:
      return client.socket->send(
          encode(model::restart_message(model::RestartKind::Failed, "unexpected request")));
  }
}

Status MainSocket::answer_poll(Client& client, const model::RestartMessage& poll) {
  if (!client.draining) client.draining_since = loop_->now() - poll.sender.draining_for;
  client.draining = poll.sender;
  const auto newer = std::count_if(clients_.begin(), clients_.end(), [&client](const Client& other) {
    return other.draining && other.draining_since > client.draining_since;
  });
  if (static_cast<std::size_t>(newer) >= options_.draining_max)
    MESH_TRY_STATUS(client.socket->send(
        encode(model::restart_message(model::RestartKind::Stop, "restart.max_draining was exceeded"))));
  const PolicyState policy = options_.policy();
  // Without a response the draining process polls again, and eventually closes its connections.
  MESH_TRY_STATUS(export_.refresh(policy));
  for (const std::string& service : poll.services) policy.view->use(model::Topic::service(service));
  model::RestartMessage response = model::restart_message(model::RestartKind::Policy);
  response.policy_version = export_.version();
  response.wants_calls = loop_->now() < calls_wanted_until_;
  if (poll.policy_version == 0) response.processes = processes();
  return client.socket->send(encode(response),
                             poll.policy_version == export_.version() ? -1 : export_.file());
}

std::vector<model::CallActivity> MainSocket::watch_inherited_calls() {
  constexpr Duration kReportAgeMax = milliseconds(500);
  const MonoTime now = loop_->now();
  calls_wanted_until_ = now + model::kDrainWatchTime;
  std::vector<model::CallActivity> all;
  for (const Client& client : clients_) {
    if (client.calls_reported_at && now - *client.calls_reported_at <= kReportAgeMax)
      all.insert(all.end(), client.calls.workers.begin(), client.calls.workers.end());
    else if (client.draining)
      all.push_back({.unattributed = client.draining->connections});
  }
  return all;
}

model::DaemonProcesses MainSocket::processes() const {
  model::DaemonProcesses all{describe_this_process(options_.proxy.open_connections()), {}};
  for (const Client& client : clients_)
    if (client.draining) all.draining.push_back(*client.draining);
  std::sort(all.draining.begin(), all.draining.end(),
            [](const auto& a, const auto& b) { return a.draining_for > b.draining_for; });
  return all;
}

}  // namespace mesh::daemon
