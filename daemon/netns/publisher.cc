#include "daemon/netns/publisher.h"

#include <fcntl.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/telemetry/log.h"
#include "daemon/process/memory_file.h"

namespace mesh::netns {
namespace {

using agent::containers::SidecarRequests;

// The agent chooses the descriptor. Only memory files support seals, and reading one cannot block.
Result<SidecarRequests> read_sidecar_requests(const UniqueFd& file) {
  constexpr std::size_t kBytesMax = agent::containers::kSidecarRequestBytesMax;
  struct stat status{};
  if (fcntl(file.get(), F_GET_SEALS) < 0 || fstat(file.get(), &status) != 0 ||
      static_cast<std::size_t>(status.st_size) > kBytesMax)
    return error(Code::Invalid, "expected a memory file of at most {} bytes", kBytesMax);
  Bytes bytes(static_cast<std::size_t>(status.st_size), '\0');
  if (pread(file.get(), bytes.data(), bytes.size(), 0) != status.st_size)
    return error(Code::Corrupt, "the memory file is truncated");
  MESH_TRY(requests, decode<SidecarRequests>(bytes, {.size_max = kBytesMax, .memory_max = 16 * kBytesMax}));
  if (requests.sidecars.size() > agent::containers::kSidecarRequestsMax)
    return error(Code::Overloaded, "there are more than {} requests", agent::containers::kSidecarRequestsMax);
  return requests;
}

}  // namespace

Publisher::Publisher(net::Loop& loop, uid_t user, UniqueFunction<void()> on_reload,
                     UniqueFunction<void(SidecarRequests)> on_requests)
    : loop_(loop), user_(user), on_reload_(std::move(on_reload)), on_requests_(std::move(on_requests)) {}

Status Publisher::listen(const std::string& path) {
  if (net::PacketSocket::connect(path).ok())
    return error(Code::Conflict, "another meshd-netns is listening on {}; stop it first", path);
  // accept() checks the user. chmod() would follow a symbolic link that the agent could put at the path.
  const mode_t mask = umask(0);
  auto socket = net::listen_for_packets(path, 0666);
  umask(mask);
  if (!socket.ok()) return socket.error();
  listener_ = std::move(*socket);
  MESH_TRY(watch, net::Readable::watch(loop_, listener_.get(), [this] { accept(); }));
  connections_ = std::move(watch);
  return {};
}

void Publisher::accept() {
  UniqueFd fd(accept4(listener_.get(), nullptr, nullptr, SOCK_CLOEXEC | SOCK_NONBLOCK));
  ucred peer{};
  socklen_t size = sizeof peer;
  if (!fd || getsockopt(fd.get(), SOL_SOCKET, SO_PEERCRED, &peer, &size) != 0) return;
  if ((peer.uid != 0 && peer.uid != user_) || clients_.size() >= kNetnsClientsMax) {
    LOG_WARN("rejected a client", {"uid", peer.uid}, {"allowed_uid", user_}, {"clients", clients_.size()});
    return;
  }
  const auto client = clients_.emplace(clients_.end(), std::move(fd));
  if (!client->socket.watch(loop_, [this, client] { on_readable(client); }).ok()) clients_.erase(client);
  request_reload();
}

void Publisher::on_readable(std::list<Client>::iterator client) {
  const auto packet = client->socket.receive();
  if (!packet.ok()) {
    clients_.erase(client);
  } else if (packet->has_value() && (*packet)->attachment) {
    auto requests = read_sidecar_requests((*packet)->attachment);
    if (!requests.ok()) LOG_WARN("rejected the agent's sidecar requests", {"error", requests.error()});
    on_requests_(requests.ok() ? std::move(*requests) : SidecarRequests());
  } else if (packet->has_value()) {
    client->up_to_date = false;
    request_reload();
  }
}

void Publisher::request_reload() {
  if (!std::exchange(reload_pending_, true)) reload_timer_.start_at(next_reload_);
}

void Publisher::reload() {
  on_reload_();
  reload_pending_ = false;
  next_reload_ = mono_now() + kNetnsReloadIntervalMin;
  flush();
}

void Publisher::publish(const agent::containers::State& state, std::map<std::uint64_t, int> descriptors) {
  descriptors_ = std::move(descriptors);
  Bytes encoded = encode(state);
  if (state_ == encoded) return;
  state_ = std::move(encoded);
  for (Client& client : clients_) client.up_to_date = false;
  flush();
}

void Publisher::flush() {
  if (reload_pending_) return;  // an agent must not receive a state that predates its configuration
  for (Client& client : clients_) {
    if (client.up_to_date || !state_) continue;
    client.up_to_date = update(client, *state_).ok();
    if (!client.up_to_date) retry_timer_.start_after(milliseconds(10));
  }
}

Status Publisher::update(Client& client, ByteView state) {
  using agent::containers::PacketHeader;
  std::erase_if(client.sent, [this](std::uint64_t id) { return !descriptors_.contains(id); });
  for (const auto& [id, descriptor] : descriptors_) {
    if (client.sent.contains(id)) continue;
    MESH_TRY_STATUS(client.socket.send(encode(PacketHeader{id}), descriptor));
    client.sent.insert(id);
  }
  MESH_TRY(file, daemon::write_memory_file(state));
  return client.socket.send(encode(PacketHeader{}), file.get());
}

}  // namespace mesh::netns
