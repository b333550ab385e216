// The file by which the agent tells meshd-steer the addresses of services: what is taken reads back from its own text.
#include <cstdint>
#include <string_view>

#include "agent/capture/refusing.h"
#include "agent/capture/registered.h"
#include "base/check.h"

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  if (const auto refusing = mesh::agent::parse_refusing({reinterpret_cast<const char*>(data), size}); refusing.ok()) {
    const auto again = mesh::agent::parse_refusing(to_text(*refusing));
    CHECK(again.ok() && again->written == refusing->written && again->dials == refusing->dials);
    CHECK(refusing->dials.size() <= mesh::proxy::kRefusingAddressesMax && refusing->is_current(refusing->written));
    CHECK(!refusing->is_current(mesh::MonoTime::max()) || refusing->written > mesh::MonoTime::max() - mesh::agent::kRefusingLease);
  }
  const auto taken = mesh::agent::parse_registered({reinterpret_cast<const char*>(data), size});
  if (!taken.ok()) return 0;
  const auto back = mesh::agent::parse_registered(to_text(*taken));
  CHECK(back.ok() && back->addresses == taken->addresses && back->guards == taken->guards && back->agent_cgroup == taken->agent_cgroup, "own text refused");
  CHECK(back->ranges == taken->ranges && back->processes == taken->processes);
  return 0;
}
