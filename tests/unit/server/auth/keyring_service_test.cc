// The keys of gossip over RPC, on a whole server: hosts that ask, and an operator who changes them.
#include "server/auth/keyring_service.h"

#include "base/text/base64.h"
#include "gossip/driver_key.h"
#include "model/cluster/gossip_keys.h"
#include "tests/unit/server/join_rig.h"

namespace mesh::server::keyring_service_test {

const Bytes kNew(model::kGossipKeyBytes, 'n');

ServerOptions settling_for(Duration settle) {
  ServerOptions options;
  options.keyring_settle = settle;
  return options;
}

class Pool : public Fixture {
 public:
  explicit Pool(Duration settle = milliseconds(50)) : Fixture(settling_for(settle)) {
    REQUIRE(rig.join(rig.join_request(rig.ticket())).ok());
    REQUIRE(rig.register_as_agent("web").ok());
  }
  // What the host is told after it has said what it holds.
  Result<model::GossipKeysResponse> ask(const Bytes& held, std::string_view node = kNode) {
    model::GossipKeysRequest request;
    for (const Bytes& key : model::split_gossip_keys(held)) request.held.push_back(gossip::key_id(key).value());
    const auto server = made.node_id;
    if (node == server) request.node_id = model::NodeId(server);
    else rig.act_as({Kind::Agent, std::string(node)});
    auto answer = rig.call<model::GossipKeysResponse>(model::kGossipKeysPath, request);
    rig.act_as({});
    return answer;
  }
  // Takes over what it is told, as agent/membership/gossip_keys.cc does.
  void follow(std::string_view node = kNode) {
    const Bytes keys = ask(made.gossip_key, node)->keys;
    REQUIRE(ask(keys, node).ok());
  }
  Result<model::KeyringResponse> keyring(model::KeyringOp op, const Bytes& key = {}, bool force = false) {
    model::KeyringRequest request;
    request.op = op;
    request.key = key.size() == model::kGossipKeyBytes ? base64_encode(key) : key;
    request.force = force;
    return rig.call<model::KeyringResponse>(model::kKeyringPath, request);
  }
};

using Op = model::KeyringOp;

std::string faults(const Result<model::KeyringResponse>& response) {
  if (!response.ok()) return "error: " + response.error().message;
  std::string out;
  for (const model::KeyringNode& node : response->nodes) out += node.name + ":" + node.fault + "; ";
  return out;
}

TEST_CASE("a key is changed in three steps, each answered when the hosts have followed") {
  Pool pool(2 * kPatience);  // never expires: only the host can complete a step
  const std::string old_id = fmt::format("{:08x}", gossip::key_id(pool.made.gossip_key).value());
  // The server's own agent does not run here, so its node is not in the catalog and is not waited for.
  EXPECT_EQ(pool.ask(pool.made.gossip_key)->keys, pool.made.gossip_key);
  const auto before = pool.keyring(Op::List);
  EXPECT_EQ(faults(before), "host-a:; server-1:is unreachable; it will fetch the keys when it reconnects; ");
  REQUIRE_EQ(before->keys.size(), 1);
  EXPECT_EQ(before->keys[0].id, old_id);
  EXPECT_EQ(before->keys[0].nodes, 1);

  // The operator's call waits for the host, which comes by another channel meanwhile.
  const auto keys_after = [&](Op op, const std::string& key) {
    const auto version = [&] { return pool.rig.server->state().catalog().cluster()->gossip_keys; };
    const auto previous = version();
    std::optional<Result<Bytes>> answer;
    model::KeyringRequest request;
    request.op = op;
    request.key = key;
    const auto operator_channel = pool.rig.listener->connect(pool.rig.loop);
    const auto call = operator_channel->call({model::kKeyringPath}, encode(request), pool.rig.loop.now() + kPatience,
                                             [&](Result<Bytes> result) { answer = std::move(result); });
    REQUIRE(pool.rig.wait([&] { return version() != previous; }));
    EXPECT_FALSE(answer.has_value());
    pool.follow();
    REQUIRE(pool.rig.wait([&] { return answer.has_value(); }));
    REQUIRE(answer->ok());
    return decode<model::KeyringResponse>(**answer)->keys.size();
  };
  EXPECT_EQ(keys_after(Op::Install, base64_encode(kNew)), 2);
  EXPECT_EQ(keys_after(Op::Use, base64_encode(kNew)), 2);
  EXPECT_EQ(pool.ask(pool.made.gossip_key)->keys, kNew + pool.made.gossip_key);
  pool.follow();
  EXPECT_EQ(pool.keyring(Op::Remove, kNew).error().code, Code::Precondition);  // in use
  EXPECT_EQ(keys_after(Op::Remove, old_id), 1);
  EXPECT_EQ(pool.ask(kNew)->keys, kNew);
  EXPECT_EQ(faults(pool.keyring(Op::List)).substr(0, 8), "host-a:;");
  EXPECT_EQ(pool.keyring(Op::Use, pool.made.gossip_key).error().code, Code::NotFound);
  EXPECT_EQ(pool.keyring(Op::Install, "short").error().code, Code::Invalid);

  // Who joins now gets the new key.
  const auto joined = pool.rig.join(pool.rig.join_request(pool.rig.ticket(), kOther, "host-b"));
  EXPECT_EQ(joined->gossip_keys, kNew);
}

TEST_CASE("a key is not used before a host that lives has it, unless forced") {
  Pool pool;
  REQUIRE(pool.ask(pool.made.gossip_key).ok());
  REQUIRE(pool.keyring(Op::Install, kNew).ok());  // the host does not follow
  const auto refused = pool.keyring(Op::Use, kNew);
  REQUIRE_FALSE(refused.ok());
  EXPECT_EQ(refused.error().code, Code::Precondition);
  EXPECT(refused.error().message.find("host-a lacks key") != std::string::npos);
  EXPECT(pool.keyring(Op::Use, kNew, true).ok());
}

TEST_CASE("keys are for members, and their change for operators") {
  Pool pool;
  EXPECT_EQ(outcome_of(pool.ask({}, kOther)), Code::Denied);
  pool.rig.act_as({Kind::Joining, ""});
  EXPECT_EQ(outcome_of(pool.rig.call<model::GossipKeysResponse>(model::kGossipKeysPath, model::GossipKeysRequest{})), Code::Denied);
  EXPECT_EQ(outcome_of(pool.keyring(Op::List)), Code::Denied);
  pool.rig.act_as({Kind::Agent, std::string(kNode)});
  EXPECT_EQ(outcome_of(pool.keyring(Op::List)), Code::Denied);
  model::KeyringRequest request;
  request.token = pool.made.management_token;
  EXPECT(pool.rig.call<model::KeyringResponse>(model::kKeyringPath, request).ok());
}

}  // namespace mesh::server::keyring_service_test
