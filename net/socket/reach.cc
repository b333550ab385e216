#include "net/socket/reach.h"

#include "net/loop/loop.h"

namespace mesh::net {

Reach::Reach(Loop& loop, const HostPort& where, MonoTime deadline, OnDone on_done, std::string lookup_group)
    : loop_(loop),
      port_(where.port),
      deadline_(deadline),
      on_done_(std::move(on_done)),
      resolve_(loop, where.host, deadline,
               [this](Result<std::vector<IpAddress>> addresses) { resolved(std::move(addresses)); },
               std::move(lookup_group)) {}

void Reach::resolved(Result<std::vector<IpAddress>> addresses) {
  if (!addresses.ok()) return finish(std::move(addresses).error());
  addresses_ = std::move(*addresses);
  try_next();
}

void Reach::try_next() {
  const MonoTime now = loop_.now();
  const auto left = static_cast<Duration::rep>(addresses_.size() - next_);
  const MonoTime deadline = deadline_ > now ? now + (deadline_ - now) / left : now;
  attempt_ = std::make_unique<StreamConnect>(
      loop_, Endpoint(addresses_[next_], port_), ConnectOptions{.deadline = deadline},
      [this](Result<std::unique_ptr<Stream>> stream) { connected(std::move(stream)); });
}

void Reach::connected(Result<std::unique_ptr<Stream>> stream) {
  if (stream.ok() || ++next_ == addresses_.size()) return finish(std::move(stream));
  try_next();
}

void Reach::finish(Result<std::unique_ptr<Stream>> result) {
  OnDone fn = std::exchange(on_done_, nullptr);
  fn(std::move(result));
}

}  // namespace mesh::net
