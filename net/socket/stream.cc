#include <fcntl.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>

#include <array>
#include <cstring>

#include "net/loop/loop.h"
#include "base/os/uninitialized.h"
#include "net/socket/sockets.h"
#include "net/socket/stream_block.h"
#include "net/socket/tcp_limits.h"
#include "net/loop/timer.h"

namespace mesh::net {

namespace {

constexpr std::size_t kPiecesMax = 64;  // per system call
constexpr std::size_t kCoalesceBytes = 4096;  // small pieces join the last waiting chunk

std::vector<gid_t> peer_groups(int descriptor) {
  std::vector<gid_t> groups(32);
  for (;;) {
    socklen_t size = static_cast<socklen_t>(groups.size() * sizeof(gid_t));
    const int result = getsockopt(descriptor, SOL_SOCKET, SO_PEERGROUPS, groups.data(), &size);
    const std::size_t count = size / sizeof(gid_t);
    if (result == 0) return {groups.begin(), groups.begin() + static_cast<std::ptrdiff_t>(count)};
    if (errno != ERANGE || count <= groups.size()) return {};
    groups.resize(count);
  }
}

uv_buf_t to_buffer(ByteView view) {
  return uv_buf_init(const_cast<char*>(view.data()), static_cast<unsigned>(view.size()));
}

std::size_t size_of(std::span<const ByteView> pieces) {
  std::size_t size = 0;
  for (const ByteView& piece : pieces) size += piece.size();
  return size;
}

// Not uv_try_write(): its write() takes the longer way through the kernel's file layer.
ssize_t send_pieces(int socket, std::span<iovec> pieces) {
  if (pieces.size() == 1) return send(socket, pieces[0].iov_base, pieces[0].iov_len, MSG_NOSIGNAL);
  msghdr message{};
  message.msg_iov = pieces.data();
  message.msg_iovlen = pieces.size();
  return sendmsg(socket, &message, MSG_NOSIGNAL);
}

}  // namespace

// ---- the block ----

Stream::Block* Stream::Block::make(Loop& loop, bool unix_socket) {
  auto* block = new Block;
  std::memset(&block->uv, 0, sizeof block->uv);
  if (unix_socket)
    uv_pipe_init(loop.raw(), &block->uv.pipe, 0);
  else
    uv_tcp_init(loop.raw(), &block->uv.tcp);
  block->uv.handle.data = block;
  return block;
}

void Stream::Block::close() {
  owner = nullptr;
  silence.reset();
  uv_close(&uv.handle, [](uv_handle_t* handle) { delete static_cast<Block*>(handle->data); });
}

int Stream::Block::descriptor() const {
  uv_os_fd_t fd = -1;
  return uv_fileno(&uv.handle, &fd) == 0 ? fd : -1;
}

std::unique_ptr<Stream> Stream::Block::finish(Loop& loop, Block* block) { return std::unique_ptr<Stream>(new Stream(loop, block)); }

// ---- life ----

Stream::Stream(Loop& loop, Block* block)
    : loop_(loop),
      block_(block),
      local_(local_endpoint(block->descriptor())),
      remote_(remote_endpoint(block->descriptor())),
      needs_watch_(!remote_.is_unix() && !remote_.address().ip.is_loopback()) {
  block_->owner = this;
}

Result<std::unique_ptr<Stream>> Stream::adopt(Loop& loop, int descriptor, bool ended) {
  UniqueFd fd(descriptor);
  const bool unix_socket = local_endpoint(descriptor).is_unix();
  Block* block = Block::make(loop, unix_socket);
  const int code =
      unix_socket ? uv_pipe_open(&block->uv.pipe, fd.get()) : uv_tcp_open(&block->uv.tcp, fd.get());
  if (code != 0) {
    block->close();
    return socket_error("adopt a socket", -code);
  }
  (void)fd.release();
  std::unique_ptr<Stream> stream(new Stream(loop, block));
  stream->ended_ = ended;
  renew_stream_options(descriptor, stream->remote_, loop.socket_buffer_bytes());
  if (stream->needs_watch_) stream->watch_silence();  // its previous owner may have written
  return stream;
}

Stream::~Stream() {
  loop_.check_owner();
  flush_batch();
  count_sent(queued_bytes_);
  if (block_ != nullptr) block_->close();
}

void Stream::reset() {
  loop_.check_owner();
  if (block_ == nullptr) return;
  flush_batch();
  set_on_close(descriptor(), OnClose::Reset);
  let_go();
}

// The block closes its descriptor; the copy keeps the connection.
HandedStream Stream::hand_over() {
  loop_.check_owner();
  HandedStream handed;
  flush_batch();
  if (block_ == nullptr || failed_) return handed;
  handed.socket = UniqueFd(fcntl(descriptor(), F_DUPFD_CLOEXEC, 0));
  handed.state.unsent = unsent();
  handed.state.write_ended = shutdown_wanted_;
  handed.state.read_ended = ended_;
  if (remote_replaced_) handed.state.remote = remote_.to_string();
  let_go();
  return handed;
}

Bytes Stream::unsent() const {
  std::size_t taken = block_->chunks_submitted == 0 ? 0 : block_->bytes_submitted - uv_stream_get_write_queue_size(&block_->uv.stream);
  Bytes all;
  for (const auto& chunk : block_->chunks) {
    const std::size_t skip = std::min(taken, chunk.rest().size());
    taken -= skip;
    all.append(chunk.rest().substr(skip));
  }
  return all;
}

void Stream::let_go() {
  callbacks_.cancel();
  count_sent(queued_bytes_);
  options_.share.reset();
  failed_ = true;  // from here every call is a no-op
  reading_ = false;
  stall_.reset();
  std::exchange(block_, nullptr)->close();
}

void Stream::set_remote(const Address& client) {
  remote_ = client;
  remote_replaced_ = true;
}

void Stream::set_options(const StreamOptions& options) {
  loop_.check_owner();
  count_sent(queued_bytes_);
  options_ = options;
  if (options_.share != nullptr) options_.share->queued(queued_bytes_);
  wants_writable_ = wants_writable_ || above_high_mark() || (options_.share != nullptr && queued_bytes_ != 0);
  if (!failed_ && queued_bytes_ != 0 && stall_) stall_->start_after(options_.write_stall_max);
}

// ---- reading ----

void Stream::resume_reading() {
  loop_.check_owner();
  if (reading_ || ended_ || failed_) return;
  reading_ = true;
  if (std::exchange(watched_, true)) return;
  uv_read_start(
      &block_->uv.stream,
      [](uv_handle_t* handle, size_t, uv_buf_t* buffer) {
        Stream* const owner = static_cast<Block*>(handle->data)->owner;
        const std::size_t size = owner == nullptr || !owner->reading_ ? 0 : owner->read_bytes_max();
        *buffer = uv_buf_init(static_cast<Loop*>(handle->loop->data)->read_buffer(), static_cast<unsigned>(size));
      },
      [](uv_stream_t* stream, ssize_t count, const uv_buf_t*) {
        if (Stream* owner = static_cast<Block*>(stream->data)->owner; owner != nullptr) owner->on_read(count);
      });
}

// The socket is watched on until something comes: most pauses are over by then, and have cost no system call.
void Stream::pause_reading() {
  loop_.check_owner();
  if (!reading_) return;
  reading_ = false;
  if (write_failure_) fail_later(*std::exchange(write_failure_, std::nullopt));
}

// 0: not in this turn. libuv then says UV_ENOBUFS, and asks again in the next one.
std::size_t Stream::read_bytes_max() {
  const std::size_t limit = std::min<std::size_t>(Loop::kReadBufferBytes, read_limit_);
  if (options_.share == nullptr) return limit;
  if (!options_.share->may_read(last_turn_, loop_.turn())) return 0;
  return options_.share->full() ? std::min(StreamShare::kSmallReadBytes, limit) : limit;
}

void Stream::limit_reads(std::size_t bytes) {
  loop_.check_owner();
  read_limit_ = static_cast<std::uint32_t>(std::min<std::size_t>(bytes, UINT32_MAX));
}

ByteView Stream::peek(std::span<char> buffer) const {
  const ssize_t count = ::recv(descriptor(), buffer.data(), buffer.size(), MSG_PEEK);
  return {buffer.data(), count < 0 ? 0 : static_cast<std::size_t>(count)};
}

void Stream::on_read(std::ptrdiff_t count) {
  if (!reading_) return stop_watching();
  if (failed_ || count == 0 || count == UV_ENOBUFS) return;  // 0: libuv's word for "nothing yet"
  if (count > 0) {
    if (options_.share != nullptr) options_.share->read(static_cast<std::size_t>(count));
    bytes_read_ += static_cast<std::uint64_t>(count);
    (void)loop_.turn_began();  // before anything is done with it
    return observer_->on_data(ByteView(loop_.read_buffer(), static_cast<std::size_t>(count)));
  }
  const int failure = count == UV_EOF ? pending_error() : static_cast<int>(-count);
  if (failure == 0) return on_end_of_input();
  errno_ = failure;
  fail_now(socket_error("read", failure));
}

// libuv takes a hang-up that arrives together with the last bytes for an orderly end, without asking the socket; after a
// reset the socket still holds the error.
int Stream::pending_error() const {
  int failure = 0;
  socklen_t size = sizeof failure;
  if (local_.is_unix() || getsockopt(descriptor(), SOL_SOCKET, SO_ERROR, &failure, &size) != 0) return 0;
  return failure;
}

void Stream::stop_watching() {
  watched_ = false;
  uv_read_stop(&block_->uv.stream);
}

void Stream::on_end_of_input() {
  ended_ = true;
  reading_ = false;
  stop_watching();
  if (write_failure_) return fail_now(*std::exchange(write_failure_, std::nullopt));
  observer_->on_end();
}

// ---- writing ----

bool Stream::write(std::span<const ByteView> pieces) {
  loop_.check_owner();
  if (failed_ || shutdown_wanted_ || write_failure_) return true;
  return queue_rest(pieces, try_write(pieces));
}

bool Stream::write_owned(Bytes data) {
  loop_.check_owner();
  if (failed_ || shutdown_wanted_ || write_failure_) return true;
  const ByteView whole = data;
  const std::size_t sent = try_write(std::span<const ByteView>(&whole, 1));
  if (failed_ || write_failure_) return true;
  const std::size_t waiting = data.size() - sent;
  if (waiting == 0) return !above_high_mark();
  block_->chunks.push_back({std::move(data), sent});
  return queued_more(waiting);
}

// How many bytes need not be queued: the kernel has them, or the loop's batch. Whatever does not join the batch lets it leave
// first, so that small writes never wait for the bulk of others.
std::size_t Stream::try_write(std::span<const ByteView> pieces) {
  if (needs_watch_) watch_silence();
  SendBatch* const batch = loop_.send_batch();
  if (batch == nullptr) return send_now(pieces);
  const std::size_t size = size_of(pieces);
  const bool joins = queued_bytes() + size <= SendBatch::kSendBytesMax && (options_.share == nullptr || !options_.share->full());
  if (!joins) {
    batch->flush();
    return send_now(pieces);
  }
  if (size == 0 || !may_send()) return 0;
  if (batched_ == nullptr) batched_ = &batch->begin(*this);
  batched_->append(pieces);
  return size;
}

void Stream::flush_batch() {
  loop_.check_owner();
  if (batched_ != nullptr) loop_.send_batch()->flush();
}

void Stream::on_batch_sent(int result) {
  const ByteView bytes = std::exchange(batched_, nullptr)->bytes();
  (void)queue_rest(std::span(&bytes, 1), on_send_result(result));
}

std::size_t Stream::send_now(std::span<const ByteView> pieces) {
  if (!may_send()) return 0;
  MESH_UNINITIALIZED std::array<iovec, kPiecesMax> buffers;
  unsigned count = 0;
  for (const ByteView& piece : pieces) {
    if (piece.empty()) continue;
    if (count == kPiecesMax) break;
    buffers[count++] = {const_cast<char*>(piece.data()), piece.size()};
  }
  if (count == 0) return 0;
  const ssize_t sent = send_pieces(descriptor(), std::span(buffers.data(), count));
  return on_send_result(sent < 0 ? -errno : sent);
}

// result: bytes, or -errno.
std::size_t Stream::on_send_result(std::ptrdiff_t result) {
  if (result < 0) {
    if (result != -EAGAIN && result != -ENOBUFS && result != -EINTR) write_failed(static_cast<int>(result));
    return 0;
  }
  bytes_written_ += static_cast<std::uint64_t>(result);
  return static_cast<std::size_t>(result);
}

bool Stream::queue_rest(std::span<const ByteView> pieces, std::size_t sent) {
  if (failed_ || write_failure_) return true;
  const std::size_t waiting = size_of(pieces) - sent;
  if (waiting == 0) return !above_high_mark();
  auto& chunks = block_->chunks;
  const bool joins = chunks.size() > block_->chunks_submitted && chunks.back().owned.size() + waiting <= kCoalesceBytes;
  if (!joins) chunks.emplace_back();
  Bytes& into = chunks.back().owned;
  into.reserve(into.size() + waiting);
  for (ByteView piece : pieces) {
    const std::size_t skip = std::min(sent, piece.size());
    sent -= skip;
    into.append(piece.substr(skip));
  }
  return queued_more(waiting);
}

bool Stream::queued_more(std::size_t bytes) {
  queued_bytes_ += bytes;
  if (options_.share != nullptr) options_.share->queued(bytes);
  if (queued_bytes_ > options_.queue_bytes_max) {
    fail_later(error(Code::Overloaded, "{} bytes of output are queued for {}; the limit is {}", queued_bytes_,
                     remote_.to_string(), options_.queue_bytes_max));
    return true;
  }
  if (block_->chunks_submitted == 0) submit();
  wants_writable_ = wants_writable_ || above_high_mark() || options_.share != nullptr;  // others may fill it
  return !above_high_mark();
}

void Stream::count_sent(std::size_t bytes) {
  if (options_.share != nullptr) options_.share->sent(bytes);
}

void Stream::submit() {
  MESH_UNINITIALIZED std::array<uv_buf_t, kPiecesMax> buffers;
  unsigned count = 0;
  std::size_t bytes = 0;
  for (const auto& chunk : block_->chunks) {
    if (count == kPiecesMax) break;
    buffers[count++] = to_buffer(chunk.rest());
    bytes += chunk.rest().size();
  }
  block_->chunks_submitted = count;
  block_->bytes_submitted = bytes;
  if (!block_->write_request) block_->write_request = std::make_unique<uv_write_t>();
  block_->write_request->data = block_;
  const int code = uv_write(block_->write_request.get(), &block_->uv.stream, buffers.data(), count,
                            [](uv_write_t* request, int status) {
                              if (Stream* owner = static_cast<Block*>(request->data)->owner; owner != nullptr)
                                owner->on_submitted(status);
                            });
  if (code != 0) return write_failed(code);
  if (!stall_) stall_ = std::make_unique<Timer>(loop_, [this] { check_stall(); });
  stall_mark_ = uv_stream_get_write_queue_size(&block_->uv.stream);
  stall_->start_after(options_.write_stall_max);
}

void Stream::on_submitted(int status) {
  if (failed_) return;
  if (status < 0) return write_failed(status);
  auto& chunks = block_->chunks;
  for (; block_->chunks_submitted != 0; --block_->chunks_submitted) chunks.pop_front();
  bytes_written_ += block_->bytes_submitted;
  queued_bytes_ -= block_->bytes_submitted;
  count_sent(block_->bytes_submitted);
  if (observer_ != nullptr) observer_->on_sent();
  if (!chunks.empty())
    submit();
  else
    stall_->stop();
  if (chunks.empty() && shutdown_wanted_) start_shutdown();
  if (!wants_writable_ || queued_bytes_ > options_.low_mark_bytes || above_high_mark() || failed_ || shutdown_wanted_) return;
  wants_writable_ = options_.share != nullptr && queued_bytes_ != 0;  // others may fill it before the observer writes
  if (observer_ != nullptr) observer_->on_writable();
}

void Stream::check_stall() {
  const std::size_t left = uv_stream_get_write_queue_size(&block_->uv.stream);
  const std::size_t taken = stall_mark_ - left;
  if (taken < options_.write_bytes_min)
    return fail_now(error(Code::Timeout, "{} reads too slowly: {} bytes in {} ms, with {} still queued", remote_.to_string(), taken,
                          to_millis(options_.write_stall_max), queued_bytes_));
  stall_mark_ = left;
  stall_->start_after(options_.write_stall_max);
}

void Stream::watch_silence() {
  needs_watch_ = false;
  block_->silence = std::make_unique<SilenceWatch>(loop_, descriptor(), [this](SilenceWatch::Outcome outcome) {
    block_->silence.reset();
    if (failed_) return;
    if (outcome == SilenceWatch::Outcome::Delivered) {
      needs_watch_ = true;
      if (queued_bytes() != 0) watch_silence();
      return;
    }
    set_on_close(descriptor(), OnClose::Reset);  // or the kernel would continue to retransmit
    errno_ = ETIMEDOUT;
    fail_now(socket_error("write", ETIMEDOUT));
  });
}

void Stream::shutdown_write() {
  loop_.check_owner();
  flush_batch();
  if (shutdown_wanted_ || failed_) return;
  shutdown_wanted_ = true;
  if (needs_watch_) watch_silence();
  if (queued_bytes_ == 0) start_shutdown();
}

void Stream::start_shutdown() {
  if (block_->shutdown_request) return;
  block_->shutdown_request = std::make_unique<uv_shutdown_t>();
  block_->shutdown_request->data = block_;
  const int code = uv_shutdown(block_->shutdown_request.get(), &block_->uv.stream, [](uv_shutdown_t* request, int status) {
    if (Stream* owner = static_cast<Block*>(request->data)->owner; owner != nullptr) owner->on_shut_down(status);
  });
  if (code != 0 && ended_) fail_later(socket_error("shutdown", -code));
}

// The peer may have gone already. A reader learns that by itself; nobody reads after the end, so that is told here.
void Stream::on_shut_down(int status) {
  if (failed_ || observer_ == nullptr) return;
  // A socket that has ended both ways in order is not connected, either: the process that handed it over has ended its half already.
  if (status == 0 || (status == UV_ENOTCONN && ended_ && pending_error() == 0)) return observer_->on_write_closed();
  if (!ended_) return;
  errno_ = -status;
  fail_now(socket_error("shutdown", -status));
}

// ---- failing ----

// What the peer sent before it broke the connection is still delivered, if somebody reads.
void Stream::write_failed(int uv_code) {
  if (failed_ || write_failure_) return;
  errno_ = -uv_code;
  Error failure = socket_error("write", -uv_code);
  if (!reading_) return fail_later(std::move(failure));
  write_failure_ = std::move(failure);
}

void Stream::fail_later(Error failure) {
  if (failed_) return;
  failed_ = true;
  pause_reading();
  loop_.defer(callbacks_.bind([this, failure = std::move(failure)] { fail_now(failure); }));
}

void Stream::fail_now(const Error& failure) {
  failed_ = true;
  pause_reading();
  if (stall_) stall_->stop();
  if (observer_ != nullptr) observer_->on_failed(failure);
}

// ---- facts ----

bool Stream::reset_by_peer() const { return errno_ == ECONNRESET || errno_ == EPIPE || errno_ == ENOTCONN; }
bool Stream::host_lost() const { return errno_ == ETIMEDOUT || errno_ == EHOSTUNREACH || errno_ == ENETUNREACH; }

int Stream::descriptor() const { return block_ == nullptr ? -1 : block_->descriptor(); }

std::optional<PeerCredentials> Stream::peer_credentials() const {
  if (!local_.is_unix()) return std::nullopt;
  ucred credentials{};
  socklen_t size = sizeof credentials;
  if (getsockopt(descriptor(), SOL_SOCKET, SO_PEERCRED, &credentials, &size) != 0) return std::nullopt;
  return PeerCredentials{credentials.pid, credentials.uid, credentials.gid, peer_groups(descriptor())};
}

}  // namespace mesh::net
