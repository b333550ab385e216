// PersistentMap<K, V>: an ordered map whose copies are versions: a PersistentSet of pairs, which says what that costs and what
// threads may do. An entry is one allocation {count, key, value}.
#pragma once

#include <cstddef>
#include <functional>
#include <initializer_list>
#include <iterator>
#include <utility>

#include "base/persistent_set.h"

namespace mesh {

template <class K, class V, class Compare = std::less<>>
class PersistentMap {
  struct Entry : PersistentItem {
    std::pair<const K, V> pair;
    Entry(K key, V value) : pair(std::move(key), std::move(value)) {}
    [[nodiscard]] const K& key() const { return pair.first; }
  };
  using Entries = PersistentSet<Entry, &Entry::key, Compare>;

 public:
  using value_type = std::pair<const K, V>;

  class Iterator {
   public:
    using iterator_category = std::forward_iterator_tag;
    using value_type = std::pair<const K, V>;
    using difference_type = std::ptrdiff_t;
    using pointer = const value_type*;
    using reference = const value_type&;

    Iterator() = default;
    reference operator*() const { return at_->pair; }
    pointer operator->() const { return &at_->pair; }
    Iterator& operator++() {
      ++at_;
      return *this;
    }
    Iterator operator++(int) { return Iterator(at_++); }
    friend bool operator==(const Iterator&, const Iterator&) = default;

   private:
    friend class PersistentMap;
    explicit Iterator(const typename Entries::Iterator& at) : at_(at) {}
    typename Entries::Iterator at_;
  };
  using const_iterator = Iterator;

  PersistentMap() = default;
  PersistentMap(std::initializer_list<value_type> pairs) {
    for (const value_type& pair : pairs) set(pair.first, pair.second);
  }

  [[nodiscard]] std::size_t size() const { return entries_.size(); }
  [[nodiscard]] bool empty() const { return entries_.empty(); }

  // The value at `key`, or null; valid until this version changes or is dropped.
  template <class Q>
  [[nodiscard]] const V* find(const Q& key) const {
    const Entry* entry = entries_.find(key);
    return entry == nullptr ? nullptr : &entry->pair.second;
  }
  template <class Q>
  [[nodiscard]] bool contains(const Q& key) const {
    return entries_.find(key) != nullptr;
  }

  [[nodiscard]] Iterator begin() const { return Iterator(entries_.begin()); }
  [[nodiscard]] Iterator end() const { return {}; }

  // The first entry whose key is not less than `key`.
  template <class Q>
  [[nodiscard]] Iterator lower_bound(const Q& key) const {
    return Iterator(entries_.lower_bound(key));
  }

  // Inserts or replaces. True if the key is new.
  bool set(K key, V value) { return entries_.set(PersistentRef<Entry>::make(0, std::move(key), std::move(value))); }

  // True if the key was there.
  template <class Q>
  bool erase(const Q& key) {
    return entries_.erase(key);
  }

  void clear() { entries_.clear(); }

  // Calls visit(key, const V* before, const V* after); see PersistentSet.
  template <class Visitor>
  void each_difference(const PersistentMap& older, Visitor visit) const {
    entries_.each_difference(older.entries_, [&](const Entry* before, const Entry* after) {
      visit((after != nullptr ? after : before)->key(), before == nullptr ? nullptr : &before->pair.second,
            after == nullptr ? nullptr : &after->pair.second);
    });
  }

  // As PersistentSet has them.
  [[nodiscard]] bool same_version(const PersistentMap& other) const { return entries_.same_version(other.entries_); }
  void check_shape() const { entries_.check_shape(); }

 private:
  Entries entries_;
};

}  // namespace mesh
