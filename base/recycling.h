// Per-thread free lists for memory that lives as long as one request. glibc caches only seven blocks of each
// size, so a thread with more requests in flight pays for malloc's slow path on most of them.
//
// Recycling is off until a thread enables it. Blocks are ordinary malloc blocks, so any thread may free them.
// With ASan or TSan it stays off, so that every use after free is still reported.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <new>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/prefetch.h"

namespace mesh {

#if defined(__SANITIZE_ADDRESS__) || defined(__SANITIZE_THREAD__)
inline constexpr bool kRecyclingAvailable = false;
#elif defined(__has_feature)
inline constexpr bool kRecyclingAvailable =
    !__has_feature(address_sanitizer) && !__has_feature(thread_sanitizer);  // NOLINT(misc-redundant-*)
#else
inline constexpr bool kRecyclingAvailable = true;
#endif

inline constexpr std::size_t kRecycledBytesMax = 1024 * 1024;  // per thread
inline constexpr std::size_t kRecycledBlockBytesMax = 4104;
inline constexpr std::size_t kRecycledStringsMax = 512;  // per thread
inline constexpr std::size_t kRecycledStringBytesMax = 256;

// Both apply to the calling thread. Stopping frees the unused memory, as does the thread's exit.
void start_recycling();
void stop_recycling();
[[nodiscard]] std::size_t recycled_bytes();  // in unused blocks

namespace recycling_detail {

// These are glibc's own size classes, so rounding up wastes nothing.
constexpr std::size_t class_of(std::size_t bytes) { return bytes <= 8 ? 1 : (bytes + 7) / 16; }
constexpr std::size_t bytes_of(std::size_t size_class) { return size_class * 16 + 8; }

[[noreturn, gnu::cold]] void corrupt_free_list();

// As in glibc, the link is masked with the random bits of the block's own address. A write to a freed block
// then cannot choose the next allocation, and usually leaves a misaligned link.
class FreeBlock {
 public:
  explicit FreeBlock(FreeBlock* next) : link_(reinterpret_cast<std::uintptr_t>(next)) { link_ ^= mask(); }

  [[nodiscard]] FreeBlock* next() const {
    const std::uintptr_t address = link_ ^ mask();
    if (address % alignof(std::max_align_t) != 0) corrupt_free_list();
    return reinterpret_cast<FreeBlock*>(address);  // NOLINT(performance-no-int-to-ptr)
  }

 private:
  [[nodiscard]] std::uintptr_t mask() const { return reinterpret_cast<std::uintptr_t>(this) >> 12; }

  std::uintptr_t link_;
};

struct FreeLists {
  std::size_t room = 0;
  std::array<FreeBlock*, class_of(kRecycledBlockBytesMax) + 1> first{};
};
[[gnu::tls_model("initial-exec")]] inline constinit thread_local FreeLists lists;

void* allocate_new(std::size_t bytes);
void discard(void* block, std::size_t bytes);

}  // namespace recycling_detail

[[nodiscard]] inline void* allocate_block(std::size_t bytes) {
  using namespace recycling_detail;
  const std::size_t size_class = class_of(bytes);
  if (bytes > kRecycledBlockBytesMax || lists.first[size_class] == nullptr) return allocate_new(bytes);
  lists.room += bytes_of(size_class);
  FreeBlock* const next = lists.first[size_class]->next();
  if (next != nullptr) prefetch(next, bytes_of(size_class));
  return std::exchange(lists.first[size_class], next);
}

// `bytes` is the size given to allocate_block().
inline void free_block(void* block, std::size_t bytes) {
  using namespace recycling_detail;
  const std::size_t size_class = class_of(bytes);
  if (bytes > kRecycledBlockBytesMax || lists.room < bytes_of(size_class)) return discard(block, bytes);
  lists.room -= bytes_of(size_class);
  lists.first[size_class] = new (block) FreeBlock(lists.first[size_class]);
}

// For C libraries, which do not pass the size. Accepts null and any block from malloc.
void free_block(void* block);

// A base class that makes `new` and `delete` use the free lists.
struct Recycled {
  static void* operator new(std::size_t bytes) { return allocate_block(bytes); }
  static void operator delete(void* block, std::size_t bytes) { free_block(block, bytes); }
};

// Wraps a lambda so that a UniqueFunction stores it in a recycled block.
template <class Lambda>
auto recycled(Lambda lambda) {
  struct Wrapper : Lambda, Recycled {
    explicit Wrapper(Lambda&& inner) : Lambda(std::move(inner)) {}
  };
  return Wrapper(std::move(lambda));
}

template <class T>
struct RecyclingAllocator {
  using value_type = T;
  RecyclingAllocator() = default;
  template <class Other>
  RecyclingAllocator(const RecyclingAllocator<Other>&) {}
  T* allocate(std::size_t count) { return static_cast<T*>(allocate_block(count * sizeof(T[1]))); }
  void deallocate(T* block, std::size_t count) { free_block(block, count * sizeof(T[1])); }
  bool operator==(const RecyclingAllocator&) const = default;
};

template <class T>
using RecycledVector = std::vector<T, RecyclingAllocator<T>>;
using RecycledBytes = std::basic_string<char, std::char_traits<char>, RecyclingAllocator<char>>;

// For values that must be a std::string: assigns `text` and `suffix`, using a buffer from recycle_string() if
// `to` is too small. Neither may point into `to`.
void assign_recycled(std::string& to, std::string_view text, std::string_view suffix = {});
// May take the string's buffer, which leaves it empty.
void recycle_string(std::string& text);

}  // namespace mesh
