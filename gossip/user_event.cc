#include "gossip/user_event.h"

#include <algorithm>
#include <iterator>

#include "base/mutant.h"
#include "base/uuid.h"

namespace mesh::gossip {

MESH_MESSAGE_TABLE(UserEvent, MESH_USER_EVENT_FIELDS)

Status check_event(const UserEvent& event) {
  if (!Uuid::parse(event.id).ok()) return error(Code::Invalid, "the event ID is not a valid UUID");
  if (event.name.empty()) return error(Code::Invalid, "the event name is missing");
  if (event.payload.size() > kEventPayloadMax)
    return error(Code::Invalid, "the payload of {} bytes exceeds the limit of {}: put it in the key-value store and send the key",
                 event.payload.size(), kEventPayloadMax);
  for (const std::string* text : {&event.name, &event.node_filter, &event.service_filter, &event.tag_filter}) {
    if (text->size() > kEventNameMax) return error(Code::Invalid, "an event name or filter of {} bytes exceeds the limit of {}", text->size(), kEventNameMax);
  }
  return {};
}

void EventLog::hear_clock(std::uint64_t clock, std::uint64_t now) {
  if (clock <= now + kEventClockAhead) clock_ = std::max(clock_, clock);
}

UserEvent EventLog::fire(UserEvent event, std::uint64_t now) {
  clock_ = clock(now) + 1;
  event.ltime = clock_;
  keep(event);
  return event;
}

bool EventLog::hear(const UserEvent& event, std::uint64_t now) {
  if (event.ltime > now + kEventClockAhead) return false;
  const bool known = event.ltime <= floor_ || events_.contains({event.ltime, event.id});
  if (known && !MESH_MUTANT(GossipEventsRepeated)) return false;
  clock_ = std::max(clock_, event.ltime);
  keep(event);
  return true;
}

void EventLog::keep(const UserEvent& event) {
  events_.insert_or_assign({event.ltime, event.id}, event);
  if (events_.size() <= kEventsKept) return;
  floor_ = events_.begin()->first.first;
  events_.erase(events_.begin());
}

std::vector<UserEvent> EventLog::newest(std::size_t most) const {
  std::vector<UserEvent> out;
  const std::size_t skipped = events_.size() - std::min(most, events_.size());
  for (auto event = std::next(events_.begin(), static_cast<std::ptrdiff_t>(skipped)); event != events_.end(); ++event) out.push_back(event->second);
  return out;
}

}  // namespace mesh::gossip
