// PersistentSet<T>: an ordered set of records whose copies are versions. Copying is O(1) and shares the whole tree;
// changing one version copies only the nodes on the path to the change that another version still uses, so
// publishing a new version of a large table costs what changed, not its size.
//
// Threads: a version that nobody changes may be read, copied and dropped by any number of threads at once;
// two threads may change two versions that share structure. One version has one writer at a time, and no
// readers then. (Counts are atomic; a node is changed in place only while this version is its sole owner.)
//
// A record is immutable, derives from PersistentItem and is made by PersistentRef<T>::make. Several sets, in different orders,
// may hold the same records. Cost: a pointer in each takes 8 bytes at about 70 % fill (keys that arrive in order leave nodes three
// quarters full). The tree itself is in persistent_tree.h.
//
// Compare must be transparent if lookups use other types than the key (std::less<> for std::string keys and
// string_view). Iterators are invalidated by any change of the version they came from and must not outlive it.
#pragma once

#include <cstddef>
#include <functional>
#include <iterator>
#include <new>
#include <utility>

#include "base/check.h"
#include "base/persistent_tree.h"

namespace mesh {

// What a record begins with: the count of those who hold it.
using PersistentItem = persistent_detail::Item;

// Holds a record; null: none. Copies hold the same one.
template <class T>
class PersistentRef {
 public:
  PersistentRef() = default;
  PersistentRef(const PersistentRef& other) : target_(other.target_) {
    if (target_ != nullptr) target_->refs.fetch_add(1, std::memory_order_relaxed);
  }
  PersistentRef(PersistentRef&& other) noexcept : target_(other.release()) {}
  PersistentRef& operator=(PersistentRef other) noexcept {
    std::swap(target_, other.target_);
    return *this;
  }
  ~PersistentRef() {
    if (target_ != nullptr && target_->refs.fetch_sub(1, std::memory_order_acq_rel) == 1) destroy(target_);
  }

  // tail_bytes: room behind the object, in the same block of memory.
  template <class... Args>
  [[nodiscard]] static PersistentRef make(std::size_t tail_bytes, Args&&... args) {
    PersistentRef out;
    out.target_ = new (::operator new(sizeof(T) + tail_bytes)) T(std::forward<Args>(args)...);
    return out;
  }

  [[nodiscard]] T* get() const { return target_; }
  T* operator->() const { return target_; }
  T& operator*() const { return *target_; }
  explicit operator bool() const { return target_ != nullptr; }

 private:
  template <class, auto, class>
  friend class PersistentSet;

  static void destroy(PersistentItem* item) {
    T* record = static_cast<T*>(item);
    record->~T();
    ::operator delete(record);
  }
  [[nodiscard]] T* release() { return std::exchange(target_, nullptr); }

  T* target_ = nullptr;
};

// Key: a function of T without arguments that gives what the set is ordered by.
template <class T, auto Key, class Compare = std::less<>>
class PersistentSet {
 public:
  using value_type = T;

  class Iterator {
   public:
    using iterator_category = std::forward_iterator_tag;
    using value_type = T;
    using difference_type = std::ptrdiff_t;
    using pointer = const T*;
    using reference = const T&;

    Iterator() = default;
    reference operator*() const { return record(cursor_.item()); }
    pointer operator->() const { return &**this; }
    Iterator& operator++() {
      cursor_.advance();
      return *this;
    }
    Iterator operator++(int) {
      Iterator before = *this;
      cursor_.advance();
      return before;
    }
    friend bool operator==(const Iterator&, const Iterator&) = default;

   private:
    friend class PersistentSet;
    explicit Iterator(const persistent_detail::Cursor& cursor) : cursor_(cursor) {}
    persistent_detail::Cursor cursor_;
  };
  using const_iterator = Iterator;

  [[nodiscard]] std::size_t size() const { return tree_.size(); }
  [[nodiscard]] bool empty() const { return tree_.size() == 0; }

  // The record at `key`, or null; valid until this version changes or is dropped.
  template <class Q>
  [[nodiscard]] const T* find(const Q& key) const {
    const persistent_detail::Item* item = tree_.find(search(key));
    return item == nullptr ? nullptr : &record(*item);
  }

  [[nodiscard]] Iterator begin() const { return Iterator(tree_.begin()); }
  [[nodiscard]] Iterator end() const { return {}; }

  // The first record whose key is not less than `key`.
  template <class Q>
  [[nodiscard]] Iterator lower_bound(const Q& key) const {
    return Iterator(tree_.lower_bound(search(key)));
  }

  // Inserts, or replaces the one with the same key. True if the key is new.
  bool set(PersistentRef<T> fresh) {
    T* item = fresh.release();
    return tree_.set(search((item->*Key)()), item, &PersistentRef<T>::destroy);
  }

  // True if the key was there.
  template <class Q>
  bool erase(const Q& key) {
    return tree_.erase(search(key));
  }

  void clear() { tree_ = {}; }

  // True if both are the same version of the same set: a cheap, sufficient test of equality.
  [[nodiscard]] bool same_version(const PersistentSet& other) const { return tree_.root() == other.tree_.root(); }

  // Calls visit(before, after) in key order for each record that the versions do not share; one of the two
  // may be null. Shared subtrees are skipped, so the cost follows the number of changes.
  template <class Visitor>
  void each_difference(const PersistentSet& older, Visitor visit) const {
    for (Iterator from = older.begin(), to = begin(); from != end() || to != end();) {
      const T* before = from == end() ? nullptr : &*from;
      const T* after = to == end() ? nullptr : &*to;
      if (before == after) {
        from.cursor_.advance_with(to.cursor_);
        continue;
      }
      if (before != nullptr && after != nullptr) {
        if (Compare{}((before->*Key)(), (after->*Key)())) {
          after = nullptr;
        } else if (Compare{}((after->*Key)(), (before->*Key)())) {
          before = nullptr;
        }
      }
      visit(before, after);
      if (before != nullptr) ++from;
      if (after != nullptr) ++to;
    }
  }

  // CHECKs order, fill and depth of the whole tree. Linear: for tests.
  void check_shape() const {
    const T* previous = nullptr;
    for (const T& next : *this) {
      CHECK(previous == nullptr || Compare{}((previous->*Key)(), (next.*Key)()), "keys out of order");
      previous = &next;
    }
    tree_.check_shape();
  }

 private:
  static const T& record(const persistent_detail::Item& item) { return static_cast<const T&>(item); }

  template <class Q>
  static persistent_detail::Search search(const Q& key) {
    return {&locate<Q>, &key};
  }

  template <class Q>
  static persistent_detail::Place locate(const persistent_detail::Node& node, const void* key_address) {
    const Q& key = *static_cast<const Q*>(key_address);
    std::size_t low = 0, high = node.count;
    while (low < high) {
      const std::size_t middle = (low + high) / 2;
      if (Compare{}((record(*node.items[middle]).*Key)(), key)) {
        low = middle + 1;
      } else {
        high = middle;
      }
    }
    return {low, low < node.count && !Compare{}(key, (record(*node.items[low]).*Key)())};
  }

  persistent_detail::Tree tree_;
};

}  // namespace mesh
