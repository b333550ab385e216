#include "net/socket/flow_socket.h"

#include <linux/sock_diag.h>

#include <array>
#include <cerrno>

#include "base/check.h"
#include "base/os/uninitialized.h"
#include "net/socket/sockets.h"

namespace mesh::net {
namespace {

constexpr std::size_t kFlowReadBatchMax = 16;
constexpr std::size_t kFlowSlotBytes = 65'535;
constexpr int kFlowReceiveBufferBytes = 1 << 20;

FlowSocket::Loss flow_loss_of(int failure) {
  if (failure == ECONNREFUSED) return FlowSocket::Loss::Refused;
  if (failure == EMSGSIZE) return FlowSocket::Loss::TooLarge;
  if (failure == EAGAIN || failure == ENOBUFS || failure == ENOMEM) return FlowSocket::Loss::Overflow;
  return FlowSocket::Loss::Unreachable;
}

}  // namespace

Status FlowSocket::open(UniqueFd socket) {
  socket_ = std::move(socket);
  setsockopt(socket_.get(), SOL_SOCKET, SO_RCVBUF, &kFlowReceiveBufferBytes, sizeof kFlowReceiveBufferBytes);
  return watch();
}

// Also after each ICMP error, because libuv stops watching a descriptor that has one.
Status FlowSocket::watch() {
  readable_.reset();
  MESH_TRY(readable, Readable::watch(loop_, socket_.get(), [this] { receive(); }));
  readable_ = std::move(readable);
  return {};
}

Address FlowSocket::local() const { return local_endpoint(socket_.get()).address(); }

// ECONNREFUSED concerns an earlier datagram, so the current one is sent again. sendmmsg() discards an error
// that follows a success. If that error does not recur, it was such a refusal.
void FlowSocket::send(std::span<const ByteView> datagrams) {
  CHECK(datagrams.size() <= kFlowSendBatchMax);
  MESH_UNINITIALIZED std::array<iovec, kFlowSendBatchMax> pieces;
  MESH_UNINITIALIZED std::array<mmsghdr, kFlowSendBatchMax> messages;
  for (std::size_t i = 0; i < datagrams.size(); ++i) {
    pieces[i] = {const_cast<char*>(datagrams[i].data()), datagrams[i].size()};
    messages[i] = {};
    messages[i].msg_hdr.msg_iov = &pieces[i];
    messages[i].msg_hdr.msg_iovlen = 1;
  }
  bool had_error = false;
  int previous = 0;  // the result of the last call
  for (std::size_t next = 0; next < datagrams.size();) {
    const auto left = static_cast<unsigned>(datagrams.size() - next);
    const int sent = sendmmsg(socket_.get(), &messages[next], left, MSG_DONTWAIT | MSG_NOSIGNAL);
    const int failure = sent > 0 ? 0 : errno;
    if (failure != 0 || previous > 0) {
      had_error = true;
      observer_.on_lost(failure == 0 ? Loss::Refused : flow_loss_of(failure), 1);
    }
    if (sent > 0)
      next += static_cast<std::size_t>(sent);
    else if (failure != ECONNREFUSED || previous < 0)
      ++next;
    previous = sent;
  }
  if (had_error) (void)watch();
}

void FlowSocket::receive() {
  thread_local const auto buffer = std::make_unique_for_overwrite<char[]>(kFlowReadBatchMax * kFlowSlotBytes);
  std::array<iovec, kFlowReadBatchMax> pieces;
  std::array<mmsghdr, kFlowReadBatchMax> messages{};
  for (std::size_t i = 0; i < kFlowReadBatchMax; ++i) {
    pieces[i] = {buffer.get() + (i * kFlowSlotBytes), kFlowSlotBytes};
    messages[i].msg_hdr.msg_iov = &pieces[i];
    messages[i].msg_hdr.msg_iovlen = 1;
  }
  const int count = recvmmsg(socket_.get(), messages.data(), kFlowReadBatchMax, MSG_DONTWAIT, nullptr);
  if (count < 0) {
    if (errno != EAGAIN) observer_.on_lost(flow_loss_of(errno), 1);
    (void)watch();
    return;
  }
  std::array<ByteView, kFlowReadBatchMax> datagrams;
  for (int i = 0; i < count; ++i)
    datagrams[i] = {static_cast<const char*>(pieces[i].iov_base), messages[i].msg_len};
  observer_.on_datagrams(std::span(datagrams).first(static_cast<std::size_t>(count)));
  if (count > 1) count_overflow();
}

void FlowSocket::count_overflow() {
  std::array<std::uint32_t, SK_MEMINFO_VARS> memory{};
  socklen_t size = sizeof memory;
  if (getsockopt(socket_.get(), SOL_SOCKET, SO_MEMINFO, memory.data(), &size) != 0) return;
  const std::uint32_t more = memory[SK_MEMINFO_DROPS] - std::exchange(overflowed_, memory[SK_MEMINFO_DROPS]);
  if (more != 0) observer_.on_lost(Loss::Overflow, more);
}

}  // namespace mesh::net
