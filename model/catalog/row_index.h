// RowIndex: a secondary index of a RowTable. It orders rows by their own members, so it stores no keys.
// Copies are versions, with the costs and thread rules of PersistentSet.
#pragma once

#include <algorithm>
#include <compare>
#include <memory>
#include <string_view>
#include <utility>

#include "base/ascii.h"
#include "base/persistent_set.h"
#include "model/acl/acl.h"
#include "model/policy/intention.h"
#include "model/service/service.h"

namespace mesh::model {

// Sorts like fold_name(text).
struct FoldedView {
  std::string_view text;

  friend std::weak_ordering operator<=>(FoldedView a, FoldedView b) {
    const std::size_t common = std::min(a.text.size(), b.text.size());
    const char* left = a.text.data();
    const char* right = b.text.data();
    for (std::size_t i = 0; i < common; ++i) {
      if (left[i] == right[i]) continue;
      const int difference =
          static_cast<unsigned char>(to_lower(left[i])) - static_cast<unsigned char>(to_lower(right[i]));
      if (difference != 0) return difference <=> 0;
    }
    return a.text.size() <=> b.text.size();
  }
  friend bool operator==(FoldedView a, FoldedView b) { return std::is_eq(a <=> b); }
};

// Key: an ordered value that borrows from a row, made by Key::of(row). Its last member is `id`.
template <class T, class Key>
class RowIndex {
 public:
  // Either row may be null.
  void replace(const std::shared_ptr<const T>& before, const std::shared_ptr<const T>& after) {
    if (before && (!after || Key::of(*before) != Key::of(*after))) entries_.erase(Key::of(*before));
    if (after) entries_.set(PersistentRef<Entry>::make(0, after));
  }

  // An iterator to the first entry that is not before `key`. An entry has the members `row` and `key()`.
  [[nodiscard]] auto lower_bound(const Key& key) const { return entries_.lower_bound(key); }
  [[nodiscard]] auto end() const { return entries_.end(); }

  // Visits the rows whose keys differ from `group` only in `id`, which must be empty there.
  template <class Visitor>
  void each_in(const Key& group, Visitor visit) const {
    for (auto it = entries_.lower_bound(group); it != entries_.end(); ++it) {
      Key key = it->key();
      key.id = {};
      if (key != group) return;
      visit(*it->row);
    }
  }

 private:
  struct Entry : PersistentItem {
    explicit Entry(std::shared_ptr<const T> value) : row(std::move(value)) {}
    [[nodiscard]] Key key() const { return Key::of(*row); }
    std::shared_ptr<const T> row;
  };

  PersistentSet<Entry, &Entry::key> entries_;
};

struct InstanceOrder {
  FoldedView service;
  std::string_view node_id{};
  FoldedView id{};

  static InstanceOrder of(const ServiceInstance& row) { return {{row.name}, row.node_id, {row.id}}; }
  // NOLINTNEXTLINE(modernize-use-nullptr): it mistakes the implicit comparison with 0 for a pointer
  friend std::weak_ordering operator<=>(const InstanceOrder&, const InstanceOrder&) = default;
};

struct CheckOrder {
  std::string_view node_id;
  FoldedView service_id;
  FoldedView id{};

  static CheckOrder of(const Check& row) { return {row.node_id, {row.service_id}, {row.check_id}}; }
  // NOLINTNEXTLINE(modernize-use-nullptr)
  friend std::weak_ordering operator<=>(const CheckOrder&, const CheckOrder&) = default;
};

struct IntentionOrder {
  FoldedView destination;
  FoldedView source;
  std::string_view id{};

  static IntentionOrder of(const Intention& row) { return {{row.destination}, {row.source}, row.id}; }
  // NOLINTNEXTLINE(modernize-use-nullptr)
  friend std::weak_ordering operator<=>(const IntentionOrder&, const IntentionOrder&) = default;
};

struct AclNameOrder {
  AclKind kind;
  FoldedView name;
  FoldedView id{};

  static AclNameOrder of(const AclObject& row) { return {row.kind, {row.name}, {row.id}}; }
  // NOLINTNEXTLINE(modernize-use-nullptr)
  friend std::weak_ordering operator<=>(const AclNameOrder&, const AclNameOrder&) = default;
};

}  // namespace mesh::model
