// Tracks the open flows of one worker, so that listing them visits no idle connection. Connections are
// counted by flow when they are admitted, and only HTTP connections with a request in flight are visited.
// Worker loop only, except where noted.
#pragma once

#include <atomic>
#include <cstddef>
#include <map>
#include <memory>
#include <string_view>
#include <vector>

#include "agent/proxy/telemetry/open_flows.h"

namespace mesh::proxy {

class OpenFlowTable {
  struct Held {
    std::size_t count = 0;
    bool is_remote = false;  // the caller is in another site
  };
  using HeldFlows = std::map<model::FlowKey, Held>;

 public:
  // Keeps the flow of one connection listed. Reset or destroy it before the table.
  class Hold {
   public:
    Hold() = default;
    ~Hold() { reset(); }
    Hold(const Hold&) = delete;
    Hold& operator=(const Hold&) = delete;

    // Replaces the previous flow.
    void set(OpenFlowTable& table, const model::CallerName& source, std::string_view destination,
             bool granted, FlowRequest request = {});
    void reset();
    [[nodiscard]] bool is_set() const { return table_ != nullptr; }

   private:
    OpenFlowTable* table_ = nullptr;
    HeldFlows::iterator flow_{};
  };

  // A connection whose flows change with each request.
  class Requests {
   public:
    Requests() = default;
    virtual ~Requests() { leave_flow_table(); }
    Requests(const Requests&) = delete;
    Requests& operator=(const Requests&) = delete;

    virtual void add_open_flows(OpenFlows& flows) const = 0;
    // Both are idempotent. Leave before the table is destroyed.
    void join_flow_table(OpenFlowTable& table);
    void leave_flow_table();

   private:
    OpenFlowTable* table_ = nullptr;
    std::size_t slot_ = 0;
  };

  [[nodiscard]] OpenFlows list();
  // Any thread. If false, list() would return what it returned last.
  [[nodiscard]] bool may_have_changed() const { return changed_.load(std::memory_order_relaxed); }
  // The collecting thread's cache of the last list. Only that thread uses the value.
  [[nodiscard]] const std::shared_ptr<OpenFlows>& collected() const { return collected_; }

 private:
  void mark_changed() { changed_.store(true, std::memory_order_relaxed); }

  HeldFlows held_;
  model::FlowKey key_;  // reused, to avoid an allocation per connection
  std::vector<Requests*> busy_;
  std::atomic<bool> changed_{false};
  const std::shared_ptr<OpenFlows> collected_ = std::make_shared<OpenFlows>();
};

}  // namespace mesh::proxy
