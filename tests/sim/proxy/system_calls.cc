// The C library's functions for time, random bytes and sockets, defined over the simulated kernel. The
// program's definitions take precedence over the library's, also for calls from libuv.
#include <dlfcn.h>
#include <liburing.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <sys/ioctl.h>
#include <sys/syscall.h>
#include <sys/uio.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstdarg>
#include <cstring>
#include <ctime>

#include "tests/sim/proxy/kernel.h"

// The assembler name avoids a conflict with the headers' declarations and their fortified variants.
#define REPLACE(type, name, parameters)                   \
  extern "C" type simulated_##name parameters asm(#name); \
  extern "C" type simulated_##name parameters

// The definition that REPLACE hides.
#define ORIGINAL(name)                                                                               \
  ([] {                                                                                              \
    static const auto next = reinterpret_cast<decltype(&simulated_##name)>(dlsym(RTLD_NEXT, #name)); \
    return next;                                                                                     \
  }())

namespace mesh::proxy_sim {
namespace {

constexpr Duration kMonotonicStart = seconds(1000);
constexpr Duration kWallStart = seconds(1'800'000'000);

Kernel& kernel() { return *Kernel::current(); }

Kernel::File* file_of(int descriptor) {
  return Kernel::current() == nullptr ? nullptr : kernel().find(descriptor);
}

Socket& socket_of(int descriptor) {
  const Kernel::File* const file = file_of(descriptor);
  if (file == nullptr || file->socket == nullptr) sim::violation("descriptor {} is not a socket", descriptor);
  return *file->socket;
}

template <class Result>
Result with_errno(Result result) {
  if (result >= 0) return result;
  errno = static_cast<int>(-result);
  return -1;
}

template <class Value>
int copy_out(const Value& value, void* out, socklen_t* size) {
  *size = std::min<socklen_t>(*size, sizeof value);
  std::memcpy(out, &value, *size);
  return 0;
}

int copy_address(SocketAddress address, sockaddr* out, socklen_t* size) {
  return copy_out(sockaddr_in{AF_INET, htons(address.port), {htonl(address.ip)}, {}}, out, size);
}

SocketAddress parse_address(const sockaddr* address) {
  const auto* in = reinterpret_cast<const sockaddr_in*>(address);
  return {ntohl(in->sin_addr.s_addr), ntohs(in->sin_port)};
}

ssize_t write_pieces(int descriptor, std::span<const iovec> pieces) {
  Bytes joined;
  for (const iovec& piece : pieces)
    if (joined.size() < kernel().network.buffer_bytes)
      joined.append(static_cast<const char*>(piece.iov_base), piece.iov_len);
  return with_errno(socket_of(descriptor).write(joined));
}

// The proxy derives the size of its writes from these.
tcp_info connection_info(const Socket& socket) {
  tcp_info info{};
  info.tcpi_state = socket.is_connected() ? TCP_ESTABLISHED : TCP_CLOSE;
  if (!socket.is_connected()) return info;
  info.tcpi_rtt = static_cast<std::uint32_t>(2 * socket.path()->delay / microseconds(1));
  info.tcpi_snd_mss = 1024;
  info.tcpi_snd_cwnd = static_cast<std::uint32_t>(kernel().network.buffer_bytes / info.tcpi_snd_mss);
  return info;
}

}  // namespace

// ---- time, random bytes and threads ----

REPLACE(int, clock_gettime, (clockid_t clock, timespec* out)) {
  if (Kernel::current() == nullptr) return ORIGINAL(clock_gettime)(clock, out);
  const Duration time =
      kernel().network.clock.now() + (clock == CLOCK_REALTIME ? kWallStart : kMonotonicStart);
  *out = {time.count() / 1'000'000'000, time.count() % 1'000'000'000};
  return 0;
}

REPLACE(ssize_t, getrandom, (void* out, std::size_t size, unsigned flags)) {
  if (Kernel::current() == nullptr) return ORIGINAL(getrandom)(out, size, flags);
  std::generate_n(static_cast<char*>(out), size,
                  [] { return static_cast<char>(kernel().network.rng.next()); });
  return static_cast<ssize_t>(size);
}

// A WorkerPool without threads runs its tasks on the caller's.
REPLACE(int, pthread_create, (pthread_t*, const pthread_attr_t*, void* (*)(void*), void*)) { return EAGAIN; }

// ---- descriptors ----

REPLACE(int, eventfd, (unsigned, int)) { return kernel().open(nullptr); }

REPLACE(int, epoll_create1, (int)) { return kernel().open(nullptr); }

REPLACE(int, epoll_ctl, (int, int operation, int descriptor, epoll_event* event)) {
  return with_errno(kernel().epoll_control(operation, descriptor, event));
}

REPLACE(int, epoll_wait, (int, epoll_event* events, int size, int timeout_ms)) {
  if (timeout_ms < 0) sim::violation("the event loop waits without a timeout");
  return kernel().epoll_wait({events, static_cast<std::size_t>(size)}, milliseconds(timeout_ms));
}

REPLACE(int, epoll_pwait, (int epoll, epoll_event* events, int size, int timeout_ms, const sigset_t*)) {
  return simulated_epoll_wait(epoll, events, size, timeout_ms);
}

// The proxy polls only single sockets, and never waits.
REPLACE(int, poll, (pollfd * asked, nfds_t count, int timeout_ms)) {
  if (count != 1 || file_of(asked->fd) == nullptr) return ORIGINAL(poll)(asked, count, timeout_ms);
  asked->revents = static_cast<short>(socket_of(asked->fd).poll() & (asked->events | POLLERR | POLLHUP));
  return asked->revents != 0 ? 1 : 0;
}

REPLACE(int, close, (int descriptor)) {
  if (file_of(descriptor) == nullptr) return ORIGINAL(close)(descriptor);
  kernel().close(descriptor);
  return 0;
}

// libuv closes descriptors in this way, and later versions try io_uring.
REPLACE(long, syscall, (long number, ...)) {
  va_list list;
  va_start(list, number);
  std::array<long, 6> words;
  for (long& word : words) word = va_arg(list, long);
  va_end(list);
  if (number == SYS_close) return simulated_close(static_cast<int>(words[0]));
  if (number == SYS_io_uring_setup) return with_errno(-ENOSYS);
  return ORIGINAL(syscall)(number, words[0], words[1], words[2], words[3], words[4], words[5]);
}

REPLACE(int, ioctl, (int descriptor, unsigned long request, ...)) {
  va_list list;
  va_start(list, request);
  void* const argument = va_arg(list, void*);
  va_end(list);
  if (file_of(descriptor) == nullptr) return ORIGINAL(ioctl)(descriptor, request, argument);
  if (request == TIOCOUTQ)
    *static_cast<int*>(argument) = static_cast<int>(socket_of(descriptor).unacknowledged());
  return 0;
}

// ---- connections ----

REPLACE(int, socket, (int family, int, int)) {
  return family == AF_INET ? kernel().open(&kernel().network.open()) : with_errno(-EAFNOSUPPORT);
}

REPLACE(int, bind, (int descriptor, const sockaddr* address, socklen_t)) {
  socket_of(descriptor).local = parse_address(address);
  return 0;
}

REPLACE(int, listen, (int descriptor, int)) {
  socket_of(descriptor).listen();
  return 0;
}

REPLACE(int, accept4, (int descriptor, sockaddr*, socklen_t*, int)) {
  Socket* const accepted = socket_of(descriptor).accept();
  return accepted != nullptr ? kernel().open(accepted) : with_errno(-EAGAIN);
}

REPLACE(int, connect, (int descriptor, const sockaddr* address, socklen_t)) {
  socket_of(descriptor).connect(parse_address(address));
  return with_errno(-EINPROGRESS);
}

REPLACE(int, shutdown, (int descriptor, int)) { return with_errno(socket_of(descriptor).shutdown_write()); }

REPLACE(int, getsockname, (int descriptor, sockaddr* out, socklen_t* size)) {
  return copy_address(socket_of(descriptor).local, out, size);
}

REPLACE(int, getpeername, (int descriptor, sockaddr* out, socklen_t* size)) {
  if (descriptor < 0) return with_errno(-EBADF);
  const Socket& socket = socket_of(descriptor);
  return socket.is_connected() ? copy_address(socket.remote, out, size) : with_errno(-ENOTCONN);
}

REPLACE(int, setsockopt, (int descriptor, int level, int option, const void* value, socklen_t)) {
  if (descriptor < 0) return with_errno(-EBADF);
  Socket& socket = socket_of(descriptor);
  if (level == SOL_SOCKET && option == SO_LINGER)
    socket.resets_on_close = static_cast<const linger*>(value)->l_onoff != 0;
  return 0;
}

REPLACE(int, getsockopt, (int descriptor, int level, int option, void* out, socklen_t* size)) {
  if (descriptor < 0) return with_errno(-EBADF);
  Socket& socket = socket_of(descriptor);
  if (level == SOL_SOCKET && option == SO_ERROR) return copy_out(socket.take_error(), out, size);
  if (level == IPPROTO_TCP && option == TCP_INFO) return copy_out(connection_info(socket), out, size);
  return with_errno(-ENOPROTOOPT);
}

// ---- data ----

REPLACE(ssize_t, read, (int descriptor, void* out, std::size_t size)) {
  Kernel::File* const file = file_of(descriptor);
  if (file == nullptr) return ORIGINAL(read)(descriptor, out, size);
  if (file->socket == nullptr) {
    if (file->counter == 0) return with_errno(-EAGAIN);
    *static_cast<std::uint64_t*>(out) = std::exchange(file->counter, 0);
    return sizeof file->counter;
  }
  const std::size_t count = file->socket->readable().copy(static_cast<char*>(out), size);
  if (count == 0) return with_errno(file->socket->read_status());
  file->socket->consume(count);
  return static_cast<ssize_t>(count);
}

REPLACE(ssize_t, write, (int descriptor, const void* data, std::size_t size)) {
  Kernel::File* const file = file_of(descriptor);
  if (file == nullptr) return ORIGINAL(write)(descriptor, data, size);
  if (file->socket != nullptr) return with_errno(file->socket->write({static_cast<const char*>(data), size}));
  ++file->counter;
  kernel().network.agents_have_events = true;
  return static_cast<ssize_t>(size);
}

REPLACE(ssize_t, writev, (int descriptor, const iovec* pieces, int count)) {
  if (file_of(descriptor) == nullptr) return ORIGINAL(writev)(descriptor, pieces, count);
  return write_pieces(descriptor, {pieces, static_cast<std::size_t>(count)});
}

REPLACE(ssize_t, send, (int descriptor, const void* data, std::size_t size, int)) {
  return with_errno(socket_of(descriptor).write({static_cast<const char*>(data), size}));
}

REPLACE(ssize_t, sendmsg, (int descriptor, const msghdr* message, int)) {
  return write_pieces(descriptor, {message->msg_iov, message->msg_iovlen});
}

// ---- io_uring ----

// The ring accepts no submission. SendBatch still collects the writes of a turn, but sends them one by one.
REPLACE(int, io_uring_queue_init, (unsigned entries, io_uring* ring, unsigned)) {
  static std::vector<io_uring_sqe> submissions(entries);
  static unsigned head = 0;
  *ring = {};
  ring->sq.khead = &head;
  ring->sq.sqes = submissions.data();
  ring->sq.ring_entries = entries;
  ring->sq.ring_mask = entries - 1;
  return 0;
}

REPLACE(io_uring_probe*, io_uring_get_probe_ring, (io_uring*)) {
  constexpr std::size_t kBytes = sizeof(io_uring_probe) + (IORING_OP_SEND + 1) * sizeof(io_uring_probe_op);
  auto* const probe = static_cast<io_uring_probe*>(std::calloc(1, kBytes));
  probe->last_op = IORING_OP_SEND;
  probe->ops[IORING_OP_SEND].flags = IO_URING_OP_SUPPORTED;
  return probe;
}

REPLACE(int, io_uring_submit, (io_uring*)) { return -ENOSYS; }

REPLACE(void, io_uring_queue_exit, (io_uring*)) {}

#undef ORIGINAL
#undef REPLACE

}  // namespace mesh::proxy_sim
