#include "agent/reports/flow_history.h"

#include "agent/state/record_file.h"
#include "base/clock.h"
#include "base/os/file.h"
#include "tests/unit/agent/rpc/fake_channel.h"
#include "tests/unit/net/net_fixture.h"

namespace mesh::agent::flow_history_test {

model::Flow flow(std::string path) {
  model::Flow out;
  out.source = "web";
  out.destination = "api";
  out.protocol = model::Protocol::Http;
  out.method = "GET";
  out.path = std::move(path);
  out.first_seen = out.last_seen = wall_now();
  out.count = 1;
  return out;
}

struct Fixture {
  net::Loop loop{"test"};
  FakeChannel servers;
  MetricRegistry metrics;
  TempDir dir = TempDir::make().value();
  std::vector<model::Flow> seen;  // what the data plane has for the next look
  std::unique_ptr<FlowHistory> history;

  Fixture() { begin(); }
  void begin() {
    history = std::make_unique<FlowHistory>(FlowHistory::Parts{loop, servers, metrics, dir.path(),
                                                               [this](const FlowHistory::OnTaken& take) { take({std::exchange(seen, {}), 0}); }, milliseconds(1)});
  }
  bool until(auto condition) { return net::wait_for(loop, condition); }
  // The nth report, answered.
  model::FlowReport report(std::size_t nth, bool wants_all = false) {
    REQUIRE(until([&] { return servers.calls(model::kFlowReportPath).size() > nth; }));
    const auto call = servers.calls(model::kFlowReportPath)[nth];
    model::FlowReportResponse response;
    response.wants_all = wants_all;
    FakeChannel::answer(*call, encode(response));
    return decode<model::FlowReport>(call->request).value();
  }
};

TEST_CASE("a leader is told all once, then what is new, and all again if it asks") {
  Fixture f;
  f.seen = {flow("/a")};
  EXPECT(f.report(0).whole);
  f.seen = {flow("/b")};
  const auto before = f.report(1);  // /a, which came after the first one was sent
  EXPECT_FALSE(before.whole);
  const auto next = f.report(2, true);
  EXPECT_FALSE(next.whole);
  EXPECT_EQ(before.flows.size() + next.flows.size(), 2u);
  const auto all = f.report(3);
  EXPECT(all.whole);
  EXPECT_EQ(all.flows.size(), 2u);
}

TEST_CASE("the first report after a stall has the calls of the stall") {
  Fixture f;
  EXPECT(f.report(0).flows.empty());
  f.seen = {flow("/late")};
  net::Loop elsewhere("stall");
  (void)elsewhere.run_until([] { return false; }, kFlowsLateMax + milliseconds(50));
  f.history->set_host({.watched_hash = 7});
  EXPECT_EQ(f.report(1).flows.size(), 1u);
}

TEST_CASE("a report that fails is made up for") {
  Fixture f;
  f.seen = {flow("/a")};
  REQUIRE(f.until([&] { return !f.servers.calls(model::kFlowReportPath).empty(); }));
  FakeChannel::answer(*f.servers.calls(model::kFlowReportPath)[0], error(Code::Unavailable, "no leader"));
  REQUIRE(f.until([&] { return f.history->table().size() == 1; }));
  net::settle(f.loop);
  EXPECT_EQ(f.servers.calls(model::kFlowReportPath).size(), 1u);  // not at once
}

TEST_CASE("the history outlives the agent; a damaged file begins it anew") {
  Fixture f;
  f.seen = {flow("/a")};
  REQUIRE(f.until([&] { return f.history->table().size() == 1; }));
  f.history.reset();
  f.begin();
  REQUIRE_EQ(f.history->table().size(), 1u);
  EXPECT_EQ(f.history->table().rows()[0].path, "/a");
  f.history.reset();
  REQUIRE(write_file_atomic(f.dir.file("cache/flows"), "meshflow no").ok());
  f.begin();
  EXPECT_EQ(f.history->table().size(), 0u);
}

TEST_CASE("the file is compatible with released agents in both directions, and dates the record") {
  constexpr RecordFileKind kReleased{.magic = "meshflow", .version = 1};
  Fixture f;
  f.history.reset();
  model::FlowReport released;
  released.flows = {flow("/a")};
  released.flows[0].first_seen -= hours(48);
  RecordFileWriter writer(kReleased);
  writer.add(encode(released));
  REQUIRE(write_file_atomic(f.dir.file("cache/flows"), writer.finish()).ok());
  f.begin();
  f.history->direct().set_watched({{"10.0.0.2:80", "web"}}, 7);
  f.history.reset();

  const Bytes file = read_file(f.dir.file("cache/flows"), ByteCount{kRecordBytesMax}).value();
  auto reader = RecordFileReader::open(kReleased, file).value();
  EXPECT(decode<model::FlowReport>(*reader.next().value()).value().flows == released.flows);
  f.begin();
  EXPECT_EQ(f.history->direct().watched_hash(), 7u);
  EXPECT(f.report(0).since == released.flows[0].first_seen);
}

}  // namespace mesh::agent::flow_history_test
