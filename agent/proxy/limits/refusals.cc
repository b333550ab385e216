#include "agent/proxy/limits/refusals.h"

#include "net/socket/tcp_limits.h"

namespace mesh::proxy {

void Refusals::add(std::unique_ptr<net::ByteStream> client) {
  if (waiting_.size() >= waiting_max_) return client->reset();
  client->pause_reading();
  client->set_observer(nullptr);
  net::set_on_close(client->descriptor(), net::OnClose::Reset);
  waiting_.push_back(std::move(client));
  if (timer_.deadline() == kNever) reset_next();
}

void Refusals::reset_next() {
  if (waiting_.empty()) return;
  waiting_.front()->reset();
  waiting_.pop_front();
  timer_.start_after(kRefusalPause);
}

}  // namespace mesh::proxy
