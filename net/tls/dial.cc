#include "net/tls/dial.h"

#include "net/http/forward_proxy.h"
#include "net/tls/tls_stream.h"

namespace mesh::net {

Dial::Dial(Loop& loop, Result<DialTarget> target, OnDone on_done)
    : target_(std::move(target)),
      on_done_(std::move(on_done)),
      error_timer_(loop, [this] { finish(target_.error()); }) {
  const auto done = [this](Result<std::unique_ptr<Stream>> stream) { on_connected(std::move(stream)); };
  if (!target_.ok())
    error_timer_.start_after({});
  else if (target_->endpoint)
    connect_.emplace(loop, *target_->endpoint, ConnectOptions{.deadline = target_->deadline}, done);
  else
    reach_.emplace(loop, target_->proxy ? target_->proxy->address : target_->address, target_->deadline,
                   done);
}

Dial::~Dial() = default;

void Dial::on_connected(Result<std::unique_ptr<Stream>> connected) {
  if (target_->proxy == nullptr) return secure(std::move(connected));
  if (!connected.ok() || !target_->tls) return secure(std::move(connected).context("forward proxy"));
  target_->tls->may_reconnect = false;
  tunnel_ = std::make_unique<ProxyTunnel>(
      std::move(*connected), *target_->proxy, target_->address, target_->deadline,
      [this](Result<std::unique_ptr<Stream>> stream) { secure(std::move(stream)); });
}

void Dial::secure(Result<std::unique_ptr<Stream>> connected) {
  if (!connected.ok()) return finish(std::move(connected).error());
  if (!target_->tls) return finish(std::unique_ptr<ByteStream>(std::move(*connected)));
  target_->tls->deadline = target_->deadline;
  auto on_handshake = [this](Result<std::unique_ptr<TlsStream>> secured) {
    if (!secured.ok()) return finish(std::move(secured).error());
    finish(std::unique_ptr<ByteStream>(std::move(*secured)));
  };
  static HandshakePool pool({.threads = 1, .thread_name = "client-tls"});
  handshake_.emplace(pool, std::move(*connected), std::move(*target_->tls), on_handshake);
}

void Dial::finish(Result<std::unique_ptr<ByteStream>> result) {
  std::exchange(on_done_, nullptr)(std::move(result));
}

}  // namespace mesh::net
