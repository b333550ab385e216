#include "agent/proxy/telemetry/open_flow_table.h"

#include <utility>

namespace mesh::proxy {

void OpenFlowTable::Hold::set(OpenFlowTable& table, const model::CallerName& source,
                              std::string_view destination, bool granted, FlowRequest request) {
  OpenFlows::set_key(table.key_, source, destination, granted, request);
  if (is_set() && flow_->first == table.key_) return;
  reset();
  table_ = &table;
  flow_ = table.held_.try_emplace(table.key_, Held{.count = 0, .is_remote = source.is_remote()}).first;
  if (flow_->second.count++ == 0) table.mark_changed();
}

void OpenFlowTable::Hold::reset() {
  OpenFlowTable* const table = std::exchange(table_, nullptr);
  if (table == nullptr || --flow_->second.count != 0) return;
  table->held_.erase(flow_);
  table->mark_changed();
}

void OpenFlowTable::Requests::join_flow_table(OpenFlowTable& table) {
  if (table_ != nullptr) return;
  table_ = &table;
  slot_ = table.busy_.size();
  table.busy_.push_back(this);
  table.mark_changed();
}

void OpenFlowTable::Requests::leave_flow_table() {
  OpenFlowTable* const table = std::exchange(table_, nullptr);
  if (table == nullptr) return;
  table->busy_.back()->slot_ = slot_;
  table->busy_[slot_] = table->busy_.back();
  table->busy_.pop_back();
}

OpenFlows OpenFlowTable::list() {
  changed_.store(!busy_.empty(), std::memory_order_relaxed);
  OpenFlows flows;
  for (const auto& [key, held] : held_) flows.add(key, held.is_remote);
  for (const Requests* requests : busy_) requests->add_open_flows(flows);
  return flows;
}

}  // namespace mesh::proxy
