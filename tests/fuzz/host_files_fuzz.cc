// Files that the agent reads by path: RUN_DIR/udp-ports, DATA_DIR/protection and DATA_DIR/cache/flows. The
// first byte selects the file. The last two are tried as they are, and with valid checksums.
#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <cstdint>
#include <string>
#include <tuple>
#include <vector>

#include "agent/proxy/udp/port_file.h"
#include "agent/reports/flow_history.h"
#include "agent/state/protection_store.h"
#include "agent/state/record_file.h"
#include "base/check.h"
#include "base/os/file.h"
#include "base/telemetry/log.h"
#include "net/rpc/rpc_local.h"

using namespace mesh;

namespace {

constexpr std::size_t kPortRecordBytes = 128;

struct FileHost {
  FileHost() {
    set_log_level(LogLevel::Error);
    CHECK(make_dirs(dir.file("cache")).ok());
  }

  void store(std::string_view name, ByteView bytes, std::size_t offset = 0) const {
    ::unlink(dir.file(name).c_str());
    const UniqueFd file(::open(dir.file(name).c_str(), O_WRONLY | O_CREAT | O_CLOEXEC, 0600));
    CHECK(::pwrite(file.get(), bytes.data(), bytes.size(), static_cast<off_t>(offset)) == std::ssize(bytes));
  }

  TempDir dir = TempDir::make().value();
  net::Loop loop{"fuzz"};
  net::WorkQueue disk{loop.ref(), net::WorkerPool::blocking()};
  MetricRegistry metrics;
  net::RpcServer rpc;
  net::LocalRpcListener listener{loop, rpc};
  std::unique_ptr<net::RpcChannel> servers = listener.connect(loop);
};

Bytes checksummed(std::string_view magic, ByteView first, ByteView second = {}) {
  agent::RecordFileWriter writer({.magic = magic});
  for (const ByteView record : {first, second})
    if (!record.empty()) writer.add(record);
  return writer.finish();
}

// The first byte selects the port of the first record. The range includes the boundary between two reads.
void read_udp_ports(const FileHost& host, ByteView input) {
  const std::size_t place = static_cast<std::uint8_t>(input[0]);
  host.store("udp-ports", input.substr(1), 3 * place * kPortRecordBytes);
  const std::vector<proxy::UdpPortRecord> records = proxy::UdpPortFile(host.dir.file("udp-ports")).read();
  CHECK(records.size() <= input.size() / kPortRecordBytes);

  ::unlink(host.dir.file("copy").c_str());
  proxy::UdpPortFile copy(host.dir.file("copy"));
  std::uint16_t previous = 0;
  for (const proxy::UdpPortRecord& record : records) {
    CHECK(std::exchange(previous, record.local.port) < record.local.port, "port 0, or a port twice");
    copy.write(record);
  }
  const auto fields = [](const proxy::UdpPortRecord& record) {
    return std::tie(record.local, record.target, record.key, record.source, record.service);
  };
  CHECK(std::ranges::equal(copy.read(), records, {}, fields, fields), "other records came back");
  if (records.empty()) return;
  copy.erase(previous);
  CHECK(copy.read().size() == records.size() - 1);
}

void read_protection(FileHost& host, ByteView file) {
  host.store("protection", file);
  agent::ProtectionStore store({});
  store.open(host.disk, host.dir.path(), "c");
  const agent::PortExposure declared{model::Exposure::Mesh, {"10.0.0.0/8"}};
  for (const auto& [service, protection] : *store.protections()) {
    const agent::PortExposure exposure = agent::protected_exposure({}, *store.protections(), service);
    CHECK(exposure.except.size() <= model::kExposureExceptMax);
    CHECK(agent::protected_exposure(declared, *store.protections(), service) == declared,
          "a port was opened");
  }
}

void read_host_flows(FileHost& host, ByteView file) {
  host.store("cache/flows", file);
  agent::DirectRecord record;
  {
    agent::FlowHistory history({host.loop, *host.servers, host.metrics, host.dir.path(), {}});
    const model::FlowTable& table = history.table();
    CHECK(table.size() <= model::kFlowsOfAgentMax && table.rows().size() == table.size());
    record = history.direct();
  }
  const agent::DirectRecord again(decode<agent::StoredDirectRecord>(encode(record.stored())).value());
  CHECK(again.stored() == record.stored() && again.rows() == record.rows());
  CHECK(again.watched() == record.watched());

  // The stored counters and times are the base of the next sample.
  const WallTime now(hours(500'000));
  const agent::GuardedServices none{agent::LocalState(model::Node())};
  record.begin_sample("boot", none, now);
  record.add_counters({{.client = "10.0.0.2", .port = 80, .bpf = 3, .nftables = 4}}, none, {80}, now);
  const std::vector<agent::Dials> dials{{.address = "10.0.0.1:80", .connections = 1}};
  record.add_dials(dials, record.watched(), now);
  record.set_open_calls(dials, record.watched(), now);
  record.forget(now - model::kFlowKept);
  for (const model::DirectFlow& row : record.rows()) CHECK(row.last_seen >= now - model::kFlowKept);
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  static FileHost host;
  if (size < 2) return 0;
  const ByteView input(reinterpret_cast<const char*>(data) + 1, size - 1);
  const ByteView rest = input.substr(1);
  const std::size_t first_bytes = std::min<std::size_t>(data[1], rest.size());
  switch (data[0] % 5) {
    case 0:
      read_udp_ports(host, input);
      break;
    case 1:
      read_protection(host, input);
      break;
    case 2:
      read_protection(host, checksummed("meshprot", input));
      break;
    case 3:
      read_host_flows(host, input);
      break;
    default:
      read_host_flows(host, checksummed("meshflow", rest.substr(0, first_bytes), rest.substr(first_bytes)));
  }
  return 0;
}
