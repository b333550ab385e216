// One client connection of an HttpOriginServer. It sits on both sides of a session from stream.h: below, it
// meters the socket against the client's quotas (clients.h); above, it turns streams into exchanges. Internal
// to the server; runs on its loop.
#pragma once

#include <list>
#include <memory>
#include <vector>

#include "net/http/clients.h"
#include "net/http/server.h"

namespace mesh::net {

// The bytes charged for request headers. Typical headers are free; handlers keep several copies of the rest.
[[nodiscard]] constexpr std::size_t header_charge(std::size_t bytes) {
  constexpr std::size_t kFreeBytes = 2048, kCopies = 4;
  return bytes > kFreeBytes ? kCopies * (bytes - kFreeBytes) : 0;
}

class HttpServerConnection final : public std::enable_shared_from_this<HttpServerConnection>,
                                   StreamObserver,
                                   HttpServerObserver {
 public:
  HttpServerConnection(HttpOriginServer& server, std::unique_ptr<ByteStream> socket,
                       std::optional<PeerCredentials> credentials);

  void start();
  void shut_down(MonoTime deadline) { session_->shut_down(deadline); }
  // Closes the socket, notifies the exchanges and leaves the server's list.
  void close();

  std::list<std::shared_ptr<HttpServerConnection>>::iterator position;

 private:
  friend class HttpExchange;
  class Transport;

  void on_data(ByteView data) override;
  void on_end() override;
  void on_failed(const Error&) override { on_end(); }
  void on_writable() override { reader_->on_writable(); }
  void on_sent() override { update_usage(); }
  void on_request(std::unique_ptr<HttpStream> stream, HttpRequest head, bool ends) override;
  void on_rejected() override { ++server_.refused_; }
  void on_closed(const Status&) override { close(); }

  void deliver(ByteView data);
  void switch_to_http2();
  void deliver_end();
  void dispatch(HttpRequest request, std::unique_ptr<HttpExchange> exchange);

  [[nodiscard]] bool has_time() const { return server_.clients_->has_time(*client_); }
  [[nodiscard]] bool may_dispatch() { return std::exchange(dispatch_credit_, false) || has_time(); }
  void charge_time();
  void await_turn(Duration cost = {});
  void take_turn();
  void update_reading();

  HttpSessionUsage update_usage();
  [[nodiscard]] std::size_t unsent_bytes() const;
  // These count and log a rejection, and return the message for the client.
  std::string note_overload();
  std::string note_excess();
  void check_timeouts_at(MonoTime deadline);
  void check_timeouts();

  // Allocated on demand: a blocking query over HTTP/1 never needs it.
  struct Timeouts {
    Timeouts(Loop& loop, UniqueFunction<void()> on_fire) : timer(loop, std::move(on_fire)) {}
    Timer timer;
    MonoTime output_deadline = kNever;  // HTTP/2 flow control must release output_due bytes by then
    std::size_t output_due = 0;
  };

  HttpOriginServer& server_;
  std::unique_ptr<ByteStream> socket_;  // null once the session has closed it
  std::optional<PeerCredentials> credentials_;
  std::shared_ptr<HttpClients::Client> client_;
  std::unique_ptr<HttpServerSession> session_;  // null after close()
  StreamObserver* reader_ = nullptr;            // the session's
  std::vector<HttpExchange*> exchanges_;        // in flight, oldest first
  std::unique_ptr<Timeouts> timeouts_;
  Bytes input_;  // read, but not yet delivered to the session
  MonoTime busy_since_;
  std::size_t charged_bytes_ = 0;
  std::size_t charged_slots_ = 0;
  enum class Protocol : std::uint8_t { Unknown, Http1, Http2, Rejected } protocol_ = Protocol::Unknown;
  bool session_reads_ = false;
  bool awaits_turn_ = false;
  bool dispatch_credit_ = false;  // every read or turn may dispatch at least one request
  bool end_pending_ = false;
  bool peer_ended_ = false;
};

}  // namespace mesh::net
