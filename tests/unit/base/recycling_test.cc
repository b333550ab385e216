#include "base/recycling.h"

#include <malloc.h>

#include <cstdlib>

#include "base/function.h"
#include "base/local_ptr.h"
#include "base/os/thread.h"
#include "tests/test.h"

// Null without AddressSanitizer.
extern "C" [[gnu::weak]] int __asan_address_is_poisoned(const volatile void*);

namespace mesh::recycling_test {

struct Recycling {
  Recycling() { start_recycling(); }
  ~Recycling() { stop_recycling(); }
};

TEST_CASE("a freed block is reused, except under a sanitizer") {
  const Recycling on;
  void* const first = allocate_block(100);
  free_block(first, 100);
  void* const second = allocate_block(100);
  if (__asan_address_is_poisoned != nullptr) {
    EXPECT(__asan_address_is_poisoned(first) == 1);
    EXPECT(__asan_address_is_poisoned(static_cast<char*>(second) + 100) == 1);
  } else if (kRecyclingAvailable) {
    EXPECT(first == second);
  }
  free_block(second, 100);
  EXPECT_EQ(recycled_bytes(), kRecyclingAvailable ? 104u : 0u);
}

TEST_CASE("a recycled block is never too small") {
  const Recycling on;
  for (std::size_t bytes = 1; bytes < kRecycledBlockBytesMax + 40; ++bytes) {
    void* const block = allocate_block(bytes);
    REQUIRE(malloc_usable_size(block) >= bytes);
    free_block(block, bytes);
    free_block(std::malloc(bytes));
  }
}

TEST_CASE("the free lists are bounded and accept blocks from other threads") {
  std::vector<RecycledBytes> blocks;
  Thread("test", [&blocks] {
    start_recycling();
    blocks.assign(3000, RecycledBytes(1000, 'x'));
  }).join();
  const Recycling on;
  for (; !blocks.empty(); blocks.pop_back()) REQUIRE(recycled_bytes() <= kRecycledBytesMax);
  EXPECT_EQ(recycled_bytes() != 0, kRecyclingAvailable);
}

TEST_CASE("a recycled string has none of its old text") {
  const Recycling on;
  std::string old(100, 'x');
  recycle_string(old);
  std::string text;
  assign_recycled(text, "longer than the", " inline buffer");
  EXPECT_EQ(text, "longer than the inline buffer");
  EXPECT_EQ(text.capacity() >= 100, kRecyclingAvailable);
}

TEST_CASE("the last LocalPtr destroys the object") {
  struct Object {
    explicit Object(int& counter) : destroyed(counter) {}
    ~Object() { ++destroyed; }
    int& destroyed;
    std::size_t references = 0;
  };
  int destroyed = 0;
  auto first = make_local<Object>(destroyed);
  UniqueFunction<void()> holder = recycled([second = LocalPtr(first.get())] {});
  first.reset();
  EXPECT_EQ(destroyed, 0);
  holder = nullptr;
  EXPECT_EQ(destroyed, 1);
}

}  // namespace mesh::recycling_test
