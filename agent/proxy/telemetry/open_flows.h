// The flows that have an open connection or request on one worker, at one moment.
#pragma once

#include <cstdint>
#include <set>
#include <string>
#include <string_view>

#include "agent/proxy/telemetry/flow_tally.h"
#include "model/peering/qualified_name.h"
#include "model/telemetry/path_template.h"
#include "net/http1/message.h"

namespace mesh::proxy {

class OpenFlows {
 public:
  static void set_key(model::FlowKey& key, const model::CallerName& source, std::string_view destination,
                      bool granted, FlowRequest request) {
    key.destination = destination;
    key.source = source.text();
    const bool is_other = !request.method.empty() && net::method_of(request.method) == net::HttpMethod::Other;
    key.method = is_other ? model::kOtherMethod : request.method;
    key.verdict = granted ? model::Verdict::Granted : model::Verdict::Allowed;
    key.path.clear();
    if (!request.path.empty()) model::append_path_template(key.path, request.path);
  }

  void add(const model::CallerName& source, std::string_view destination, bool granted, FlowRequest request) {
    set_key(key_, source, destination, granted, request);
    add(key_, source.is_remote());
  }
  void add(const model::FlowKey& key, bool is_remote) {
    if (keys_.contains(key)) return;
    // As in the tally, callers in other sites must leave room for local ones.
    if (keys_.size() < (is_remote ? kFlowsTalliedMax / 2 : kFlowsTalliedMax))
      keys_.insert(key);
    else
      ++left_out_;
  }
  [[nodiscard]] bool empty() const { return keys_.empty(); }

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
  model::FlowKey key_;  // reused, to avoid an allocation per request
  std::set<model::FlowKey> keys_;
  std::uint64_t left_out_ = 0;
};

}  // namespace mesh::proxy
