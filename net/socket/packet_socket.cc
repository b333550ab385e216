#include "net/socket/packet_socket.h"

#include <poll.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>

#include "base/clock.h"
#include "base/os/descriptor_channel.h"
#include "net/socket/socket_access.h"
#include "net/socket/sockets.h"

namespace mesh::net {
namespace {

Result<UniqueFd> open_packet_socket(const std::string& path) {
  if (path.size() > kUnixPathBytesMax)
    return error(Code::Invalid, "socket path {} is longer than {} bytes", path, kUnixPathBytesMax);
  UniqueFd fd(::socket(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC | SOCK_NONBLOCK, 0));
  if (!fd) return socket_error("socket", errno);
  return fd;
}

}  // namespace

Result<UniqueFd> listen_for_packets(const std::string& path, mode_t mode) {
  MESH_TRY(fd, open_packet_socket(path));
  const SocketName name = to_socket_name(UnixPath{path});
  unlink_socket(path);
  // bind() gives the file the mode of the socket.
  if (::fchmod(fd.get(), mode) != 0 || ::bind(fd.get(), name.get(), name.size) != 0 ||
      ::listen(fd.get(), SOMAXCONN) != 0)
    return socket_error(path, errno);
  return fd;
}

Result<std::unique_ptr<PacketSocket>> PacketSocket::connect(const std::string& path) {
  MESH_TRY(fd, open_packet_socket(path));
  const SocketName name = to_socket_name(UnixPath{path});
  if (::connect(fd.get(), name.get(), name.size) == 0) return std::make_unique<PacketSocket>(std::move(fd));
  if (errno == ENOENT || errno == ECONNREFUSED)
    return error(Code::Unavailable, "no process listens on {}", path);
  return socket_error(path, errno);
}

Status PacketSocket::send(ByteView bytes, int attachment) {
  // The leading byte tells an empty packet from the end of the connection.
  return send_frame(socket_.get(), Bytes(1, '\0').append(bytes),
                    std::span(&attachment, attachment < 0 ? 0U : 1U));
}

Result<std::optional<Packet>> PacketSocket::receive() {
  Bytes bytes;
  std::vector<UniqueFd> descriptors;
  auto received = receive_some(socket_.get(), bytes, descriptors, 1);
  // A peer that closes with unread input causes one ECONNRESET. Its packets are still queued behind it.
  if (!received.ok() && received.error().code != Code::Invalid)
    received = receive_some(socket_.get(), bytes, descriptors, 1);
  if (!received.ok()) return received.error();
  if (*received == Received::End) return error(Code::Unavailable, "the other process closed the connection");
  if (*received == Received::Nothing) return std::optional<Packet>();
  return std::optional(
      Packet{bytes.substr(1), descriptors.empty() ? UniqueFd() : std::move(descriptors.front())});
}

Result<Packet> PacketSocket::wait(Duration timeout) {
  const MonoTime start = mono_now();
  for (;;) {
    MESH_TRY(packet, receive());
    if (packet) return std::move(*packet);
    const Duration left = timeout - (mono_now() - start);
    if (left <= Duration{}) return error(Code::Timeout, "no response within {} ms", to_millis(timeout));
    pollfd wanted{socket_.get(), POLLIN, 0};
    (void)::poll(&wanted, 1, static_cast<int>(to_millis(std::min<Duration>(left, hours(1)))) + 1);
  }
}

void PacketSocket::stop_receiving() { (void)::shutdown(socket_.get(), SHUT_RD); }

Status PacketSocket::watch(Loop& loop, UniqueFunction<void()> on_readable) {
  readable_.reset();
  MESH_TRY(readable, Readable::watch(loop, socket_.get(), std::move(on_readable)));
  readable_ = std::move(readable);
  return {};
}

bool PacketSocket::peer_is_trusted() const {
  ucred peer{};
  socklen_t size = sizeof peer;
  if (getsockopt(socket_.get(), SOL_SOCKET, SO_PEERCRED, &peer, &size) != 0) return false;
  return peer.uid == 0 || peer.uid == geteuid();
}

}  // namespace mesh::net
