#include "server/traffic/flow_record.h"

#include "tests/test.h"

namespace mesh::server::flow_record_test {

constexpr WallTime kNow{seconds(1'800'000'000)};

model::Flow call(std::string source, std::string destination, std::string path, std::uint64_t count = 1,
                 Duration ago = {}) {
  return {.source = std::move(source),
          .destination = std::move(destination),
          .protocol = path.empty() ? model::Protocol::Tcp : model::Protocol::Http,
          .method = path.empty() ? "" : "GET",
          .path = path,
          .first_seen = kNow - hours(24),
          .last_seen = kNow - ago,
          .count = count};
}

model::Flow get(std::string path, std::uint64_t count) { return call("web", "api", std::move(path), count); }

void report(FlowRecord& record, HostKey host, std::vector<model::Flow> flows, bool whole = true) {
  record.add(host, {.whole = whole, .flows = std::move(flows)}, kNow);
}

std::vector<model::Flow> flows_of(const FlowRecord& record, std::string_view service = {}) {
  model::FlowsResponse response;
  record.select_flows(service, {}, response);
  return response.flows;
}

std::string counts_of(const FlowRecord& record, std::string_view service = {}) {
  std::string text;
  for (const model::Flow& flow : flows_of(record, service))
    text += fmt::format("{}={} ", flow.path, flow.count);
  return text;
}

FlowRecord after_election(const FlowRecord& record, RecordLimits limits = {}) {
  FlowRecord next(limits);
  next.load(decode_flow_file(encode_flow_file(record.stored(), kNow)).value());
  return next;
}

TEST_CASE("hosts share rows, so many hosts leave room for a new caller") {
  FlowRecord record({.flows = 64, .shares = 100});
  std::vector<model::Flow> flows;
  flows.reserve(40);
  for (int n = 0; n < 40; ++n) flows.push_back(get(fmt::format("/{}", n), 1));
  for (HostKey host = 1; host <= 51; ++host) report(record, host, flows);
  report(record, 52, {call("jobs", "db", "", 3)});
  EXPECT_EQ(counts_of(record, "db"), "=3 ");
  EXPECT_EQ(flows_of(record).size(), 41U);
  EXPECT(record.losses().empty());
}

TEST_CASE("a call is counted once, whatever happens to hosts and leaders") {
  FlowRecord record;
  report(record, 1, {get("/a", 5)});
  report(record, 2, {get("/a", 10)});
  report(record, 1, {get("/a", 6)}, false);
  report(record, 1, {get("/a", 6)});
  EXPECT_EQ(counts_of(record), "/a=16 ");

  record.sweep(kNow, [](HostKey host) { return host != 2; });
  EXPECT_EQ(counts_of(record), "/a=16 ");
  FlowRecord next = after_election(record);
  EXPECT_EQ(counts_of(next), "/a=16 ");
  report(next, 1, {get("/a", 7)});
  EXPECT_EQ(counts_of(next), "/a=17 ");

  model::Flow restarted = get("/a", 1);
  restarted.first_seen = restarted.last_seen = kNow + hours(1);  // its clock is ahead too
  report(next, 1, {restarted});
  report(next, 1, {restarted});
  EXPECT_EQ(counts_of(next), "/a=18 ");
  EXPECT(flows_of(next).front().last_seen == kNow);
}

TEST_CASE("paths that a host folds into a template are not counted again") {
  FlowRecord record;
  report(record, 1, {get("/u/a", 2), get("/u/b", 3), get("/v", 1)});
  report(record, 2, {get("/u/a", 4)});
  FlowRecord next = after_election(record);
  report(record, 1, {get("/u/{*}", 5)}, false);
  EXPECT_EQ(counts_of(record), "/u/a=4 /u/{*}=5 /v=1 ");

  report(next, 1, {get("/u/{*}", 5), get("/v", 1)});
  report(next, 2, {get("/u/a", 4)});
  EXPECT_EQ(counts_of(next), counts_of(record));
}

TEST_CASE("a full table drops the paths of the largest destination, and remembers that") {
  const RecordLimits limits{.flows = 32};
  FlowRecord record(limits);
  report(record, 1, {call("web", "shop", "/cart"), call("web", "shop", "/pay")});
  std::vector<model::Flow> many;
  many.reserve(40);
  for (int n = 0; n < 40; ++n) many.push_back(get(fmt::format("/{}", n), 1));
  report(record, 2, many);
  EXPECT_EQ(counts_of(record, "shop"), "/cart=1 /pay=1 ");
  EXPECT_EQ(counts_of(record, "api"), "=30 ");

  FlowRecord next = after_election(record, limits);
  report(next, 2, many);
  EXPECT_EQ(counts_of(next, "api"), "=30 ");
  REQUIRE_EQ(next.losses().size(), 1U);
  EXPECT(next.losses().at("api") == RecordLoss{.service = "api", .paths = kNow});

  next.sweep(kNow, [](HostKey) { return true; });
  report(next, 2, {get("/1", 9)});
  EXPECT_EQ(counts_of(next, "api"), "=1 /1=9 ");
}

TEST_CASE("a flood of callers displaces only its own rows") {
  for (const std::string prefix : {"caller-", "peer/west/caller-"}) {
    CAPTURE(prefix);
    const std::string flooded = prefix == "caller-" ? "api" : "shop";
    FlowRecord record({.flows = 32});
    report(record, 1, {call("web", "shop", "/cart", 1, hours(9)), call("web", "shop", "/pay", 1, hours(9))});
    for (int n = 0; n < 100; ++n)
      report(record, 2, {call(prefix + std::to_string(n), flooded, "", 1, minutes(100 - n))}, false);
    EXPECT_EQ(counts_of(record, "web"), "/cart=1 /pay=1 ");
    EXPECT_EQ(flows_of(record, prefix + "99").size(), 1U);
    EXPECT(flows_of(record, prefix + "0").empty());
    EXPECT(flows_of(record).size() <= 32U);
    REQUIRE_EQ(record.losses().size(), 1U);
    EXPECT(record.losses().at(flooded).callers > kNow - minutes(40));
  }
}

TEST_CASE("rows and losses expire") {
  FlowRecord record;
  report(record, 1, {call("web", "api", "/old", 1, hours(2)), get("/new", 1)});
  record.note_loss({.service = "api", .callers = kNow - hours(2)});
  record.sweep(kNow + model::kFlowKept - hours(1), [](HostKey) { return true; });
  EXPECT_EQ(counts_of(record), "/new=1 ");
  EXPECT(record.losses().empty());
}

TEST_CASE("at the response limit, every pair keeps a row") {
  FlowRecord record;
  std::vector<model::Flow> many;
  many.reserve(model::kFlowsToldMax);
  for (std::size_t n = 0; n < model::kFlowsToldMax; ++n) many.push_back(get(fmt::format("/{}", n), 1));
  report(record, 1, many);
  report(record, 2, {call("jobs", "zebra", "")});
  model::FlowsResponse response;
  EXPECT(record.select_flows({}, {}, response));
  EXPECT_EQ(response.left_out, 1U);
  EXPECT_EQ(response.flows.back().destination, "zebra");
}

TEST_CASE("an adopted unit's direct connections move to its new source") {
  model::DirectFlow row{.destination = "db",
                        .node = "app1",
                        .source = "node/app1",
                        .unit = "jobs.service",
                        .first_seen = kNow - hours(1),
                        .last_seen = kNow,
                        .count = 4,
                        .open = 2};
  FlowRecord record;
  record.add(1, {.whole = true, .direct = {row}}, kNow);
  FlowRecord next = after_election(record);
  row.source = "jobs";
  for (FlowRecord* one : {&record, &next}) {
    one->add(1, {.whole = true, .direct = {row}}, kNow);
    EXPECT(one->direct_flows([](HostKey) { return true; }) == std::vector{row});
    EXPECT_EQ(one->direct_flows([](HostKey) { return false; }).front().open, 0U);
  }
}

// Version 1, as first written. Never change these bytes.
constexpr std::string_view kFixture =
    "6d65736863616c6c000000012969fecbab0f29e218fae27693b400000880808b92a3fdb6fd18108080d888d7a991fd181a33"
    "0a2b0a037765621203617069180122034745542a022f613080809493a0fca4fd18388080d09de9ceb8fd1840101202080a18"
    "0122460a400a026462120831302e302e302e321a046170703122046a6f62732a0c6a6f62732e736572766963653080c0ed97"
    "86e6b7fd18388080d09de9ceb8fd1840045801120208012a190a03617069108080d09de9ceb8fd181880c0ed9786e6b7fd18";

TEST_CASE("the first version of the file stays readable") {
  Bytes file;
  for (std::size_t i = 0; i < kFixture.size(); i += 2)
    file += static_cast<char>(std::stoi(std::string(kFixture.substr(i, 2)), nullptr, 16));
  const model::DirectFlow direct{.destination = "db",
                                 .address = "10.0.0.2",
                                 .node = "app1",
                                 .source = "jobs",
                                 .unit = "jobs.service",
                                 .first_seen = kNow - hours(1),
                                 .last_seen = kNow,
                                 .count = 4,
                                 .captured = true};
  const StoredRecord expected{.began = kNow - hours(2),
                              .since = kNow - hours(48),
                              .flows = {{get("/a", 16), {.count = 10}, true}},
                              .direct = {{direct, {.count = 1}}},
                              .losses = {{"api", kNow, kNow - hours(1)}}};
  EXPECT(decode_flow_file(file).value() == expected);
  EXPECT(flow_file_time(file).value() == kNow);
  for (std::size_t size = 0; size < file.size(); ++size) EXPECT(!decode_flow_file(file.substr(0, size)).ok());
  file[11] = 2;
  EXPECT(decode_flow_file(file).error().code == Code::Unsupported);
}

}  // namespace mesh::server::flow_record_test
