#include "net/tls/dial.h"

#include "net/tls/tls_stream.h"

namespace mesh::net {

Dial::Dial(Loop& loop, Result<DialTarget> target, OnDone on_done)
    : loop_(loop),
      target_(std::move(target)),
      on_done_(std::move(on_done)),
      error_timer_(loop, [this] { finish(target_.error()); }) {
  if (target_.ok())
    reach_.emplace(loop, target_->address, target_->deadline,
                   [this](const Result<Endpoint>& resolved) { connect(resolved); });
  else
    error_timer_.start_after({});
}

void Dial::connect(const Result<Endpoint>& resolved) {
  if (!resolved.ok()) return finish(resolved.error());
  connect_.emplace(loop_, *resolved, ConnectOptions{.deadline = target_->deadline},
                   [this](Result<std::unique_ptr<Stream>> connected) { secure(std::move(connected)); });
}

void Dial::secure(Result<std::unique_ptr<Stream>> connected) {
  if (!connected.ok()) return finish(std::move(connected).error());
  if (target_->pool == nullptr) return finish(std::unique_ptr<ByteStream>(std::move(*connected)));
  target_->tls.deadline = target_->deadline;
  auto on_handshake = [this](Result<std::unique_ptr<TlsStream>> secured) {
    if (!secured.ok()) return finish(std::move(secured).error());
    finish(std::unique_ptr<ByteStream>(std::move(*secured)));
  };
  handshake_.emplace(*target_->pool, std::move(*connected), std::move(target_->tls), on_handshake);
}

void Dial::finish(Result<std::unique_ptr<ByteStream>> result) {
  std::exchange(on_done_, nullptr)(std::move(result));
}

}  // namespace mesh::net
