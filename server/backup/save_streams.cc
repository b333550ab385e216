#include "server/backup/save_streams.h"

#include <algorithm>
#include <utility>

#include "base/text/time_text.h"
#include "net/loop/timer.h"
#include "server/backup/saved_state.h"

namespace mesh::server {

class SaveStreams::Save final : public net::RpcServerStreamObserver {
 public:
  Save(SaveStreams& owner, const State& state, std::unique_ptr<net::RpcServerStream> stream)
      : owner_(owner), state_(state), stream_(std::move(stream)), stalled_(owner.loop_, [this] { give_up(); }) {
    stream_->set_observer(this);
  }
  ~Save() override { stream_->set_observer(nullptr); }

  void start(const model::SaveOpening& opening) {
    if (send(encode(opening))) on_writable();
  }
  void end(Error why) { stream_->end(std::move(why)); }

  void on_writable() override {
    while (true) {
      Bytes piece = state_.next();
      if (piece.empty()) break;
      if (!send(std::move(piece))) return;
    }
    stream_->end({});
    over();
  }
  void on_closed() override { over(); }

 private:
  bool send(Bytes piece) {
    stalled_.start_after(owner_.stalled_max_);
    return stream_->send(net::share(std::move(piece)));
  }
  void give_up() {
    end(error(Code::Timeout, "snapshot aborted: the client has read nothing for {}", format_duration(owner_.stalled_max_)));
    over();
  }
  void over() {
    stalled_.stop();  // it may be due in this very turn, in which the save still exists
    owner_.remove(*this);
  }

  SaveStreams& owner_;
  SavedState state_;
  std::unique_ptr<net::RpcServerStream> stream_;
  net::Timer stalled_;
};

SaveStreams::SaveStreams(net::Loop& loop, Duration stalled_max) : loop_(loop), stalled_max_(stalled_max) {}

SaveStreams::~SaveStreams() {
  for (const auto& save : saves_) save->end(error(Code::Unavailable, "the server is stopping"));
}

void SaveStreams::begin(const State& state, const model::SaveOpening& opening, std::unique_ptr<net::RpcServerStream> stream) {
  if (state.catalog().cluster() == nullptr) return stream->end(error(Code::Precondition, "cannot save a snapshot: the cluster is not initialized yet"));
  if (saves_.size() >= kSavesMax) return stream->end(error(Code::Overloaded, "too many snapshots in progress on this server (limit {}); retry later", kSavesMax));
  saves_.push_back(std::make_unique<Save>(*this, state, std::move(stream)));
  saves_.back()->start(opening);
}

void SaveStreams::remove(Save& save) {
  const auto found = std::find_if(saves_.begin(), saves_.end(), [&](const auto& each) { return each.get() == &save; });
  if (found == saves_.end()) return;
  loop_.destroy_later(std::move(*found));
  saves_.erase(found);
}

}  // namespace mesh::server
