// JSON objects of Consul's API that join several rows. Pure; any thread. Rows that stand alone are written by their
// tables (base/schema/message_json.h).
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "base/text/filter.h"
#include "base/text/json.h"
#include "base/result.h"
#include "agent/http_api/target.h"
#include "agent/state/local_state.h"
#include "agent/membership/member.h"
#include "model/acl/token_secrets.h"
#include "model/catalog/catalog.h"

namespace mesh::agent {

class Reading;

// "key": "value"
inline void write_text(JsonWriter& out, std::string_view key, std::string_view value) {
  out.key(key);
  out.string(value);
}

// "key": 7
inline void write_number(JsonWriter& out, std::string_view key, std::int64_t value) {
  out.key(key);
  out.integer(value);
}

inline void write_unsigned(JsonWriter& out, std::string_view key, std::uint64_t value) {
  out.key(key);
  out.unsigned_integer(value);
}

inline void write_bool(JsonWriter& out, std::string_view key, bool value) {
  out.key(key);
  out.boolean(value);
}

// "key": {"a": "1"}
void write_pairs(JsonWriter& out, std::string_view key, const auto& pairs) {
  out.key(key);
  out.begin_object();
  for (const auto& [name, value] : pairs) write_text(out, name, value);
  out.end_object();
}

// ["a", "b"]
void write_texts(JsonWriter& out, const auto& texts) {
  out.begin_list();
  for (const std::string_view text : texts) out.string(text);
  out.end_list();
}

// How imported rows are shown. Their stored indexes are the peer's, which mean nothing in this cluster.
struct ImportLabel {
  std::string_view alias{};  // empty for local rows
  std::uint64_t create_index = 0;
  std::uint64_t modify_index = 0;
};
[[nodiscard]] ImportLabel import_label(const Reading& reading);

// Use these instead of write_json(): they hide placeholder node IDs and expand the Proxy object.
void write_node(JsonWriter& out, const model::Node& node, const ImportLabel& peer = {});
void write_instance(JsonWriter& out, const model::ServiceInstance& instance, const ImportLabel& peer = {});
void write_instance_members(JsonWriter& out, const model::ServiceInstance& instance);

// HealthCheck: the row with the node's name and the tags of its instance; null: it is a check of the node.
void write_check(JsonWriter& out, const model::Rights& rights, const model::Check& check, std::string_view node, const model::ServiceInstance* instance, const ImportLabel& peer = {});
// As agents show what is registered with them.
void write_local_service(JsonWriter& out, const model::ServiceInstance& instance, std::string_view datacenter);
void write_local_check(JsonWriter& out, const model::Rights& rights, const LocalState& local, const model::Check& check);

// {"Node": ..., "Service": ..., "Checks": [...]} of health/service.
void write_health_entry(JsonWriter& out, const model::InstanceView& view, Reading& reading);
// The flat object of catalog/service.
void write_catalog_service(JsonWriter& out, const model::InstanceView& view, Reading& reading);
// Whose API this is. Clients compare it with what they need (Nomad places no service below 1.8.0); of meshd they know
// nothing.
inline constexpr std::string_view kConsulVersion = "1.21.0";

// An entry of agent/members.
void write_member(JsonWriter& out, const Member& member, std::string_view datacenter);
// What the catalog says of a node as such an entry, for agents that do not gossip.
[[nodiscard]] Member member_of(const model::Catalog& catalog, const model::Node& node);

// The parameters node-meta, tag, passing and filter as predicates.
class Selection {
 public:
  // Fails on an invalid filter or value of passing. A node-meta without a colon selects an empty value.
  [[nodiscard]] static Result<Selection> of(const Target& target);
  // The reading fails if the filter costs too much.
  [[nodiscard]] static Result<Selection> of(Reading& reading);

  [[nodiscard]] bool wants_passing() const { return passing_; }
  [[nodiscard]] bool has(const model::Node& node) const;
  [[nodiscard]] bool has(const model::InstanceView& view) const;
  // Whether the filter, if there is one, holds for the JSON that `element` writes.
  template <class Element>
  [[nodiscard]] bool has_written(const Element& element) const {
    if (!filter_) return true;
    std::string json;
    JsonWriter out(json);
    element(out);
    return filter_holds(json);
  }
  // Writes an element of a list, or a member of an object, unless the filter leaves it out.
  template <class Element>
  void write(JsonWriter& out, const Element& element) const {
    if (has_written(element)) element(out);
  }
  template <class Element>
  void write(JsonWriter& out, std::string_view key, const Element& element) const {
    if (!has_written(element)) return;
    out.key(key);
    element(out);
  }

 private:
  [[nodiscard]] bool filter_holds(std::string_view json) const;

  std::vector<std::pair<std::string, std::string>> node_meta_;
  std::vector<std::string> tags_;
  bool passing_ = false;
  std::optional<Filter> filter_;
};

// Defined in acl.cc.
void write_acl(JsonWriter& out, const model::Catalog& catalog, const model::AclObject& object, std::string_view secret = model::kHiddenSecret);

}  // namespace mesh::agent
