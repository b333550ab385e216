#include "base/recycling.h"

#include <malloc.h>

#include <cstdlib>

#include "base/check.h"

namespace mesh {

namespace {

// Null while recycling is off.
constinit thread_local std::vector<std::string>* spare_strings = nullptr;

void empty_free_lists() {
  for (recycling_detail::FreeBlock*& first : recycling_detail::lists.first)
    while (first != nullptr) std::free(std::exchange(first, first->next()));
  recycling_detail::lists.room = spare_strings == nullptr ? 0 : kRecycledBytesMax;
}

}  // namespace

void start_recycling() {
  if (!kRecyclingAvailable || spare_strings != nullptr) return;
  thread_local struct Owner {
    ~Owner() { stop_recycling(); }
    std::vector<std::string> strings;
  } owner;
  spare_strings = &owner.strings;
  recycling_detail::lists.room = kRecycledBytesMax;
}

void stop_recycling() {
  if (spare_strings == nullptr) return;
  std::vector<std::string>().swap(*std::exchange(spare_strings, nullptr));
  empty_free_lists();
}

std::size_t recycled_bytes() {
  return spare_strings == nullptr ? 0 : kRecycledBytesMax - recycling_detail::lists.room;
}

void recycling_detail::corrupt_free_list() {
  CHECK(false, "a free list is corrupt: a block was modified after it was freed");
}

void* recycling_detail::allocate_new(std::size_t bytes) {
  const bool recyclable = kRecyclingAvailable && bytes <= kRecycledBlockBytesMax;
  void* block = std::malloc(recyclable ? bytes_of(class_of(bytes)) : bytes);
  CHECK(block != nullptr, "out of memory");
  return block;
}

void recycling_detail::discard(void* block, std::size_t bytes) {
  std::free(block);
  // The lists are full, perhaps of sizes that are no longer in demand.
  if (spare_strings != nullptr && bytes <= kRecycledBlockBytesMax) empty_free_lists();
}

void free_block(void* block) {
  if (block == nullptr) return;
  const std::size_t usable = spare_strings == nullptr ? 0 : malloc_usable_size(block);
  if (usable < recycling_detail::bytes_of(1)) return std::free(block);
  free_block(block, recycling_detail::bytes_of(recycling_detail::class_of(usable + 1) - 1));
}

void assign_recycled(std::string& to, std::string_view text, std::string_view suffix) {
  if (text.size() + suffix.size() > to.capacity() && spare_strings != nullptr && !spare_strings->empty()) {
    to = std::move(spare_strings->back());
    spare_strings->pop_back();
  }
  to.clear();
  to.append(text);
  if (!suffix.empty()) to.append(suffix);
}

void recycle_string(std::string& text) {
  if (text.capacity() <= std::string().capacity() || text.capacity() > kRecycledStringBytesMax) return;
  if (spare_strings != nullptr && spare_strings->size() < kRecycledStringsMax)
    spare_strings->push_back(std::move(text));
}

}  // namespace mesh
