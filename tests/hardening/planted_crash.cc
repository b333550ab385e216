// Commits the memory error that its argument names. hardening_test.py finds each line by its comment.
#include <cstddef>
#include <optional>
#include <span>
#include <string_view>

#include "base/recycling.h"
#include "daemon/process/crash_handler.h"

namespace {

// Prevents the compiler from seeing the errors.
volatile std::size_t planted_index = 4;

int overwrite_free_block() {
  if (!mesh::kRecyclingAvailable) return 77;
  mesh::start_recycling();
  void* const block = mesh::allocate_block(64);
  mesh::free_block(block, 64);
  static_cast<volatile char*>(block)[0] = static_cast<char>(static_cast<char*>(block)[0] ^ 1);
  return mesh::allocate_block(64) == block ? 0 : 1;  // free-list
}

}  // namespace

int main(int argc, char** argv) {
  mesh::daemon::install_crash_handler();
  const std::string_view error = argc == 2 ? argv[1] : "";
  const std::string_view view = std::string_view("GET /index.html").substr(0, 3);
  std::optional<int> number;
  if (planted_index == 0) number = 0;
  // NOLINTNEXTLINE(performance-no-int-to-ptr): an address that is not mapped
  const auto* unmapped = reinterpret_cast<const volatile int*>(planted_index * 0x40);

  if (error == "view") return view[planted_index];             // view
  if (error == "span") return std::span(view)[planted_index];  // span
  if (error == "optional") return *number;                     // optional
  if (error == "address") return *unmapped;                    // address
  if (error == "free-list") return overwrite_free_block();
  return 2;
}
