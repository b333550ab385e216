#include "agent/proxy/udp/flow_table.h"

#include <algorithm>
#include <vector>

#include "net/loop/loop.h"

namespace mesh::proxy {
namespace {

constexpr Duration kUdpExpiryInterval = seconds(5);

}  // namespace

UdpFlowTable::Flow::Flow(UdpFlowTable& table, const std::string& caller)
    : table_(table), used_at_(table.loop_.now()) {
  table.make_room(caller);
  caller_ = &table.callers_.try_emplace(caller, Caller{caller}).first->second;
  position_ = caller_->flows[0].insert(caller_->flows[0].end(), this);
  if (table.size_++ == 0) table.timer_.start_after(kUdpExpiryInterval);
  ++table.total_;
  table.gauge_.add(1);
}

UdpFlowTable::Flow::~Flow() {
  caller_->flows[replied_].erase(position_);
  if (caller_->size() == 0) table_.callers_.erase(table_.callers_.find(caller_->name));
  --table_.size_;
  --table_.total_;
  table_.gauge_.add(-1);
}

void UdpFlowTable::Flow::touch(bool is_reply) {
  std::list<Flow*>& to = caller_->flows[is_reply];
  to.splice(to.end(), caller_->flows[replied_], position_);
  replied_ = is_reply;
  used_at_ = table_.loop_.now();
}

UdpFlowTable::Flow& UdpFlowTable::Caller::oldest() const {
  const auto& [waiting, replied] = flows;
  if (waiting.empty()) return *replied.front();
  if (replied.empty()) return *waiting.front();
  const bool overdue = waiting.front()->used_at_ + kUdpReplyAllowance < replied.front()->used_at_;
  return overdue ? *waiting.front() : *replied.front();
}

void UdpFlowTable::make_room(const std::string& caller) {
  const auto own = callers_.find(caller);
  if (own != callers_.end() && own->second.size() >= limits_.per_caller) return own->second.oldest().expire();
  if (total_ < limits_.total || size_ < limits_.guaranteed) return;
  const auto size_of = [](const auto& entry) { return entry.second.size(); };
  std::ranges::max_element(callers_, {}, size_of)->second.oldest().expire();
}

void UdpFlowTable::expire_idle() {
  std::vector<Flow*> idle;
  const MonoTime now = loop_.now();
  for (const auto& [name, caller] : callers_) {
    for (const std::list<Flow*>& flows : caller.flows)
      for (auto at = flows.begin(); at != flows.end() && now - (*at)->used_at_ >= kUdpIdleTimeout; ++at)
        idle.push_back(*at);
  }
  for (Flow* flow : idle) flow->expire();
  if (size_ != 0) timer_.start_after(kUdpExpiryInterval);
}

}  // namespace mesh::proxy
