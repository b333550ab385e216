// Compiles the openapi entries that this host enforces: those of its gateways' routes, and those of all
// service-routers and service-defaults, because any host may call a service or explain a call. A large one is
// compiled on another thread, and its previous version applies meanwhile. Without one, requests wait. One
// loop.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>

#include "agent/proxy/snapshot/snapshot.h"
#include "agent/service.h"
#include "model/catalog/config_watch.h"
#include "net/loop/work_queue.h"

namespace mesh::agent {

class ApiContracts final : public SnapshotSource {
 public:
  // `previous` may hold contracts that are already compiled.
  ApiContracts(net::Loop& loop, UniqueFunction<void()> on_change,
               std::shared_ptr<const proxy::ContractTable> previous = nullptr)
      : on_change_(std::move(on_change)),
        table_(std::move(previous)),
        queue_(loop.ref(), net::WorkerPool::cpu()) {}

  void update(const AgentView& view) override;
  [[nodiscard]] bool loading() const override;
  void contribute(ProxyFeedInput&, proxy::SourcedParts& parts) const override { parts.contracts = table_; }
  void add_facts(DoctorFacts& facts) const override;

 private:
  using ContractPtr = std::shared_ptr<const model::openapi::Contract>;
  using Compiled = Result<ContractPtr>;
  using EntryPtr = std::shared_ptr<const model::ConfigEntry>;
  struct Wanted {
    EntryPtr entry;  // null if it does not exist
    bool compiling = false;
    std::string failure{};
  };

  [[nodiscard]] bool track_routes(const model::Catalog& catalog);
  [[nodiscard]] std::set<std::string> wanted_names(const LocalState& local) const;
  void load(const std::string& name, const EntryPtr& entry, std::size_t& inline_count);
  void finish(const std::string& name, Compiled compiled);
  void set(const std::string& name, std::optional<ContractPtr> contract);  // empty removes it

  UniqueFunction<void()> on_change_;
  model::ConfigWatch config_;
  std::uint64_t local_revision_ = 0;
  std::map<std::string, EntryPtr> routes_;  // those with an OpenAPI filter, by config_key()
  std::map<std::string, Wanted> wanted_;    // by folded name
  std::shared_ptr<const proxy::ContractTable> table_;
  net::WorkQueue queue_;
};

}  // namespace mesh::agent
