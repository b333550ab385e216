// Dispatch, tested with a service and a destination that are defined outside server/.
#include "server/rpc_service.h"

#include "model/acl/login.h"
#include "model/acl/oidc_login.h"
#include "model/acme/status.h"
#include "model/catalog/health_summary.h"
#include "model/identity/jwt_svid.h"
#include "model/identity/person_certificate.h"
#include "model/policy/rollout.h"
#include "model/problems/probe_permits.h"
#include "model/problems/problem_list.h"
#include "model/routing/canary_control.h"
#include "model/routing/gateway_secrets.h"
#include "model/rpc/relay.h"
#include "model/telemetry/flow.h"
#include "model/telemetry/traffic_history.h"
#include "server/rpc/api_read_service.h"
#include "server/rpc/lookup_service.h"
#include "server/traffic/flow_copies.h"
#include "server/traffic/traffic_store.h"
#include "tests/test.h"
#include "tests/unit/server/cluster_rig.h"
#include "tests/unit/server/join_rig.h"

namespace mesh::server::rpc_service_test {

using Query = model::TransferRequest;    // a name and a token
using Answer = model::TransferResponse;  // a name

template <class... Args>
constexpr bool kDeclarable = requires(Args... args) { Method{"", args...}; };
static_assert(kDeclarable<Wish, RetrySafety, Destination&>);
static_assert(!kDeclarable<RetrySafety, Destination&>);
static_assert(!std::is_default_constructible_v<Permission>);

// Returns the node ID of the server that runs the method. As a destination, it sends queries for "dc2" to
// another cluster.
class Locator final : public Service, private Destination {
 public:
  explicit Locator(ServiceParts parts, net::RpcChannel* remote = nullptr)
      : parts_(std::move(parts)), remote_(remote) {}

  void serve(RpcService& rpc) override {
    rpc.add<Query>({"/test/Any", Wish::ReadCatalog, retry_safe, rpc.any_server()}, this, &Locator::locate);
    rpc.add<Query>({"/test/Leader", Wish::LeadCluster, retry_safe, rpc.leader()}, this, &Locator::locate);
    rpc.add<Query>({"/test/Once", Wish::LeadCluster, retry_unsafe, rpc.leader()}, this, &Locator::locate);
    rpc.add<Query>({"/test/Datacenter", Wish::ReadCatalog, retry_safe, *this}, this, &Locator::locate);
  }
  void on_role() override { leader = parts_.host.is_leader(); }
  void on_loaded() override { ++loads; }
  void on_changes(const model::ChangeSet& changes) override { index = changes.index; }

  bool leader = false;
  bool fail_next = false;
  int loads = 0;
  int calls = 0;
  std::uint64_t index = 0;

 private:
  Result<Answer> locate(const Request<Query>& /*request*/) {
    ++calls;
    if (std::exchange(fail_next, false)) return error(Code::Unavailable, "injected failure");
    Answer answer;
    answer.before = parts_.node_id;
    return answer;
  }

  Handler route(std::string_view path, Handler local, RetrySafety /*may_repeat*/) override {
    return [this, path, local](net::RpcRequest request, net::RpcReply reply) {
      if (remote_ == nullptr || decode<Query>(request.body)->server != "dc2")
        return local(std::move(request), std::move(reply));
      auto relay = [reply = std::move(reply)](Result<Bytes> got) mutable { reply.finish(std::move(got)); };
      forwarded_ = remote_->call({path}, request.body, request.deadline, std::move(relay));
    };
  }

  ServiceParts parts_;
  net::RpcChannel* remote_;
  std::unique_ptr<net::RpcCall> forwarded_;
};

template <class T>
bool failed_with(const Result<T>& result, Code code) {
  return !result.ok() && result.error().code == code;
}

TEST_CASE("an added service gets routing, retries and events") {
  ClusterRig rig;
  rig.grow();
  std::map<std::uint64_t, Locator*> services;
  for (const std::uint64_t id : {1U, 2U, 3U}) services[id] = &rig.server(id).add_service<Locator>();
  const std::uint64_t leader = rig.leader();
  const std::uint64_t follower = rig.follower();
  EXPECT(services[leader]->leader);
  EXPECT(!services[follower]->leader);
  EXPECT_EQ(services[follower]->loads, 1);

  EXPECT_EQ(rig.call<Answer>(follower, "/test/Any", {})->before, rig.nodes[follower]);
  services[leader]->fail_next = true;
  EXPECT_EQ(rig.call<Answer>(follower, "/test/Leader", {})->before, rig.nodes[leader]);
  EXPECT_EQ(services[leader]->calls, 2);
  services[leader]->fail_next = true;
  EXPECT(failed_with(rig.call<Answer>(follower, "/test/Once", {}), Code::Unavailable));
  EXPECT_EQ(services[leader]->calls, 3);

  const std::uint64_t written = rig.put(follower, "k", "v")->index;
  EXPECT(rig.wait([&] { return services[follower]->index >= written; }));
  rig.stop(leader);
  EXPECT(services[rig.leader()]->leader);
}

TEST_CASE("an added service can route a method to another cluster") {
  ClusterRig rig;
  rig.nodes[2] = make_cluster(rig.data_dir(2), true, "").node_id;
  ClusterMember& remote = rig.start(2);
  remote.server->add_service<Locator>();
  rig.server(1).add_service<Locator>(remote.channel.get());
  Query query;
  EXPECT_EQ(rig.call<Answer>(1, "/test/Datacenter", encode(query))->before, rig.nodes[1]);
  query.server = "dc2";
  EXPECT_EQ(rig.call<Answer>(1, "/test/Datacenter", encode(query))->before, rig.nodes[2]);
  rig.stop(1);  // before the channel that it uses
}

TEST_CASE("a handler runs only for a valid request with the declared permission") {
  Fixture f;
  const Locator& service = f.rig.server->add_service<Locator>();
  REQUIRE(f.rig.join(f.rig.join_request(f.rig.ticket())).ok());
  Query query;
  EXPECT(failed_with(f.rig.call<Answer>("/test/Any", Bytes("\xff")), Code::Invalid));
  query.token = "unknown";  // takes the place of the local caller's own permissions
  EXPECT(failed_with(f.rig.call<Answer>("/test/Leader", query), Code::Denied));
  f.rig.act_as({Kind::Agent, std::string(kNode)});
  EXPECT(failed_with(f.rig.call<Answer>("/test/Leader", Query()), Code::Denied));
  EXPECT_EQ(service.calls, 0);
  EXPECT(f.rig.call<Answer>("/test/Any", Query()).ok());
  query.token = f.made.management_token;
  EXPECT(f.rig.call<Answer>("/test/Leader", query).ok());
}

TEST_CASE("built-in methods deny hosts that are not members") {
  using namespace model;
  Fixture f;
  for (const Kind kind : {Kind::Joining, Kind::Agent, Kind::Server}) {
    f.rig.act_as({kind, std::string(kOther)});
    for (const std::string_view path :
         {kApplyPath,          kBarrierPath,       kKvReadPath,        kHistoryPath,
          kSessionRenewPath,   kStatusPath,        kLeaderStatusPath,  kTransferPath,
          kForwardPath,        kSignPath,          kTokenCheckPath,    kJoinTokenCreatePath,
          kJoinTokenListPath,  kGossipKeysPath,    kKeyringPath,       kCaPath,
          kCertificatesPath,   kLoginPath,         kCanaryReportPath,  kRateReportPath,
          kOidcLoginPath,      kFlowReportPath,    kFlowsPath,         kRolloutReportPath,
          kRolloutPath,        kSummaryPath,       kTrafficReportPath, kTrafficHistoryPath,
          kRelayPath,          kProblemsPath,      kHostReportPath,    kRelayDeliverPath,
          kGatewayKeyPath,     kCanaryControlPath, kTrafficPullPath,   kJwtSignPath,
          kJwtKeysPath,        kAcmeRenewPath,     kProbePermitPath,   kFlowPullPath,
          kRolloutRequestPath, kPersonSignPath}) {
      CAPTURE(std::string(path));
      const Bytes body = path == kApplyPath ? ClusterRig::put_request("k", "v") : Bytes();
      EXPECT(failed_with(f.rig.call<Answer>(path, body), Code::Denied));
    }
  }
}

TEST_CASE("a server that is behind the agent does not serve its lookup") {
  Fixture f;
  model::LookupRequest request;
  request.address = "10.0.0.1";
  request.index = f.rig.server->host().core().applied().value();
  EXPECT(f.rig.call<model::ChangeSet>(model::kLookupPath, request).ok());
  request.index += 1000;
  EXPECT(failed_with(f.rig.call<model::ChangeSet>(model::kLookupPath, request), Code::Unavailable));
}

TEST_CASE("a lookup finds a node by its second address") {
  Fixture f;
  model::RegisterCommand body;
  body.node.name = "dual";
  body.node.address = "10.0.0.7";
  body.node.tagged_addresses = {{"lan_ipv6", "fd00:0::7"}};
  model::LookupRequest request;
  request.address = "fd00::7";
  request.index = f.rig.apply(body).value().index;
  EXPECT_EQ(f.rig.call<model::ChangeSet>(model::kLookupPath, request).value().rows.size(), 1U);
}

TEST_CASE("a forwarded read waits for catalog changes, but not for KV writes") {
  struct Ignored final : net::RpcStreamObserver {
    void on_message(ByteView /*chunk*/) override {}
    void on_end(Status /*status*/) override {}
  } ignored;
  Fixture f;
  net::RpcServer local_agent;
  net::LocalRpcListener listener(f.rig.loop, local_agent);
  std::optional<std::uint64_t> received;
  local_agent.handle_stream({model::kApiReadPath},
                            [&](const net::RpcRequest& request, std::unique_ptr<net::RpcServerStream>) {
                              received = decode<model::ApiReadRequest>(request.body).value().index;
                            });
  f.rig.server->relay_reads(listener.connect(f.rig.loop));
  const auto awaited_for = [&](std::uint64_t index) {
    model::ApiReadRequest request;
    request.index = index;
    received.reset();
    const auto read = f.rig.channel->open({model::kApiReadPath}, encode(request), ignored);
    REQUIRE(f.rig.wait([&] { return received.has_value(); }));
    return *received;
  };
  model::IntentionUpsertCommand rule;
  rule.intention.source = "web";
  rule.intention.destination = "db";
  const std::uint64_t changed = f.rig.apply(rule).value().index;
  model::KvCommand write;
  write.key = "unrelated";
  const std::uint64_t written = f.rig.apply(write).value().index;
  EXPECT_EQ(awaited_for(written), changed);
  EXPECT_EQ(awaited_for(written + 1000), written + 1000);
}

TEST_CASE("one node gets half of the pending lookups") {
  Fixture f;
  REQUIRE(f.rig.join(f.rig.join_request(f.rig.ticket())).ok());
  const auto node = f.rig.listener->connect(f.rig.loop, {Kind::Agent, std::string(kNode)});
  std::vector<std::unique_ptr<net::RpcCall>> calls;
  std::size_t served = 0, rejected = 0;
  const auto look_up = [&](net::RpcChannel& channel) {
    calls.push_back(channel.call({model::kLookupPath}, {}, f.rig.loop.now() + kPatience,
                                 [&](const Result<Bytes>& rows) { ++(rows.ok() ? served : rejected); }));
  };
  // All requests are queued on the loop before the first result.
  for (std::size_t i = 0; i <= kLookupsPendingMax / 2; ++i) look_up(*node);
  look_up(*f.rig.channel);
  REQUIRE(f.rig.wait([&] { return served + rejected == calls.size(); }));
  look_up(*node);
  REQUIRE(f.rig.wait([&] { return served + rejected == calls.size(); }));
  EXPECT_EQ(rejected, 1U);
}

TEST_CASE("a node at its limit of forwarded reads does not block other nodes") {
  struct Rejections final : net::RpcStreamObserver {
    void on_message(ByteView /*chunk*/) override {}
    void on_end(Status status) override {
      count += !status.ok() && status.error().code == Code::Overloaded ? 1 : 0;
    }
    int count = 0;
  } rejections;
  Fixture f;
  net::RpcServer local_agent;
  net::LocalRpcListener listener(f.rig.loop, local_agent);
  std::vector<std::unique_ptr<net::RpcServerStream>> accepted;
  local_agent.handle_stream({model::kApiReadPath},
                            [&](const net::RpcRequest&, std::unique_ptr<net::RpcServerStream> stream) {
                              accepted.push_back(std::move(stream));
                            });
  f.rig.server->relay_reads(listener.connect(f.rig.loop));
  REQUIRE(f.rig.join(f.rig.join_request(f.rig.ticket())).ok());
  const auto node = f.rig.listener->connect(f.rig.loop, {Kind::Agent, std::string(kNode)});
  std::vector<std::unique_ptr<net::RpcStream>> reads;
  while (reads.size() <= model::kApiReadsPerNodeMax)
    reads.push_back(node->open({model::kApiReadPath}, {}, rejections));
  REQUIRE(f.rig.wait([&] { return rejections.count == 1 && accepted.size() == model::kApiReadsPerNodeMax; }));
  reads.push_back(f.rig.channel->open({model::kApiReadPath}, {}, rejections));
  reads.front().reset();  // frees one of the node's slots
  reads.push_back(node->open({model::kApiReadPath}, {}, rejections));
  EXPECT(f.rig.wait([&] { return accepted.size() == model::kApiReadsPerNodeMax + 2; }));
}

}  // namespace mesh::server::rpc_service_test
