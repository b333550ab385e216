// The part of Worker that accepts connections inside containers. All workers share each listening socket.
#include "agent/proxy/worker.h"
#include "base/telemetry/log.h"

namespace mesh::proxy {

void Worker::update_container_listeners() {
  decltype(container_listeners_) previous;
  previous.swap(container_listeners_);
  for (const ServiceBind& bind : *snapshot_->containers) {
    if (bind.is_public() && phase_ != Phase::Serving) continue;
    container_listeners_.insert(previous.extract(bind.socket));
    container_listeners_[bind.socket].what = bind;
  }
  open_container_listeners();
}

void Worker::open_container_listeners() {
  for (auto& [socket, bind] : container_listeners_) {
    if (bind.listener != nullptr) continue;
    auto listener = net::StreamListener::share(
        loop_, socket->get(), [this, what = &bind.what](std::unique_ptr<net::Stream> stream) {
          accept_at(*what, std::move(stream));
        });
    if (listener.ok()) {
      bind.listener = std::move(*listener);
      continue;
    }
    LOG_WARN("cannot accept connections from a container; retrying", {"container", bind.what.container},
             {"error", listener.error()});
    container_timer_.start_after(limits().bind_retry);
  }
}

}  // namespace mesh::proxy
