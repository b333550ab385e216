// Who counts as a caller, and whether an adopted unit may be captured.
#include <netinet/in.h>
#include <sys/socket.h>

#include "cli/adopt/capture_review.h"
#include "cli/adopt/proposal.h"
#include "cli/adopt/remote_peer.h"
#include "cli/adopt/timer_job.h"
#include "model/catalog/address_index.h"
#include "model/config/config.h"
#include "net/socket/sockets.h"
#include "tests/test.h"

namespace mesh::cli::adopt_capture_test {

bool has(std::string_view text, std::string_view part) { return text.find(part) != std::string_view::npos; }

net::Address at(const char* text) { return net::Address::parse(text).value(); }

constexpr std::uint64_t kShop = UINT64_MAX - 1;
constexpr SocketMaker kAgent{.uid = 900, .cgroup = UINT64_MAX - 2};

net::SocketEntry end_of(const char* local, const char* remote, net::SocketFacts facts) {
  return {.local = at(local), .remote = at(remote), .facts = facts};
}

// The unit has accepted a connection from `from`. `peer` is the other end, if the list has it.
bool counts_as_caller(const char* from, std::optional<net::SocketFacts> peer, bool remote = false) {
  const net::CgroupTree tree;
  SocketSorter sorter({.cgroups = {kShop}}, tree, {},
                      {.agent = kAgent, .is_remote = [remote](const net::SocketEntry&) { return remote; }});
  const net::SocketFacts own{.inode = 1, .cgroup_id = kShop};
  std::vector<net::SocketEntry> all{
      {.local = at("0.0.0.0:80"), .remote = {}, .listening = true, .facts = own},
      end_of("10.0.0.1:80", from, own)};
  if (peer) all.push_back(end_of(from, "10.0.0.1:80", *peer));
  sorter.add(all);
  return !sorter.sight().callers.empty();
}

TEST_CASE("the agent's connections are no callers: open, closing or gone, and from any address") {
  for (const char* from : {"127.0.0.1:40000", "10.0.0.1:40000", "10.0.0.2:40000"}) {
    CAPTURE(from);
    EXPECT_FALSE(
        counts_as_caller(from, net::SocketFacts{.uid = kAgent.uid, .inode = 2, .cgroup_id = kAgent.cgroup}));
    EXPECT_FALSE(counts_as_caller(from, net::SocketFacts{}));
    EXPECT_FALSE(counts_as_caller(from, std::nullopt));
    EXPECT(counts_as_caller(from, net::SocketFacts{.uid = kAgent.uid, .inode = 2, .cgroup_id = 7}));
    EXPECT(counts_as_caller(from, net::SocketFacts{.uid = 1000, .inode = 2, .cgroup_id = kAgent.cgroup}));
  }
  EXPECT_FALSE(counts_as_caller("127.0.0.1:40000", std::nullopt, true));
  EXPECT(counts_as_caller("10.0.0.2:40000", std::nullopt, true));
}

TEST_CASE("the kernel shows that a local peer is not remote, also after it has closed or reset") {
  const RemotePeerTest test = RemotePeerTest::open().value();
  for (const int linger_seconds : {1, 0}) {
    const UniqueFd listener(::socket(AF_INET, SOCK_STREAM, 0));
    const net::SocketName any_port = net::to_socket_name(net::Address{net::IpAddress::loopback(), 0});
    REQUIRE(::bind(listener.get(), any_port.get(), any_port.size) == 0);
    REQUIRE(::listen(listener.get(), 1) == 0);
    const net::Address server = net::local_endpoint(listener.get()).address();
    const net::SocketName name = net::to_socket_name(server);
    UniqueFd client(::socket(AF_INET, SOCK_STREAM, 0));
    REQUIRE(::connect(client.get(), name.get(), name.size) == 0);
    const UniqueFd held(::accept(listener.get(), nullptr, nullptr));
    const net::SocketEntry accepted{.local = server, .remote = net::local_endpoint(client.get()).address()};
    EXPECT_FALSE(test.is_remote(accepted));
    const linger closing{.l_onoff = 1, .l_linger = linger_seconds};
    REQUIRE(::setsockopt(client.get(), SOL_SOCKET, SO_LINGER, &closing, sizeof closing) == 0);
    client = UniqueFd();
    EXPECT_FALSE(test.is_remote(accepted));
  }
}

TEST_CASE("a call to the unit's own port matters for capture, unless it uses loopback") {
  const net::CgroupTree tree;
  SocketSorter sorter({.cgroups = {kShop}}, tree);
  const net::SocketFacts own{.inode = 1, .cgroup_id = kShop};
  const net::SocketEntry listener{.local = at("0.0.0.0:80"), .remote = {}, .listening = true, .facts = own};
  sorter.add({listener, end_of("127.0.0.1:40000", "127.0.0.1:80", own)});
  EXPECT_EQ(sorter.sight().own_address, "");
  sorter.add({listener, end_of("10.0.0.1:40000", "10.0.0.1:80", own)});
  EXPECT_EQ(sorter.sight().own_address, "10.0.0.1:80");
}

Sight web_server() {
  Sight sight;
  sight.unit = "apache2.service";
  sight.ports.push_back({.port = 80, .addresses = {"0.0.0.0"}});
  return sight;
}

Sight idle_job() {
  Sight sight;
  sight.unit = "report.service";
  sight.timer = "report.timer";
  sight.idle = true;
  return sight;
}

model::ServiceInstance instance_in(const Proposal& proposal) {
  CAPTURE(proposal.yaml);
  const auto file = model::read_service_file(proposal.yaml, "proposal.yaml");
  REQUIRE(file.ok());
  return model::instance_of(file->services.at(0), model::NodeId("node"));
}

TEST_CASE("instances are interchangeable only if the operator says so, and their ports allow it") {
  Sight sight = web_server();
  sight.other_nodes = {"app2"};
  EXPECT(model::has_dialed_directly(instance_in(propose(sight, "wiki"))));
  const Proposal stated = propose(sight, "wiki", Dialing::Interchangeable);
  EXPECT(model::is_declared_interchangeable(instance_in(stated)));
  EXPECT(stated.warnings.empty());
  sight.ports[0].port = 21;
  EXPECT_FALSE(can_be_interchangeable(sight));
  const Proposal ftp = propose(sight, "files", Dialing::Interchangeable);
  EXPECT(model::has_dialed_directly(instance_in(ftp)));
  EXPECT(has(ftp.yaml, "stay with the instance that they dialed"));
}

TEST_CASE("an idle job is a client, identified by its unit or, in another slice, by its control group") {
  Sight job = idle_job();
  EXPECT_EQ(instance_in(propose(job, "report")).port, 0);
  EXPECT_EQ(instance_in(propose(job, "report")).process->unit, "report.service");
  job.cgroup = cgroup_in_slice("batch-night.slice", job.unit);
  EXPECT_EQ(instance_in(propose(job, "report")).process->cgroup,
            "/batch.slice/batch-night.slice/report.service");
}

TEST_CASE("a known call that would fail prevents the capture, and its remedy is named") {
  const auto review = [](Callee callee) {
    callee.evidence = "it connects to 10.0.0.2:3306";
    return review_capture(web_server(), "wiki", {.callees = {callee}}).blockers;
  };
  EXPECT(review({.service = "db", .allowed = true}).empty());
  EXPECT(has(review({.service = "db"}).at(0), "'meshctl protect --observe db'"));
  const std::string by_rule = review({.service = "db", .denied_by_rule = true}).at(0);
  EXPECT(has(by_rule, "'meshctl intentions allow wiki db'"));
  EXPECT_FALSE(has(by_rule, "--observe"));
  EXPECT(
      has(review({.service = "db", .allowed = true, .unavailable = true}).at(0), "no instance is healthy"));
}

TEST_CASE("other denying services are a warning, but prevent the capture of a job whose calls are unknown") {
  CaptureFacts facts{.callees = {{.service = "billing"}}};
  const CaptureReview running = review_capture(web_server(), "wiki", facts);
  EXPECT(running.blockers.empty());
  EXPECT(has(running.warnings.at(0), "deny it once it is captured: billing"));
  EXPECT(has(review_capture(idle_job(), "report", facts).blockers.at(0), "would deny it: billing"));
  facts.in_record = true;
  EXPECT(review_capture(idle_job(), "report", facts).blockers.empty());
  EXPECT(review_capture(idle_job(), "report", {}).blockers.empty());
  facts.callees[0].called_by_host = true;
  EXPECT(has(review_capture(web_server(), "wiki", facts).blockers.at(0), "an unidentified process"));
}

TEST_CASE("a record that may lack callers prevents the capture if some service would deny the unit") {
  const auto review = [](const Result<model::FlowsResponse>& record, bool allowed = false) {
    return review_capture(
        web_server(), "wiki",
        {.callees = {{.service = "billing", .allowed = allowed}}, .record_gaps = caller_gaps(record)});
  };
  model::FlowsResponse record;
  EXPECT(has(review(record).blockers.at(0), "older release"));
  EXPECT(has(review(error(Code::Timeout, "no leader")).blockers.at(0), "no leader"));
  record.coverage = model::RecordCoverage{.gaps = {{.text = "paths", .paths_only = true}}};
  EXPECT(review(record).blockers.empty());
  record.coverage->gaps.push_back({.text = "db1 has failed"});
  EXPECT(has(review(record).blockers.at(0), "(db1 has failed), and these services would deny it: billing"));
  EXPECT(review(record).warnings.empty());
  EXPECT(review(record, true).blockers.empty());
  EXPECT(has(review(record, true).warnings.at(0), "db1 has failed"));
}

}  // namespace mesh::cli::adopt_capture_test
