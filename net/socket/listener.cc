#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>

#include "base/monitor.h"
#include "base/telemetry/log.h"
#include "net/loop/readable.h"
#include "net/loop/timer.h"
#include "net/socket/kept_sockets.h"
#include "net/loop/loop.h"
#include "net/socket/sockets.h"
#include "net/socket/stream_block.h"
#include "net/socket/tcp_limits.h"

namespace mesh::net {

namespace {

constexpr Duration kAcceptRetryInterval = milliseconds(100);

int accept_on(int listener) { return ::accept4(listener, nullptr, nullptr, SOCK_NONBLOCK | SOCK_CLOEXEC); }

// One descriptor is held back, so that a process at its limit can still close new connections. Their
// callers then try another host instead of waiting.
class SpareDescriptor {
 public:
  static SpareDescriptor& instance() {
    static SpareDescriptor spare;
    return spare;
  }

  void refill() { spare_.change(reserve); }

  // False if the spare was not enough: another thread took it, or the limit was lowered below it.
  bool shed(int listener) {
    return spare_.change([listener](UniqueFd& spare) {
      spare.reset();
      int count = 0;
      while (count < StreamListener::kAcceptsPerTurn && UniqueFd(accept_on(listener))) ++count;
      const bool served = count > 0 || errno == EAGAIN;
      reserve(spare);
      return served && static_cast<bool>(spare);
    });
  }

 private:
  static void reserve(UniqueFd& spare) {
    if (!spare) spare = UniqueFd(::open("/", O_PATH | O_CLOEXEC));
  }

  Monitor<UniqueFd> spare_;
};

void warn_of_descriptor_limit(const Endpoint& where, MonoTime now) {
  thread_local MonoTime next{};
  if (now < next) return;
  next = now + seconds(10);
  LOG_WARN("cannot accept connections: too many open files", {"address", where.to_string()}, {"try", "raise LimitNOFILE"});
}

std::uint64_t inode_of(const std::string& path) {
  struct stat status {};
  return ::stat(path.c_str(), &status) == 0 ? status.st_ino : 0;
}

// A socket file whose process has died refuses connections; one that somebody serves does not.
bool is_left_over(const Endpoint& where) {
  const UniqueFd probe(::socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0));
  const SocketName name = to_socket_name(where);
  return probe && ::connect(probe.get(), name.get(), name.size) != 0 && errno == ECONNREFUSED;
}

Result<UniqueFd> bind_listener(const Endpoint& where, const ListenOptions& options) {
  const BindOptions bind{.type = SOCK_STREAM, .reuse_port = options.reuse_port};
  // systemd gives the files in a runtime directory to each unit that starts with it. If an inherited socket's
  // file has changed owner, only a new file can get the right permissions.
  if (auto kept = where.is_unix() ? take_kept_socket(where, bind) : std::nullopt) {
    count_bound_change();
    if (set_socket_access(where.unix_path(), options.access).ok()) return std::move(*kept);
    unlink_socket(where.unix_path());
  }
  auto fd = bind_socket(where, bind);
  if (fd.ok() || !where.is_unix() || fd.error().code != Code::Conflict) return fd;
  MESH_TRY_STATUS(check_socket_file(where.unix_path()));  // other files refuse connections, too
  if (!is_left_over(where)) return fd;
  unlink_socket(where.unix_path());
  return bind_socket(where, bind);
}

}  // namespace

StreamListener::StreamListener(Loop& loop, OnAccept on_accept)
    : loop_(loop), on_accept_(std::move(on_accept)) {}

Result<std::unique_ptr<StreamListener>> StreamListener::listen(Loop& loop, const Endpoint& where,
                                                               const ListenOptions& options, OnAccept on_accept) {
  auto fd = bind_listener(where, options);
  if (!fd.ok()) return std::move(fd).error().context("while listening on {}", where.to_string());
  // Nobody can connect before listen(2), so the mode is in force from the first connection.
  if (Status set = where.is_unix() ? set_socket_access(where.unix_path(), options.access) : Status(); !set.ok()) {
    unlink_socket(where.unix_path());
    return std::move(set).error().context("while listening on {}", where.to_string());
  }
  std::unique_ptr<StreamListener> listener(new StreamListener(loop, std::move(on_accept)));
  if (where.is_unix()) listener->unix_inode_ = inode_of(where.unix_path());
  const int failure = listener->open(std::move(*fd), options);
  if (failure == 0) return listener;
  Error why = failure == EADDRINUSE ? address_in_use(where, PortProtocol::Tcp) : socket_error("listen", failure);
  return std::move(why).context("while listening on {}", where.to_string());
}

Result<std::unique_ptr<StreamListener>> StreamListener::share(Loop& loop, int socket, OnAccept on_accept) {
  const int duplicate = fcntl(socket, F_DUPFD_CLOEXEC, 0);
  if (duplicate < 0) return socket_error("dup", errno);
  std::unique_ptr<StreamListener> listener(new StreamListener(loop, std::move(on_accept)));
  listener->shared_ = true;
  if (const int failure = listener->open(UniqueFd(duplicate), {}); failure != 0) return socket_error("listen", failure);
  return listener;
}

// 0 or an errno value.
int StreamListener::open(UniqueFd socket, const ListenOptions& options) {
  local_ = local_endpoint(socket.get());
  socket_ = std::move(socket);
  if (!local_.is_unix()) set_stream_options(descriptor(), local_, loop_.socket_buffer_bytes());
  if (::listen(descriptor(), options.backlog) != 0) return errno;
  paused_ = options.paused;
  watch();
  return 0;
}

StreamListener::~StreamListener() {
  loop_.check_owner();
  watcher_.reset();
  if (shared_ || leaves_bound_sockets()) return;
  if (unix_inode_ != 0 && inode_of(local_.unix_path()) == unix_inode_) unlink_socket(local_.unix_path());
  (void)::shutdown(descriptor(), SHUT_RDWR);  // the service manager may have a copy, in which callers would wait
  count_bound_change();
}

int StreamListener::descriptor() const { return socket_.get(); }

void StreamListener::pause() {
  loop_.check_owner();
  paused_ = true;
  watcher_.reset();
}

void StreamListener::resume() {
  loop_.check_owner();
  paused_ = false;
  watch();
}

// Not uv_listen(): once libuv has lost its own spare descriptor, it retries accept() without ever returning
// to the loop, which then cannot close the connections that hold the descriptors.
void StreamListener::watch() {
  if (paused_ || watcher_ != nullptr) return;
  SpareDescriptor::instance().refill();
  auto watcher = Readable::watch(loop_, descriptor(), [this] { accept_pending(); });
  if (!watcher.ok()) return back_off();
  watcher_ = std::move(*watcher);
}

void StreamListener::back_off() {
  watcher_.reset();
  if (retry_ == nullptr) retry_ = std::make_unique<Timer>(loop_, [this] { watch(); });
  retry_->start_after(kAcceptRetryInterval);
}

void StreamListener::accept_pending() {
  const CallbackScope::StackWatch alive(callbacks_);
  for (int count = 0; count < kAcceptsPerTurn && alive() && !paused_; ++count) {
    if (UniqueFd connection(accept_on(descriptor())); connection) {
      deliver(std::move(connection));
      continue;
    }
    const int cause = errno;
    if (cause == EAGAIN) return;
    if (cause == ECONNABORTED || cause == EINTR) continue;
    if (cause != EMFILE && cause != ENFILE) return back_off();
    warn_of_descriptor_limit(local_, loop_.now());
    if (!SpareDescriptor::instance().shed(descriptor())) back_off();
    return;
  }
}

void StreamListener::deliver(UniqueFd connection) {
  Stream::Block* block = Stream::Block::make(loop_, local_.is_unix());
  const int code = local_.is_unix() ? uv_pipe_open(&block->uv.pipe, connection.get()) : uv_tcp_open(&block->uv.tcp, connection.get());
  if (code != 0) return block->close();
  (void)connection.release();
  // The callback may destroy the listener.
  const CallbackScope::StackWatch alive(callbacks_);
  OnAccept fn = std::move(on_accept_);
  fn(Stream::Block::finish(loop_, block));
  if (alive()) on_accept_ = std::move(fn);
}

}  // namespace mesh::net
