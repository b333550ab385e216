// Projection: the part of the catalog that one peer may see, maintained incrementally. No I/O.
#pragma once

#include "model/catalog/config_watch.h"
#include "model/peering/exports.h"
#include "server/peering/site_rows.h"

namespace mesh::server {

class Projection {
 public:
  // Accepts any version of the catalog. Requires an initialized cluster.
  void update(const model::Catalog& catalog, const model::Peering& peering);

  [[nodiscard]] const SiteRows& rows() const { return rows_; }
  [[nodiscard]] const model::PeerSite& site() const { return site_; }

 private:
  using Rows = std::vector<model::RowChange>;

  [[nodiscard]] std::set<std::string> changed_nodes(const model::Catalog& older,
                                                    const std::set<std::string>& changed_exports) const;
  [[nodiscard]] Rows rows_of(const model::Node& node) const;
  void add_terminated(const model::Node& gateway, Rows& rows) const;
  void project_node(const std::string& id);
  void project_config(const std::string& service);
  void put(model::RowChange row);

  model::Catalog catalog_;
  model::ConfigWatch config_;
  model::ExportPolicy policy_;
  std::set<std::pair<std::string, std::string>> terminating_;  // node IDs and gateway names
  SiteRows rows_;
  model::PeerSite site_;
};

}  // namespace mesh::server
