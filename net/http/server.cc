#include "net/http/server.h"

#include "net/http/clients.h"
#include "net/http/server_connection.h"
#include "net/loop/loop.h"
#include "net/tls/handshake.h"
#include "net/tls/tls_stream.h"

namespace mesh::net {

HttpOriginServer::HttpOriginServer(Loop& loop, HttpHandler& handler, const HttpServerLimits& limits)
    : loop_(loop),
      handler_(handler),
      limits_(limits),
      clients_(std::make_unique<HttpClients>(loop, limits_)) {}

HttpOriginServer::~HttpOriginServer() {
  listeners_.clear();
  close_all();
}

// Owners of exchanges hear of the end one by one; they may destroy what they like but the server.
void HttpOriginServer::close_all() {
  while (!connections_.empty()) connections_.front()->close();
}

Status HttpOriginServer::listen(const Endpoint& where, const ListenOptions& options) {
  MESH_TRY(listener, StreamListener::listen(loop_, where, options, [this](std::unique_ptr<Stream> stream) {
             auto credentials = stream->peer_credentials();
             accepted(std::move(stream), std::move(credentials));
           }));
  listeners_.push_back(std::move(listener));
  return {};
}

Status HttpOriginServer::listen(const Endpoint& where, HandshakePool& pool,
                                std::function<TlsServerOptions()> tls) {
  MESH_TRY(listener,
           StreamListener::listen(loop_, where, {},
                                  [this, &pool, tls = std::move(tls)](std::unique_ptr<Stream> stream) {
                                    secure(std::move(stream), pool, tls());
                                  }));
  listeners_.push_back(std::move(listener));
  return {};
}

// When there are too many the oldest goes: who says nothing keeps nobody out.
void HttpOriginServer::secure(std::unique_ptr<Stream> stream, HandshakePool& pool, TlsServerOptions options) {
  if (handshakes_.size() > limits_.connections_max / 2) handshakes_.pop_front(), ++refused_;
  const auto place = handshakes_.emplace(handshakes_.end());
  *place = std::make_unique<TlsHandshake>(pool, std::move(stream), std::move(options),
                                          [this, place](Result<std::unique_ptr<TlsStream>> secured) {
                                            loop_.destroy_later(std::move(*place));
                                            handshakes_.erase(place);
                                            if (secured.ok())
                                              return accepted(std::move(*secured), std::nullopt);
                                            ++refused_;
                                            adjust_listeners();
                                          });
  adjust_listeners();
}

std::vector<Endpoint> HttpOriginServer::endpoints() const {
  std::vector<Endpoint> endpoints;
  for (const auto& listener : listeners_) endpoints.push_back(listener->local());
  return endpoints;
}

void HttpOriginServer::accepted(std::unique_ptr<ByteStream> stream,
                                std::optional<PeerCredentials> credentials) {
  connections_.push_front(
      std::make_shared<HttpServerConnection>(*this, std::move(stream), std::move(credentials)));
  connections_.front()->position = connections_.begin();
  connections_.front()->start();
  adjust_listeners();
}

std::size_t HttpOriginServer::held_bytes() const { return clients_->held_bytes(); }

void HttpOriginServer::adjust_listeners() {
  const bool full = connections_.size() + handshakes_.size() >= limits_.connections_max;
  if (full == paused_) return;
  paused_ = full;
  for (const auto& listener : listeners_) full ? listener->pause() : listener->resume();
}

// The connection's own method is on the stack.
void HttpOriginServer::removed(HttpServerConnection& connection) {
  loop_.defer([owned = std::move(*connection.position)] {});
  connections_.erase(connection.position);
  adjust_listeners();
  maybe_stopped();
}

void HttpOriginServer::stop(MonoTime deadline, UniqueFunction<void()> on_stopped) {
  CHECK(!stopping_, "a server stops once");
  stopping_ = true;
  on_stopped_ = std::move(on_stopped);
  listeners_.clear();
  handshakes_.clear();
  for (const auto& connection : connections_) connection->shut_down(deadline);
  force_ = std::make_unique<Timer>(loop_, [this] { close_all(); });
  force_->start_at(deadline);
  maybe_stopped();
}

void HttpOriginServer::maybe_stopped() {
  if (!stopping_ || !connections_.empty() || !on_stopped_) return;
  if (force_) force_->stop();
  loop_.defer(callbacks_.bind(std::exchange(on_stopped_, nullptr)));
}

}  // namespace mesh::net
