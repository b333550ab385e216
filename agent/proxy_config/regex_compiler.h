// Compiles a snapshot's new regular expressions on another thread. The service with the cheapest ones goes
// first, so costly entries delay only their own requests. One loop.
#pragma once

#include <map>
#include <vector>

#include "agent/proxy/snapshot/snapshot.h"
#include "base/text/regex_scope.h"
#include "net/loop/work_queue.h"

namespace mesh::agent {

class RegexCompiler {
 public:
  RegexCompiler(net::Loop& loop, UniqueFunction<void()> on_change)
      : on_change_(std::move(on_change)), queue_(loop.ref(), net::WorkerPool::cpu()) {}

  // Compiles up to kInlineRegexCost before it returns.
  void add(const RegexScope::Deferred& deferred);
  // Null if there are none.
  [[nodiscard]] const std::shared_ptr<const proxy::CompilingServices>& services() const { return services_; }

 private:
  struct Batch {
    std::string service;
    std::vector<std::weak_ptr<const RegexProgram>> programs;  // those of a deleted entry expire
  };
  using Batches = std::multimap<std::size_t, Batch>;  // by cost

  void count(const std::string& service, int change);
  void run_next();

  UniqueFunction<void()> on_change_;
  Batches batches_;
  std::shared_ptr<const proxy::CompilingServices> services_;
  bool running_ = false;
  net::WorkQueue queue_;
};

}  // namespace mesh::agent
