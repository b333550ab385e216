// The flows that have an open connection or request on one worker. Worker loop only.
#pragma once

#include <cstdint>
#include <set>
#include <string>
#include <string_view>

#include "agent/proxy/telemetry/flow_tally.h"
#include "model/peering/qualified_name.h"
#include "model/telemetry/path_template.h"

namespace mesh::proxy {

class OpenFlows {
 public:
  void add(const model::CallerName& source, std::string_view destination, bool granted,
           FlowRequest request = {}) {
    key_.destination = destination;
    key_.source = source.text();
    key_.method = request.method;
    key_.verdict = granted ? model::Verdict::Granted : model::Verdict::Allowed;
    key_.path.clear();
    if (!request.path.empty()) model::append_path_template(key_.path, request.path);
    if (keys_.contains(key_)) return;
    // As in the tally, callers in other sites must leave room for local ones.
    if (keys_.size() < (source.is_remote() ? kFlowsTalliedMax / 2 : kFlowsTalliedMax))
      keys_.insert(key_);
    else
      ++left_out_;
  }

  // Their count is 0, so a FlowTable only advances the time at which it last saw them.
  void append_to(FlowTally::Taken& taken, WallTime now) const {
    taken.left_out += left_out_;
    for (const model::FlowKey& key : keys_) {
      model::Flow& flow = taken.flows.emplace_back();
      flow.source = key.source;
      flow.destination = key.destination;
      flow.protocol = key.method.empty() ? model::Protocol::Tcp : model::Protocol::Http;
      flow.method = key.method;
      flow.path = key.path;
      flow.first_seen = flow.last_seen = now;
      flow.granted = key.verdict == model::Verdict::Granted ? 1 : 0;
    }
  }

 private:
  model::FlowKey key_;  // reused, to avoid an allocation per connection
  std::set<model::FlowKey> keys_;
  std::uint64_t left_out_ = 0;
};

}  // namespace mesh::proxy
