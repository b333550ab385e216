#include <netinet/in.h>
#include <sys/socket.h>

#include <algorithm>

#include "net/loop/loop.h"
#include "net/socket/namespace_sockets.h"
#include "net/socket/segment_size.h"
#include "net/socket/sockets.h"
#include "net/socket/stream_block.h"
#include "net/socket/tcp_limits.h"
#include "net/loop/timer.h"

namespace mesh::net {

struct StreamConnect::Operation {
  Operation(Loop& on_loop, const Endpoint& target, const ConnectOptions& with, OnDone done)
      : loop(on_loop), to(target), options(with), on_done(std::move(done)), timer(on_loop, [this] { timed_out(); }) {}
  ~Operation() {
    if (block != nullptr) block->close();
  }

  void start();
  int connect();
  int connect_in_namespace();
  int connect_as_client();
  int connect_later();
  int connect_to(const Endpoint& target);
  int limit_segments(const Endpoint& target);
  void connected(int status);
  void timed_out();
  void finish(Result<std::unique_ptr<Stream>> result);

  Loop& loop;
  Endpoint to;
  ConnectOptions options;
  OnDone on_done;
  Timer timer;
  std::unique_ptr<Timer> retry;    // while a namespace's socket queue is empty, or a Unix socket's accept queue is full
  Duration retry_pause = milliseconds(1);
  ClientSlot slot;                 // with options.shown
  Stream::Block* block = nullptr;  // until it becomes a Stream
  std::weak_ptr<Operation> self;
};

namespace {

// The kernel repeats a SYN after 1, 3, 7, 15 and 31 s, so after a gap one lost packet could outlast the deadline.
constexpr Duration kConnectRestartAfter = seconds(4);
constexpr Duration kUnixRetryPauseMax = milliseconds(50);

// libuv may finish after the operation was destroyed: the request finds it, or not, through a weak pointer.
template <class Operation>
struct Request {
  uv_connect_t uv;
  std::weak_ptr<Operation> operation;
};

}  // namespace

void StreamConnect::Operation::start() {
  const bool restarts = !to.is_unix() && !is_namespace_alias(to.address().ip);
  timer.start_at(restarts ? std::min(options.deadline, loop.now() + kConnectRestartAfter) : options.deadline);
  block = Stream::Block::make(loop, to.is_unix());
  const int code = connect();
  if (code == 0) return;
  loop.defer([weak = self, code] {
    if (auto operation = weak.lock()) operation->connected(code);
  });
}

int StreamConnect::Operation::connect() {
  if (to.is_unix() && to.unix_path().size() > kUnixPathBytesMax) return UV_ENAMETOOLONG;
  if (options.shown && is_client_table_awaited()) return connect_later();
  if (!to.is_unix() && is_namespace_alias(to.address().ip)) return connect_in_namespace();
  if (options.shown && !to.is_unix()) return connect_as_client();
  if (options.source && !to.is_unix()) {
    const SocketName source = to_socket_name(Address{*options.source, 0});
    if (const int code = uv_tcp_bind(&block->uv.tcp, source.get(), 0); code != 0) return code;
  }
  return connect_to(to);
}

int StreamConnect::Operation::connect_in_namespace() {
  auto socket = take_namespace_socket(to.address().ip);
  if (socket.ok()) {
    if (const int code = uv_tcp_open(&block->uv.tcp, socket->get()); code != 0) return code;
    const IpAddress bound = local_endpoint(socket->release()).address().ip;
    // The socket has no port yet, so it can be bound again.
    if (const int failure = options.shown ? slot.claim(block->descriptor(), kUnknownClientInNamespace, *options.shown, options.deadline) : 0; failure != 0)
      return -failure;
    return connect_to({bound.is_any() ? IpAddress::loopback() : bound, to.address().port});
  }
  return socket.error().code == Code::NotFound ? UV_ENETUNREACH : connect_later();
}

int StreamConnect::Operation::connect_as_client() {
  const bool v4 = to.address().ip.is_v4();
  UniqueFd socket(::socket(v4 ? AF_INET : AF_INET6, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0));
  const int on = 1;  // connect() chooses the port, so that different destinations can share one
  if (!socket || setsockopt(socket.get(), IPPROTO_IP, IP_BIND_ADDRESS_NO_PORT, &on, sizeof on) != 0) return -errno;
  if (const int failure = slot.claim(socket.get(), v4 ? kUnknownClientV4 : unknown_client_v6(), *options.shown, options.deadline); failure != 0)
    return -failure;
  if (const int code = uv_tcp_open(&block->uv.tcp, socket.get()); code != 0) return code;
  (void)socket.release();
  return connect_to(to);
}

int StreamConnect::Operation::connect_later() {
  if (retry == nullptr)
    retry = std::make_unique<Timer>(loop, [this] {
      if (const int code = block == nullptr ? 0 : connect(); code != 0) connected(code);
    });
  retry->start_after(milliseconds(2));
  return 0;
}

int StreamConnect::Operation::limit_segments(const Endpoint& target) {
  if (block->descriptor() < 0) {  // libuv would create it only while it connects
    const int family = target.address().ip.is_v4() ? AF_INET : AF_INET6;
    UniqueFd socket(::socket(family, SOCK_STREAM | SOCK_CLOEXEC, 0));
    if (!socket) return -errno;
    if (const int code = uv_tcp_open(&block->uv.tcp, socket.get()); code != 0) return code;
    (void)socket.release();
  }
  use_ethernet_segments(block->descriptor());
  return 0;
}

int StreamConnect::Operation::connect_to(const Endpoint& target) {
  if (options.ethernet_segments && !target.is_unix())
    if (const int code = limit_segments(target); code != 0) return code;
  auto* request = new Request<Operation>{{}, self};
  request->uv.data = request;
  const uv_connect_cb done = [](uv_connect_t* uv, int status) {
    const std::unique_ptr<Request<Operation>> own(static_cast<Request<Operation>*>(uv->data));
    if (auto operation = own->operation.lock()) operation->connected(status);
  };
  if (target.is_unix()) {
    uv_pipe_connect(&request->uv, &block->uv.pipe, target.unix_path().c_str(), done);
    return 0;
  }
  const int code = uv_tcp_connect(&request->uv, &block->uv.tcp, to_socket_name(target).get(), done);
  if (code != 0) delete request;
  return code;
}

void StreamConnect::Operation::connected(int status) {
  if (block == nullptr || status == UV_ECANCELED) return;  // the latter: of a socket that was replaced
  if (status == UV_EAGAIN && to.is_unix()) {  // a blocking client would wait, and so does TCP
    std::exchange(block, nullptr)->close();
    if (retry == nullptr) retry = std::make_unique<Timer>(loop, [this] { start(); });
    retry_pause = std::min(2 * retry_pause, kUnixRetryPauseMax);
    return retry->start_after(retry_pause);
  }
  if (status == UV_EADDRNOTAVAIL && options.shown && !is_namespace_alias(to.address().ip) && !has_client_route())
    return finish(options.shown->is_person
                      ? error(Code::Precondition, "meshd-steer has not added the route for 247.0.0.1")
                      : error(Code::Unavailable, "cannot connect to {} with preserve_client_ip: meshd-steer has not added its route; run 'meshctl doctor' on that host", to.to_string()));
  if (status != 0)
    return finish(socket_error("connect", -status).context("while connecting to {}", to.to_string()));
  auto stream = Stream::Block::finish(loop, std::exchange(block, nullptr));
  if (!to.is_unix()) set_stream_options(stream->descriptor(), stream->remote(), loop.socket_buffer_bytes());
  finish(std::move(stream));
}

void StreamConnect::Operation::timed_out() {
  // Timers run before the poll. After a long turn of the loop, the connection may be established and not reported yet.
  sockaddr_storage peer{};
  socklen_t size = sizeof peer;
  if (block != nullptr && getpeername(block->descriptor(), reinterpret_cast<sockaddr*>(&peer), &size) == 0) return;
  if (block != nullptr && loop.now() < options.deadline) {
    block->close();
    if (retry != nullptr) retry->stop();
    return start();
  }
  const std::string_view hint = options.shown ? "; for people and with preserve_client_ip, packet filters must admit 247.0.0.0/30" : "";
  finish(error(Code::Timeout, "while connecting to {}: timed out{}", to.to_string(), hint));
}

void StreamConnect::Operation::finish(Result<std::unique_ptr<Stream>> result) {
  timer.stop();
  slot.release();
  if (retry != nullptr) retry->stop();
  if (block != nullptr) std::exchange(block, nullptr)->close();
  // The callback may destroy the StreamConnect.
  OnDone fn = std::move(on_done);
  fn(std::move(result));
}

StreamConnect::StreamConnect(Loop& loop, const Endpoint& to, const ConnectOptions& options, OnDone on_done)
    : operation_(std::make_shared<Operation>(loop, to, options, std::move(on_done))) {
  CHECK(options.deadline != kNever, "a connect needs a deadline");
  operation_->self = operation_;
  operation_->start();
}

StreamConnect::~StreamConnect() = default;

}  // namespace mesh::net
