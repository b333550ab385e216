// A leader's flow record. The input is a list of parts, each after its length in two bytes: the body of the
// stored file, and then reports from three hosts in rotation. Small limits make the rows evict each other.
#include <algorithm>
#include <cstdint>
#include <string>

#include "base/check.h"
#include "base/version.h"
#include "server/traffic/flow_ledger.h"

using namespace mesh;

namespace {

constexpr server::RecordLimits kSmallRecord{.flows = 8, .direct = 4, .shares = 8};

std::string flow_host_id(int host) { return fmt::format("{:08}-0000-4000-8000-000000000001", host); }

// Host 0 runs db. Host 1 runs web and an older release. Host 2 has been removed.
server::FlowContext flow_cluster() {
  server::FlowContext context{.now = WallTime(hours(500'000))};
  std::uint64_t index = 0;
  const auto put = [&](model::TableId table, Bytes key, Bytes value) {
    CHECK(context.catalog.change({table, std::move(key), std::move(value)}, ++index).ok());
    context.catalog.advance(index);
  };
  for (const int host : {0, 1, 2}) {
    const std::string id = flow_host_id(host);
    const std::string service = host == 0 ? "db" : "web";
    const model::Node node{.id = model::NodeId(id),
                           .name = fmt::format("h{}", host),
                           .address = fmt::format("10.0.0.{}", host + 1),
                           .mesh_port = 21000,
                           .version = std::string(host == 1 ? "0.4.0" : version())};
    model::Member member{.node_id = node.id, .name = node.name, .services = {service}};
    if (host == 2) member.revoked_at = context.now - hours(1);
    context.members.put(id, context.members.prepare({model::kTableMembers, id, encode(member)}).value());
    if (host == 2) continue;
    put(model::kTableNodes, id, encode(node));
    put(model::kTableInstances, model::key_on_node(id, service),
        encode(model::instance_of({.name = service, .port = 80}, node.id)));
  }
  return context;
}

ByteView take_flow_part(ByteView& input) {
  const ByteView part = input.substr(2, read_be16(input));
  input.remove_prefix(2 + part.size());
  return part;
}

void check_flow_ledger(server::FlowLedger& ledger, const server::FlowContext& context) {
  for (const model::FlowsRequest& request : {model::FlowsRequest(), {.service = "db", .since = hours(1)}}) {
    const model::FlowsResponse response = ledger.read(request, context);
    CHECK(response.flows.size() <= kSmallRecord.flows && response.direct.size() <= kSmallRecord.direct);
    CHECK(response.coverage->since <= response.coverage->until && response.coverage->until <= context.now);
    CHECK(response.coverage->gaps.size() <= server::kRecordGapsMax);
    CHECK(decode<model::FlowsResponse>(encode(response)).ok(), "an agent cannot read the response");
  }
  const Bytes file = ledger.save(context.now);
  server::FlowLedger next(kSmallRecord);
  CHECK(next.open(file, context).ok(), "the next leader cannot read the file");
  const server::StoredRecord saved = server::decode_flow_file(file).value();
  const server::StoredRecord again = server::decode_flow_file(next.save(context.now)).value();
  CHECK(again.flows == saved.flows && again.direct == saved.direct && again.losses == saved.losses,
        "the next leader has another record");
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  static const server::FlowContext cluster = flow_cluster();
  ByteView input(reinterpret_cast<const char*>(data), size);
  (void)server::decode_flow_file(input);
  if (size < 2) return 0;
  server::FlowContext context = cluster;
  server::FlowLedger ledger(kSmallRecord);
  (void)ledger.open(server::frame_flow_file(take_flow_part(input)), context);
  for (int n = 0; input.size() >= 2; ++n) {
    auto report = decode<model::FlowReport>(take_flow_part(input));
    if (!report.ok()) continue;
    context.now += seconds(40);
    context.steady_now += seconds(40);
    (void)ledger.report(flow_host_id(n % 3), true, std::move(*report), context);
  }
  check_flow_ledger(ledger, context);
  return 0;
}
