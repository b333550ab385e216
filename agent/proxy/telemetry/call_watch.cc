#include "agent/proxy/telemetry/call_watch.h"

namespace mesh::proxy {
namespace {

template <class Value>
Value& watched_entry(ByWatchedCall<Value>& table, const WatchedCall& call) {
  if (const auto found = table.find(call); found != table.end()) return found->second;
  return table[{call.kind, std::string(call.target), std::string(call.caller), std::string(call.node_id),
                call.outside}];
}

model::CallerActivity activity_of(const BasicWatchedCall<std::string>& call, const ProxySnapshot& snapshot) {
  model::CallerActivity row{
      .target = call.target, .outside = call.outside, .kind = call.kind, .caller = call.caller};
  if (!call.caller.empty())
    row.node = call.node_id.empty() ? snapshot.node_name : node_name(snapshot, call.node_id);
  return row;
}

}  // namespace

void OpenCalls::add(const WatchedCall& call, std::uint64_t count) {
  if (count != 0) watched_entry(counts_, call) += count;
}

void CallWatch::record(WatchedCall call, MonoTime now) {
  if (last_begun_.size() >= kWatchedCallersMax && !last_begun_.contains(call))
    call.caller = call.node_id = {};
  watched_entry(last_begun_, call) = now;
}

model::CallActivity CallWatch::report(const OpenCalls& open, const ProxySnapshot& snapshot, MonoTime now) {
  if (now >= until_) since_ = now;
  until_ = now + model::kDrainWatchTime;
  std::erase_if(last_begun_, [now](const auto& row) { return now - row.second >= model::kDrainWatchTime; });
  model::CallActivity activity{.watched = now - since_};
  for (const auto& [call, count] : open.counts())
    activity.callers.emplace_back(activity_of(call, snapshot)).open = count;
  for (const auto& [call, time] : last_begun_)
    activity.callers.emplace_back(activity_of(call, snapshot)).idle = now - time;
  return activity;
}

}  // namespace mesh::proxy
