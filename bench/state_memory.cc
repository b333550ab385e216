// state_memory: what the parts of a server's memory take, by malloc's own count: 100,000 keys of 256 bytes, the results kept for
// retried commands, and the entries of the log in memory. Prints bytes for each.
#include <fmt/core.h>
#include <malloc.h>

#include "raft/log_tail.h"
#include "server/fsm/state_machine.h"

namespace {

using namespace mesh;

constexpr std::uint64_t kKeys = 100'000;

std::size_t in_use() {
  const struct mallinfo2 info = mallinfo2();
  return info.uordblks + info.hblkhd;
}

void report(const char* what, std::size_t before, std::uint64_t count) {
  fmt::print("{:<28} {:>5} bytes each, {:>6.1f} MiB\n", what, (in_use() - before) / count, static_cast<double>(in_use() - before) / (1 << 20));
}

Bytes put(std::uint64_t number, const std::string& request_id) {
  model::KvCommand body;
  body.key = fmt::format("bench/{:08}", number);
  body.value = std::string(256, 'v');
  model::Command command = model::make_command(std::move(body));
  command.request_id = request_id;
  command.time = WallTime(seconds(1000));
  command.random = Bytes(32, 'r');
  return model::encode_command(command);
}

}  // namespace

int main() {
  std::size_t before = in_use();
  server::StateMachine machine;
  for (std::uint64_t i = 1; i <= kKeys; ++i) (void)machine.apply(raft::Index(i), put(i, ""));
  report("keys", before, kKeys);
  before = in_use();
  for (std::uint64_t i = 1; i <= server::kRequestsKept; ++i) (void)machine.apply(raft::Index(kKeys + i), put(i, fmt::format("{:016}", i)));
  report("results of commands", before, server::kRequestsKept);
  before = in_use();
  raft::LogTail log({});
  for (std::uint64_t i = 1; i <= kKeys; ++i) log.append({raft::Index(i), raft::Term(1), raft::EntryKind::Command, put(i, fmt::format("{:016}", i))});
  report("log entries in memory", before, kKeys);
  fmt::print("the core counts {} bytes an entry\n", log.bytes() / kKeys);
  return 0;
}
