#include "daemon/netns/request_socket.h"

#include <sys/socket.h>

#include "base/text/json.h"

namespace mesh::netns {
namespace {

constexpr std::size_t kReplyMessageBytesMax = 600;  // fits a packet even if every byte is escaped

std::string reply_text(const Status& status) {
  std::string verdict = "ok";
  std::string message;
  if (!status.ok()) {
    verdict = status.error().code == Code::Unavailable ? "pending" : "failed";
    message = status.error().message.substr(0, kReplyMessageBytesMax);
  }
  return json_text(JsonValue(JsonMembers{{"Status", JsonValue(verdict)}, {"Message", JsonValue(message)}}));
}

}  // namespace

Status RequestSocket::listen(const std::string& path) {
  MESH_TRY(socket, net::listen_for_packets(path));
  listener_ = std::move(socket);
  MESH_TRY(watch, net::Readable::watch(loop_, listener_.get(), [this] { accept(); }));
  connections_ = std::move(watch);
  return {};
}

void RequestSocket::accept() {
  UniqueFd fd(accept4(listener_.get(), nullptr, nullptr, SOCK_CLOEXEC | SOCK_NONBLOCK));
  ucred peer{};
  socklen_t size = sizeof peer;
  if (!fd || getsockopt(fd.get(), SOL_SOCKET, SO_PEERCRED, &peer, &size) != 0 || peer.uid != 0) return;
  if (clients_.size() >= kRequestClientsMax) clients_.pop_front();
  const auto client = clients_.emplace(clients_.end(), std::move(fd));
  if (!client->watch(loop_, [this, client] { on_readable(client); }).ok()) clients_.erase(client);
}

void RequestSocket::on_readable(std::list<net::PacketSocket>::iterator client) {
  const auto packet = client->receive();
  if (packet.ok() && !packet->has_value()) return;
  if (packet.ok()) (void)client->send(reply_text(handler_((*packet)->bytes)));
  clients_.erase(client);
}

}  // namespace mesh::netns
