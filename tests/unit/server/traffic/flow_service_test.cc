// Who calls whom, as agents tell it and as it is told.
#include "server/traffic/flow_service.h"

#include <unistd.h>

#include "base/clock.h"
#include "tests/unit/server/cluster_rig.h"

namespace mesh::server::flow_service_test {

model::Flow flow(std::string path, std::uint64_t count, Duration ago = {}) {
  model::Flow out;
  out.source = "web";
  out.destination = "api";
  out.protocol = model::Protocol::Http;
  out.method = "GET";
  out.path = std::move(path);
  out.first_seen = wall_now() - hours(24);
  out.last_seen = wall_now() - ago;
  out.count = count;
  return out;
}

struct Rig {
  TempDir dir = TempDir::make().value();
  ServerRig at{new_cluster(dir)};

  Result<model::FlowReportResponse> report(bool whole, std::vector<model::Flow> flows) {
    model::FlowReport body;
    body.whole = whole;
    body.flows = std::move(flows);
    return at.call<model::FlowReportResponse>(model::kFlowReportPath, body);
  }
  // "path count" of each row.
  std::vector<std::string> flows(std::string service = {}, Duration since = {}) {
    model::FlowsRequest request;
    request.service = std::move(service);
    request.since = since;
    std::vector<std::string> out;
    const auto answer = at.call<model::FlowsResponse>(model::kFlowsPath, request);
    REQUIRE(answer.ok());
    for (const model::Flow& one : answer->flows) out.push_back(fmt::format("{} {}", one.path, one.count));
    return out;
  }
};

TEST_CASE("a leader wants all of an agent first, and takes each row as the agent's last word") {
  Rig rig;
  EXPECT(rig.report(false, {flow("/a", 1)})->wants_all);
  EXPECT(rig.flows().empty());
  EXPECT_FALSE(rig.report(true, {flow("/a", 1), flow("/b", 2, hours(2))})->wants_all);
  EXPECT_FALSE(rig.report(false, {flow("/a", 5)})->wants_all);
  EXPECT_EQ(rig.flows(), (std::vector<std::string>{"/a 5", "/b 2"}));
  EXPECT_EQ(rig.flows("WEB", hours(1)), (std::vector<std::string>{"/a 5"}));
  EXPECT(rig.flows("db").empty());

  rig.at.act_as({net::RpcPeer::Kind::Local, "server-2"});  // passed on by another server, for its own agent
  EXPECT(rig.report(true, {flow("/a", 10)}).ok());
  EXPECT_EQ(rig.flows(), (std::vector<std::string>{"/a 15", "/b 2"}));
  EXPECT(rig.report(true, {}).ok());  // it has lost its file
  EXPECT_EQ(rig.flows(), (std::vector<std::string>{"/a 15", "/b 2"}));
}

TEST_CASE("callers in peers get half of a response") {
  Rig rig;
  std::vector<model::Flow> remote(model::kFlowsToldMax / 2, flow("/remote", 1));
  for (std::size_t n = 0; n < remote.size(); ++n) remote[n].source = "peer/west/" + std::to_string(n);
  EXPECT(rig.report(true, remote).ok());
  rig.at.act_as({net::RpcPeer::Kind::Local, "server-2"});
  remote[0].source = "peer/west/more";
  EXPECT(rig.report(true, {remote[0], flow("/local", 1)}).ok());
  const auto rows = rig.flows();
  REQUIRE_EQ(rows.size(), remote.size() + 1);
  EXPECT_EQ(rows.back(), "/local 1");
}

TEST_CASE("rows that no agent could have made are ignored, and a report has a limit") {
  Rig rig;
  EXPECT(rig.report(true, std::vector(model::kFlowsOfAgentMax + 1, flow("/a", 1))).error().code == Code::Invalid);
  model::Flow any = flow("/a", 1), method = any, future = any;
  any.source = "*";
  method.method.assign(33, 'X');
  future.last_seen += hours(24 * 365);
  EXPECT(rig.report(true, {any, method, flow("/" + std::string(300, 'a'), 1), future}).ok());
  EXPECT_EQ(rig.flows(), std::vector<std::string>{"/a 1"});
}

// The leader responds before it has read the stored record, but then reports a gap.
template <class Call>
model::FlowsResponse collected(Call call) {
  for (const MonoTime until = mono_now() + kPatience; mono_now() < until;) {
    const Result<model::FlowsResponse> response = call();
    if (response.ok() && response->coverage->gaps.empty()) return *response;
  }
  FAIL("the record still has a gap");
  return {};
}

TEST_CASE("a restart retains the flows of a host that never reports again") {
  const TempDir dir = TempDir::make().value();
  const std::string data_dir = new_cluster(dir);
  const auto read = [](ServerRig& at) {
    return collected([&] { return at.call<model::FlowsResponse>(model::kFlowsPath, model::FlowsRequest{}); });
  };
  model::FlowsResponse before;
  {
    ServerRig first(data_dir);
    first.act_as({net::RpcPeer::Kind::Local, "removed"});
    REQUIRE(first.call<model::FlowReportResponse>(model::kFlowReportPath, model::FlowReport{.whole = true, .flows = {flow("/a", 7)}}).ok());
    before = read(first);
    REQUIRE_EQ(before.flows.size(), 1u);
  }
  ServerRig second(data_dir);
  const model::FlowsResponse after = read(second);
  EXPECT(after.flows == before.flows);
  EXPECT(after.coverage->since == before.coverage->since);
}

TEST_CASE("a new leader has the record of one that crashed") {
  ClusterRig rig;
  rig.grow();
  const std::uint64_t first = rig.leader();
  model::FlowReport report{.whole = true};
  for (std::size_t n = 0; n < 4'000; ++n) report.flows.push_back(flow(fmt::format("/{:x>200}", n), 1));  // several chunks
  REQUIRE(rig.call<model::FlowReportResponse>(first, model::kFlowReportPath, encode(report)).ok());
  const std::string copy = rig.data_dir(rig.follower()) + "/traffic/flows";
  net::Timer wake(rig.loop, [&wake] { wake.start_after(milliseconds(20)); });
  wake.start_after({});
  REQUIRE(rig.wait([&] { return access(copy.c_str(), F_OK) == 0; }));
  rig.crash(first);
  const std::uint64_t second = rig.leader();
  const auto response = collected([&] { return rig.call<model::FlowsResponse>(second, model::kFlowsPath, encode(model::FlowsRequest{})); });
  EXPECT_EQ(response.flows.size(), report.flows.size());
  EXPECT(rig.call<FlowPullResponse>(second, kFlowPullPath, encode(FlowPull{})).error().code == Code::Denied);
}

TEST_CASE("a host that has not joined neither tells nor hears who calls whom") {
  Rig rig;
  rig.at.act_as({net::RpcPeer::Kind::Joining, ""});
  EXPECT(rig.report(true, {flow("/a", 1)}).error().code == Code::Denied);
  EXPECT(rig.at.call<model::FlowsResponse>(model::kFlowsPath, model::FlowsRequest{}).error().code == Code::Denied);
}

}  // namespace mesh::server::flow_service_test
