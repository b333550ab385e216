#include "net/socket/flow_socket.h"

#include <linux/sock_diag.h>
#include <poll.h>
#include <sys/socket.h>

#include <algorithm>
#include <array>
#include <cerrno>

#include "base/check.h"
#include "base/os/uninitialized.h"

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

Status FlowSocket::open(int socket, std::atomic<std::uint32_t>& overflowed) {
  socket_ = socket;
  overflowed_ = &overflowed;
  setsockopt(socket_, SOL_SOCKET, SO_RCVBUF, &kFlowReceiveBufferBytes, sizeof kFlowReceiveBufferBytes);
  return watch();
}

// Also after each ICMP error, because libuv stops watching a descriptor that has one.
Status FlowSocket::watch() {
  readable_.reset();
  MESH_TRY(readable, Readable::watch(loop_, socket_, [this] { receive(); }));
  readable_ = std::move(readable);
  return {};
}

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
    const int sent = sendmmsg(socket_, &messages[next], left, MSG_DONTWAIT | MSG_NOSIGNAL);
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

void FlowSocket::resume() {
  if (readable_ == nullptr) (void)watch();
}

void FlowSocket::receive() {
  if (!observer_.wants_datagrams()) return readable_.reset();
  thread_local const auto buffer = std::make_unique_for_overwrite<char[]>(kFlowReadBatchMax * kFlowSlotBytes);
  std::array<iovec, kFlowReadBatchMax> pieces;
  std::array<mmsghdr, kFlowReadBatchMax> messages{};
  for (std::size_t i = 0; i < kFlowReadBatchMax; ++i) {
    pieces[i] = {buffer.get() + (i * kFlowSlotBytes), kFlowSlotBytes};
    messages[i].msg_hdr.msg_iov = &pieces[i];
    messages[i].msg_hdr.msg_iovlen = 1;
  }
  const int count = recvmmsg(socket_, messages.data(), kFlowReadBatchMax, MSG_DONTWAIT, nullptr);
  if (count < 0) {
    if (errno != EAGAIN) observer_.on_lost(flow_loss_of(errno), 1);
    (void)watch();
    return;
  }
  std::array<ByteView, kFlowReadBatchMax> datagrams;
  for (int i = 0; i < count; ++i)
    datagrams[i] = {static_cast<const char*>(pieces[i].iov_base), messages[i].msg_len};
  observer_.on_datagrams(std::span(datagrams).first(static_cast<std::size_t>(count)));
  const std::uint32_t more = count > 1 ? new_overflows(socket_, *overflowed_) : 0;
  if (more != 0) observer_.on_lost(Loss::Overflow, more);
}

std::vector<std::size_t> readable_sockets(std::span<const int> sockets) {
  std::vector<pollfd> polled;
  polled.reserve(sockets.size());
  for (const int socket : sockets) polled.push_back({.fd = socket, .events = POLLIN, .revents = 0});
  const bool failed = ::poll(polled.data(), polled.size(), 0) < 0;
  std::vector<std::size_t> readable;
  for (std::size_t n = 0; n < polled.size(); ++n)
    if (failed || polled[n].revents != 0) readable.push_back(n);
  return readable;
}

std::uint64_t discard_datagrams(int socket, std::atomic<std::uint32_t>& overflowed) {
  std::array<mmsghdr, 256> messages{};
  int count = recvmmsg(socket, messages.data(), messages.size(), MSG_DONTWAIT, nullptr);
  // The first call may only have returned an ICMP error.
  if (count < 0) count = recvmmsg(socket, messages.data(), messages.size(), MSG_DONTWAIT, nullptr);
  return static_cast<std::uint64_t>(std::max(count, 0)) + new_overflows(socket, overflowed);
}

std::uint32_t new_overflows(int socket, std::atomic<std::uint32_t>& overflowed) {
  std::uint32_t before = overflowed;
  std::array<std::uint32_t, SK_MEMINFO_VARS> memory{};
  socklen_t size = sizeof memory;
  if (getsockopt(socket, SOL_SOCKET, SO_MEMINFO, memory.data(), &size) != 0) return 0;
  const std::uint32_t total = memory[SK_MEMINFO_DROPS];
  return overflowed.compare_exchange_strong(before, total) ? total - before : 0;
}

}  // namespace mesh::net
