// Byte streams over TCP and unix sockets, one set of types for both.
//
// Glossary: stream = one connection; listener = accepts streams; connect = one attempt to open a stream; high mark =
// queued output above which the writer should wait; low mark = level at which it is told to go on.
// Thread: everything here belongs to the loop it was made with. To add another kind of socket, start in stream.cc
// (Stream::adopt) and sockets.h.
//
// Cost per read: one read(2) into the loop's shared buffer, no copy, no allocation. Per write: one send(2), or a
// part in one call for many (send_batch.h); what the kernel does not take is copied (or, for owned bytes, kept) until the socket
// is writable again.
#pragma once

#include <sys/types.h>

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "base/bytes.h"
#include "base/function.h"
#include "base/os/fd.h"
#include "base/result.h"
#include "base/time.h"
#include "net/address.h"
#include "net/loop/callback_scope.h"
#include "net/socket/byte_stream.h"
#include "net/socket/client_address.h"
#include "net/loop/send_batch.h"
#include "net/socket/socket_access.h"
#include "net/socket/stream_share.h"

namespace mesh::net {

class Timer;

// Who is at the other end of a unix socket, as the kernel recorded it at connect.
struct PeerCredentials {
  pid_t pid = 0;
  uid_t uid = 0;
  gid_t gid = 0;
  std::vector<gid_t> groups = {};  // supplementary ones
};

class Stream final : public ByteStream {
 public:
  ~Stream() override;  // closes at once: queued output is lost, the peer sees FIN

  void set_observer(StreamObserver* observer) override { observer_ = observer; }
  void set_options(const StreamOptions& options) override;

  void resume_reading() override;
  void pause_reading() override;  // counted
  [[nodiscard]] bool reading() const override { return reading_; }

  using ByteStream::write;
  bool write(std::span<const ByteView> pieces) override;
  bool write_owned(Bytes data) override;
  void shutdown_write() override;
  void reset() override;
  // Sends batched output now. Whatever is still queued afterwards is followed by on_sent().
  void flush_batch();
  // The queued output that the kernel had no room for. Unlike batched output, it is followed by on_sent().
  [[nodiscard]] std::size_t blocked_bytes() const { return queued_bytes_; }

  [[nodiscard]] std::size_t queued_bytes() const override { return queued_bytes_ + (batched_ == nullptr ? 0 : batched_->bytes().size()); }
  [[nodiscard]] bool above_high_mark() const override {
    return queued_bytes_ > options_.high_mark_bytes || (queued_bytes_ != 0 && options_.share != nullptr && options_.share->full());
  }
  [[nodiscard]] bool failed() const override { return failed_; }
  [[nodiscard]] bool reset_by_peer() const override;
  [[nodiscard]] bool host_lost() const override;
  [[nodiscard]] HandedStream hand_over() override;
  [[nodiscard]] const Endpoint& local() const override { return local_; }
  [[nodiscard]] const Endpoint& remote() const override { return remote_; }
  [[nodiscard]] Loop& loop() const override { return loop_; }

  // Replaces remote() with the client of a proxy, also after hand_over().
  void set_remote(const Address& client);
  // No further on_data() has more than this. REQUIRES at least 1.
  void limit_reads(std::size_t bytes);
  // The first bytes that have arrived and were not delivered yet. They stay in the socket.
  [[nodiscard]] ByteView peek(std::span<char> buffer) const;

  [[nodiscard]] std::optional<PeerCredentials> peer_credentials() const;  // unix sockets only
  [[nodiscard]] int descriptor() const override;

  [[nodiscard]] std::uint64_t bytes_read_total() const { return bytes_read_; }
  [[nodiscard]] std::uint64_t bytes_written_total() const { return bytes_written_; }

  // A connected, non-blocking socket of either kind becomes a stream, which owns it from here, also on error. Its options stay,
  // but for renew_stream_options(). ended: the peer's end was read already.
  static Result<std::unique_ptr<Stream>> adopt(Loop& loop, int descriptor, bool ended = false);

 private:
  struct Block;
  friend class SendBatch;
  friend class StreamListener;
  friend class StreamConnect;

  Stream(Loop& loop, Block* block);
  std::size_t try_write(std::span<const ByteView> pieces);
  std::size_t send_now(std::span<const ByteView> pieces);
  std::size_t on_send_result(std::ptrdiff_t result);
  void on_batch_sent(int result);
  [[nodiscard]] bool may_send() const { return queued_bytes_ == 0 && !failed_ && !write_failure_; }
  bool queue_rest(std::span<const ByteView> pieces, std::size_t sent);
  bool queued_more(std::size_t bytes);
  void count_sent(std::size_t bytes);
  void submit();
  [[nodiscard]] std::size_t read_bytes_max();
  void on_read(std::ptrdiff_t count);
  void stop_watching();
  [[nodiscard]] int pending_error() const;
  void on_end_of_input();
  void on_submitted(int status);
  void check_stall();
  void watch_silence();
  void start_shutdown();
  void on_shut_down(int status);
  [[nodiscard]] Bytes unsent() const;
  void let_go();
  void write_failed(int uv_code);
  void fail_later(Error failure);
  void fail_now(const Error& failure);

  Loop& loop_;
  Block* block_;  // libuv's handle and what it may still touch after ~Stream
  StreamObserver* observer_ = nullptr;
  StreamOptions options_;
  StreamShare::Turn last_turn_;
  Endpoint local_;
  Endpoint remote_;
  SendBatch::Send* batched_ = nullptr;  // null while queued_bytes_ is not 0
  std::size_t queued_bytes_ = 0;
  std::uint64_t bytes_read_ = 0;
  std::uint64_t bytes_written_ = 0;
  int errno_ = 0;  // of the failure, if the kernel said one
  std::uint32_t read_limit_ = UINT32_MAX;
  std::unique_ptr<Timer> stall_;           // made when output first has to wait
  std::size_t stall_mark_ = 0;             // what libuv had left when the stall timer started
  std::optional<Error> write_failure_;     // reported once what the peer sent before has been read
  CallbackScope callbacks_;
  bool reading_ = false;
  bool watched_ = false;  // libuv would read; true behind a pause until something comes
  bool ended_ = false;
  bool failed_ = false;
  bool wants_writable_ = false;
  bool shutdown_wanted_ = false;
  bool remote_replaced_ = false;
  bool needs_watch_ = false;  // the peer is another host, and there is no SilenceWatch
};

struct ListenOptions {
  int backlog = 4096;
  bool reuse_port = false;    // several loops share one TCP port
  SocketAccess access{};      // of a unix socket's path
  bool paused = false;        // until resume(); not one connection is taken from the kernel's queue
};

class Readable;
class Timer;

// At the descriptor limit, new connections are closed immediately. The listener recovers automatically.
class StreamListener {
 public:
  static constexpr int kAcceptsPerTurn = 32;  // then what else the loop has to do has its turn

  using OnAccept = UniqueFunction<void(std::unique_ptr<Stream>)>;

  // Listens at once. Port 0 takes any free one (see local()). An IPv6 listener takes IPv6 only. A unix path left over
  // by a dead process is replaced; one that still answers is an error.
  // Errors: Conflict if taken (names the owner of the port where it can be found), Denied, Invalid, Io.
  static Result<std::unique_ptr<StreamListener>> listen(Loop& loop, const Endpoint& where, const ListenOptions& options,
                                                        OnAccept on_accept);
  // Accepts on a duplicate of a listening TCP socket, which stays open for its other users.
  static Result<std::unique_ptr<StreamListener>> share(Loop& loop, int socket, OnAccept on_accept);
  ~StreamListener();  // a unix path that is still ours is removed
  StreamListener(const StreamListener&) = delete;
  StreamListener& operator=(const StreamListener&) = delete;

  [[nodiscard]] const Endpoint& local() const { return local_; }
  [[nodiscard]] int descriptor() const;

  // While paused, connections wait in the kernel's queue.
  void pause();
  void resume();

 private:
  StreamListener(Loop& loop, OnAccept on_accept);
  int open(UniqueFd socket, const ListenOptions& options);
  void watch();
  void back_off();
  void accept_pending();
  void deliver(UniqueFd connection);

  Loop& loop_;
  OnAccept on_accept_;
  UniqueFd socket_;
  std::unique_ptr<Readable> watcher_;      // null while paused or backing off
  std::unique_ptr<Timer> retry_;           // created by the first failure
  CallbackScope callbacks_;
  Endpoint local_;
  std::uint64_t unix_inode_ = 0;
  bool shared_ = false;
  bool paused_ = false;
};

struct ConnectOptions {
  MonoTime deadline = kNever;            // REQUIRES a real time: every wait has a deadline
  std::optional<IpAddress> source{};     // bind to this address first
  std::optional<ShownAddresses> shown{};  // instead: what the listener, which is on this host, sees
  bool ethernet_segments = false;         // see segment_size.h
};

// One attempt. on_done is called once with the stream or with Timeout, Unavailable (refused, unreachable), Io.
class StreamConnect {
 public:
  using OnDone = UniqueFunction<void(Result<std::unique_ptr<Stream>>)>;
  StreamConnect(Loop& loop, const Endpoint& to, const ConnectOptions& options, OnDone on_done);
  ~StreamConnect();
  StreamConnect(const StreamConnect&) = delete;
  StreamConnect& operator=(const StreamConnect&) = delete;

 private:
  struct Operation;
  std::shared_ptr<Operation> operation_;
};

}  // namespace mesh::net
