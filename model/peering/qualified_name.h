// The names of callers and services as the data plane holds them: the text form, parsed once. Text does not
// convert to them, and neither converts to the other. Plain values; any thread.
#pragma once

#include <fmt/core.h>
#include <fmt/format.h>

#include <concepts>
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <utility>

#include "model/peering/service_key.h"

namespace mesh::model {

// "web", "node/host-a", "peer/west/web" or "peer/west/node/ID". Empty until the name is known.
class QualifiedName {
 public:
  [[nodiscard]] const std::string& text() const { return text_; }
  [[nodiscard]] bool empty() const { return text_.empty(); }
  // Malformed text such as "peer/west" is remote and has no peer(), so it is never treated as local.
  [[nodiscard]] bool is_remote() const { return remote_; }
  [[nodiscard]] std::string_view peer() const;  // the peering's alias
  [[nodiscard]] std::string_view name() const;  // without the peer

  bool operator==(const QualifiedName& other) const { return text_ == other.text_; }
  bool operator==(std::string_view other) const { return text_ == other; }

 protected:
  QualifiedName() = default;
  explicit QualifiedName(std::string text);
  [[nodiscard]] bool is_local_node() const { return local_node_; }

 private:
  std::string text_;
  std::uint32_t name_offset_ = 0;
  bool remote_ = false;
  bool local_node_ = false;
};

class ServiceName : public QualifiedName {
 public:
  ServiceName() = default;
  template <std::size_t N>
  ServiceName(const char (&literal)[N]) : QualifiedName(literal) {}
  explicit ServiceName(ServiceKey key) : QualifiedName(key.is_local() ? std::move(key.name) : key.text()) {}
  [[nodiscard]] static ServiceName local(std::string name) { return parse(std::move(name)); }
  [[nodiscard]] static ServiceName parse(std::string text) { return ServiceName(std::move(text)); }

  // Tables of services are keyed by the text.
  operator const std::string&() const { return text(); }

 private:
  explicit ServiceName(std::string&& text) : QualifiedName(std::move(text)) {}
};

class CallerName : public QualifiedName {
 public:
  CallerName() = default;
  template <std::size_t N>
  CallerName(const char (&literal)[N]) : QualifiedName(literal) {}
  // `peer` is empty for this cluster.
  [[nodiscard]] static CallerName of_service(std::string name, std::string_view peer = {});
  [[nodiscard]] static CallerName of_node(std::string_view node, std::string_view peer = {});
  [[nodiscard]] static CallerName parse(std::string text) { return CallerName(std::move(text)); }

  // A process in this cluster that belongs to no service.
  using QualifiedName::is_local_node;
  // Such as person/alice@example.com, whose connections a host forwards.
  [[nodiscard]] bool is_person() const;
  // The name under which it shares limits. A peer can create any number of callers, so they count as one.
  [[nodiscard]] std::string budget_name() const;

 private:
  explicit CallerName(std::string&& text) : QualifiedName(std::move(text)) {}
};

}  // namespace mesh::model

template <std::derived_from<mesh::model::QualifiedName> Name>
struct fmt::formatter<Name> : fmt::formatter<std::string_view> {
  auto format(const Name& name, fmt::format_context& context) const {
    return fmt::formatter<std::string_view>::format(name.text(), context);
  }
};
