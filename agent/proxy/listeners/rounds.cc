#include "agent/proxy/listeners/rounds.h"

#include <algorithm>

#include "net/loop/loop.h"

namespace mesh::proxy {

void Rounds::join(Visited& who, MonoTime first_visit) {
  CHECK(who.place_ == Visited::kNowhere);
  who.place_ = entries_.size();
  entries_.push_back({first_visit, &who});
  if (first_visit < timer_.deadline()) timer_.start_at(first_visit);
}

// The last one takes its place.
void Rounds::leave(Visited& who) {
  if (who.place_ == Visited::kNowhere) return;
  const std::size_t place = std::exchange(who.place_, Visited::kNowhere);
  if (place + 1 != entries_.size()) {
    entries_[place] = entries_.back();
    entries_[place].who->place_ = place;
  }
  entries_.pop_back();
}

// It begins where the round before had to stop: else those in front could take every visit for good.
void Rounds::go() {
  const MonoTime now = loop_.now();
  std::size_t visits = 0;
  for (std::size_t looks = entries_.size(); looks > 0 && visits < kRoundVisitsMax && !entries_.empty(); --looks) {
    if (next_ >= entries_.size()) next_ = 0;
    Visited* const who = entries_[next_].who;
    if (entries_[next_].due <= now) {
      ++visits;
      const Duration pause = who->visit(now);
      if (who->place_ != next_) continue;  // it has left: another one is here
      entries_[next_].due = now + pause;
    }
    ++next_;
  }
  MonoTime next = kNever;
  for (const Entry& entry : entries_) next = std::min(next, entry.due);
  timer_.start_at(next == kNever ? kNever : std::max(next, now + kRoundPause));
}

}  // namespace mesh::proxy
