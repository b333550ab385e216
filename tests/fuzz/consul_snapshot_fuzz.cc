// A Consul snapshot, or its state.bin alone. Whatever is accepted must convert to objects that can be sent.
#include <cstdint>

#include "base/check.h"
#include "cli/migrate/consul_snapshot.h"
#include "cli/migrate/migration_plan.h"
#include "cli/migrate/mirror.h"

using namespace mesh;

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  const ByteView input(reinterpret_cast<const char*>(data), size);
  const auto state = input.starts_with("\x1f\x8b") ? cli::read_consul_snapshot(input, 1 << 20)
                                                   : cli::read_consul_state(input);
  if (!state.ok()) return 0;
  cli::Converted converted;
  cli::convert_rules(*state, {}, converted);
  cli::convert_nodes(*state, {}, converted);
  for (const auto& [name, item] : converted.items) CHECK(decode<model::MigrationItem>(encode(item)).ok());
  for (const model::KvEntry& entry : cli::plan_keys(*state->keys, {}).writes)
    CHECK(entry.session.empty() && entry.modify_index < model::kMigrationIndexOffset);
  return 0;
}
