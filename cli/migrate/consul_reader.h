// Reads a running Consul. Repeated reads fetch keys, instances and ACL objects only if their index has
// changed.
#pragma once

#include <set>

#include "cli/migrate/consul_client.h"
#include "cli/migrate/consul_data.h"

namespace mesh::cli {

class ConsulReader {
 public:
  explicit ConsulReader(ConsulClient& consul) : consul_(consul) {}

  // These update data(), which must not be used after an error.
  [[nodiscard]] Status read_all();
  [[nodiscard]] Status read_settings();
  [[nodiscard]] Status read_nodes();
  // Adds the inventory to data(). Its errors are recorded there, because nothing in it is copied.
  void read_inventory();
  [[nodiscard]] const ConsulData& data() const { return data_; }

 private:
  Status check_token();
  Status read_keys();
  Status read_ambiguous_keys(const std::map<std::string, std::size_t>& listed, KeyMap& keys);
  Status read_acl(model::AclKind kind, std::string_view list_path, std::string_view id_field);
  Status read_templates();
  Status read_rules();

  ConsulClient& consul_;
  ConsulData data_;
  std::pair<std::uint64_t, std::uint64_t> catalog_indexes_;  // of nodes and services
  std::string version_;
  std::string primary_;
  bool has_read_templates_ = false;
  std::set<std::string_view> unknown_kinds_;  // entry kinds that this version lacks
};

}  // namespace mesh::cli
