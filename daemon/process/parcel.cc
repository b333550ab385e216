#include "daemon/process/parcel.h"

#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <iterator>
#include <numeric>

#include "base/os/descriptor_channel.h"
#include "base/os/file.h"
#include "base/schema/message.h"
#include "daemon/process/memory_file.h"

namespace mesh::daemon {

#define MESH_MANIFEST_FIELDS(F)                                       \
  F(1, std::uint32_t, sockets, "Sockets", "bound ones, which come first") \
  F(2, ListOf<proxy::ConnectionState>, connections, "Connections", "") \
  F(3, bool, has_udp, "HasUDP", "the last of the sockets is a parcel of UDP sockets, which older releases close", kOmitEmpty) \
  F(4, ListOf<proxy::HandedUdpFlow>, udp_flows, "UDPFlows", "", kOmitEmpty)
struct Manifest {
  MESH_MESSAGE(Manifest, MESH_MANIFEST_FIELDS)
};
MESH_MESSAGE_TABLE(Manifest, MESH_MANIFEST_FIELDS)

namespace {

constexpr int kQueueBytes = 1 << 20;  // the kernel takes what it allows
constexpr std::size_t kDescriptorsMax = 1 << 18;

Result<std::vector<UniqueFd>> take_descriptors(int socket) {
  std::vector<UniqueFd> all;
  Bytes bytes;
  for (;;) {
    MESH_TRY(received, receive_some(socket, bytes, all, kDescriptorsMax));
    if (received != Received::Some) return all;
  }
}

}  // namespace

Result<UniqueFd> pack(Parcel parcel) {
  Manifest manifest;
  if (parcel.udp) {
    auto inner = pack({std::move(parcel.udp->sockets), {}});
    if (!inner.ok()) inner = pack({});  // the successor binds those ports again
    if (!inner.ok()) return inner;
    parcel.sockets.push_back(std::move(*inner));
    manifest.has_udp = true;
    manifest.udp_flows = std::move(parcel.udp->flows);
  }
  manifest.sockets = static_cast<std::uint32_t>(parcel.sockets.size());
  std::vector<int> descriptors{-1};
  for (const UniqueFd& socket : parcel.sockets) descriptors.push_back(socket.get());
  for (proxy::HandedConnection& connection : parcel.connections) {
    manifest.connections.push_back(std::move(connection.state));
    descriptors.push_back(connection.source.get());
    if (connection.destination) descriptors.push_back(connection.destination.get());
  }
  MESH_TRY(list, write_memory_file(encode(manifest)));
  descriptors.front() = list.get();

  int ends[2] = {-1, -1};
  if (::socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0, ends) != 0) return io_error("socketpair", errno);
  const UniqueFd in(ends[0]);
  UniqueFd out(ends[1]);
  setsockopt(in.get(), SOL_SOCKET, SO_SNDBUF, &kQueueBytes, sizeof kQueueBytes);
  for (std::span<const int> left(descriptors); !left.empty();) {
    const auto next = left.first(std::min(left.size(), kDescriptorsPerFrame));
    MESH_TRY_STATUS(send_frame(in.get(), ".", next));
    left = left.subspan(next.size());
  }
  return out;
}

Result<Parcel> unpack(UniqueFd parcel) {
  MESH_TRY(descriptors, take_descriptors(parcel.get()));
  if (descriptors.empty()) return error(Code::Corrupt, "the hot-restart state is empty");
  MESH_TRY(manifest, decode_memory_file<Manifest>(descriptors.front().get()));
  const auto count = [](std::size_t sum, const proxy::ConnectionState& state) { return sum + (state.http ? 1 : 2); };
  if (descriptors.size() != std::accumulate(manifest.connections.begin(), manifest.connections.end(), std::size_t{1} + manifest.sockets, count))
    return error(Code::Corrupt, "{} descriptors were handed over for {} sockets and {} connections", descriptors.size() - 1, manifest.sockets,
                 manifest.connections.size());
  Parcel out;
  auto next = descriptors.begin() + 1;
  for (std::uint32_t n = 0; n < manifest.sockets; ++n) out.sockets.push_back(std::move(*next++));
  if (manifest.has_udp && !out.sockets.empty()) {
    auto inner = take_descriptors(out.sockets.back().get());
    out.sockets.pop_back();
    out.udp = proxy::HandedUdp{std::move(manifest.udp_flows)};
    if (inner.ok() && !inner->empty()) std::move(inner->begin() + 1, inner->end(), std::back_inserter(out.udp->sockets));  // after its manifest
  }
  for (proxy::ConnectionState& state : manifest.connections) {
    UniqueFd source = std::move(*next++);
    UniqueFd destination = state.http ? UniqueFd() : std::move(*next++);
    out.connections.push_back({std::move(state), std::move(source), std::move(destination)});
  }
  return out;
}

}  // namespace mesh::daemon
