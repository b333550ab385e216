// The wire and JSON forms of commands, which must stay those of the released layout: one optional field per
// body.
#include "model/rpc/command.h"

#include "base/schema/message_json.h"
#include "base/schema/wire.h"
#include "model/peering/forwarding.h"
#include "model/rpc/protocol.h"
#include "tests/test.h"

namespace mesh::model::command_test {

struct KnownKind {
  std::uint32_t value;
  std::string_view text;
  std::uint32_t field;
  std::string_view json;
  std::uint32_t level;  // with an empty body
};

constexpr KnownKind kKnownKinds[] = {
    {1, "register", 16, "Register", 1},
    {2, "deregister", 17, "Deregister", 1},
    {3, "check-update", 18, "CheckUpdate", 1},
    {4, "kv", 19, "Kv", 1},
    {5, "intention-upsert", 20, "IntentionUpsert", 1},
    {6, "intention-delete", 21, "IntentionDelete", 1},
    {7, "init", 22, "Init", 1},
    {8, "join-token-put", 23, "JoinTokenPut", 1},
    {9, "join-token-delete", 24, "JoinTokenDelete", 1},
    {10, "admit", 25, "Admit", 1},
    {11, "leaf-issued", 26, "LeafIssued", 1},
    {12, "member-revoke", 27, "MemberRevoke", 1},
    {13, "server-update", 28, "ServerUpdate", 1},
    {14, "node-health", 29, "NodeHealth", 1},
    {15, "restore", 30, "Restore", 1},
    {16, "recover", 31, "Recover", 1},
    {17, "gossip-keys", 32, "GossipKeys", 1},
    {18, "session-create", 33, "SessionCreate", 2},
    {19, "session-end", 34, "SessionEnd", 2},
    {20, "level-raise", 35, "LevelRaise", 1},
    {21, "grant-put", 36, "GrantPut", 2},
    {22, "grant-end", 37, "GrantEnd", 2},
    {23, "root-replace", 38, "RootReplace", 2},
    {24, "root-revoke", 39, "RootRevoke", 2},
    {25, "config-put", 40, "ConfigPut", 2},
    {26, "config-delete", 41, "ConfigDelete", 2},
    {27, "acl-put", 42, "AclPut", 2},
    {28, "acl-delete", 43, "AclDelete", 2},
    {29, "acl-mode", 44, "AclMode", 2},
    {30, "txn", 45, "Txn", 2},
    {31, "query-put", 46, "QueryPut", 2},
    {32, "query-delete", 47, "QueryDelete", 2},
    {33, "autopilot-put", 48, "AutopilotPut", 2},
    {70, "intention-default", 70, "IntentionDefault", 3},
    {71, "certificate-revoke", 71, "CertificateRevoke", 3},
    {72, "agent-level", 72, "AgentLevel", 3},
    {82, "reap", 82, "Reap", 3},
    {90, "migrate", 90, "Migrate", 3},
    {91, "replication-put", 91, "ReplicationPut", 3},
    {92, "time-reset", 92, "TimeReset", 4},
    {93, "acl-secrets", 93, "AclSecrets", 4},
    {96, "quota-add", 96, "QuotaAdd", 4},
    {100, "peering-put", 100, "PeeringPut", 3},
    {101, "peering-establish", 101, "PeeringEstablish", 3},
    {102, "peering-update", 102, "PeeringUpdate", 3},
    {103, "peering-delete", 103, "PeeringDelete", 3},
    {104, "peer-import", 104, "PeerImport", 3},
    {105, "mesh-gateway-put", 105, "MeshGatewayPut", 3},
    {110, "ca-config-put", 110, "CaConfigPut", 4},
    {120, "silence-put", 120, "SilencePut", 5},
    {121, "silence-delete", 121, "SilenceDelete", 5},
    {130, "member-services", 130, "MemberServices", 6},
    {140, "intention-batch", 140, "IntentionBatch", 6},
    {150, "principal-put", 150, "PrincipalPut", 6},
    {151, "principal-delete", 151, "PrincipalDelete", 6},
    {152, "forwarder-put", 152, "ForwarderPut", 6},
};

// Part of the released layout, which can hold any combination of bodies.
#define RELEASED_COMMAND_FIELDS(F)                                          \
  F(1, std::uint32_t, level, "Level", "")                                   \
  F(2, CommandKind, kind, "Kind", "")                                       \
  F(3, std::string, request_id, "RequestID", "", kBytes)                    \
  F(4, WallTime, time, "Time", "")                                          \
  F(5, std::string, random, "Random", "", kBytes)                           \
  F(6, std::string, by, "By", "")                                           \
  F(17, std::optional<DeregisterCommand>, deregistration, "Deregister", "") \
  F(19, std::optional<KvCommand>, kv, "Kv", "")
struct ReleasedCommand {
  MESH_MESSAGE(ReleasedCommand, RELEASED_COMMAND_FIELDS)
};
MESH_MESSAGE_TABLE(ReleasedCommand, RELEASED_COMMAND_FIELDS)

Bytes field(std::uint32_t number, ByteView content) {
  Bytes out;
  WireWriter wire(out);
  wire.tag(number, WireType::Length);
  wire.bytes(content);
  return out;
}

Bytes header(CommandKind kind) { return encode(ReleasedCommand{.level = 1, .kind = kind}); }
Bytes kv_body(const KvCommand& body = {.key = "k"}) { return encode(ReleasedCommand{.kv = body}); }
Bytes deregister_body() { return encode(ReleasedCommand{.deregistration = DeregisterCommand{.node = "n"}}); }
Result<Command> from_log(const Bytes& message) { return decode_command("\x01" + message); }

TEST_CASE("every kind keeps its value, text, field number, JSON name and level") {
  EXPECT_EQ(enum_table(CommandKind{}).rows.size(), std::size(kKnownKinds) + 1);
  for (const KnownKind& known : kKnownKinds) {
    const Bytes wire = header(static_cast<CommandKind>(known.value)) + field(known.field, "");
    const Command command = from_log(wire).value();
    EXPECT_EQ(enum_text(command.kind), known.text);
    EXPECT_EQ(encode(command), wire);
    EXPECT_EQ(level_of(command), known.level);
    EXPECT(to_json(command).find(fmt::format("\"{}\":{{", known.json)) != std::string::npos);
    const auto type_name = [](const auto& body) { return std::string(body.table().name); };
    EXPECT_EQ(visit_body(command, type_name), std::string(known.json) + "Command");
  }
}

TEST_CASE("a command has the bytes and the JSON of the released layout") {
  const KvCommand body{.key = "a/b", .value = "v"};
  Command command = make_command(body);
  EXPECT_EQ(to_hex(encode_command(command)), "01080110049a01081203612f621a0176");
  command.request_id = "0123456789abcdef";
  command.time = WallTime(seconds(1000));
  command.random = std::string(kCommandRandomBytes, 'r');
  command.by = "ann";
  const ReleasedCommand released{
      1, CommandKind::Kv, command.request_id, command.time, command.random, command.by, std::nullopt, body};
  EXPECT_EQ(encode(command), encode(released));
  EXPECT_EQ(to_json(command), to_json(released));
  EXPECT(from_log(encode(released)).value() == command);
  EXPECT(from_json<Command>(parse_json(to_json(released)).value()).value() == command);
}

TEST_CASE("a command without exactly the body of its kind is rejected, also when it is encoded again") {
  const Bytes kv = header(CommandKind::Kv);
  for (const Bytes& wire :
       {kv, kv + field(999, ""), kv + deregister_body(), kv + kv_body() + deregister_body(),
        kv + deregister_body() + kv_body(), kv + kv_body() + deregister_body() + kv_body(),
        kv + deregister_body() + kv_body() + kv_body(), header(CommandKind::None) + kv_body()}) {
    const Result<Command> logged = from_log(wire);
    REQUIRE_FALSE(logged.ok());
    EXPECT(logged.error().code == Code::Corrupt);
    EXPECT(logged.error().message.ends_with("must have exactly one body, of that kind"));

    const Command sent = decode<ApplyRequest>(field(1, wire)).value().command;
    EXPECT_FALSE(is_whole(sent));
    EXPECT(check_forwardable(sent).error().code == Code::Invalid);
    EXPECT_FALSE(decode_command(encode_command(sent)).ok());
  }
}

TEST_CASE("neither of two bodies is visible, even if they arrive in separate parts of a request") {
  const Bytes wire = field(1, header(CommandKind::Kv) + deregister_body()) + field(1, kv_body());
  const Result<ApplyRequest> request = decode<ApplyRequest>(wire);
  REQUIRE(request.ok());
  Command command = request->command;
  EXPECT((!request->command.kv() && !request->command.deregistration()));
  EXPECT((!command.kv() && !command.deregistration()));
  command = make_command(KvCommand{});
  EXPECT(is_whole(command));
}

TEST_CASE("a repeated body is merged, and an unknown one beside it is skipped") {
  const Bytes wire = kv_body({.key = "old", .value = "v"}) + field(999, "x") + header(CommandKind::Kv) +
                     kv_body({.key = "new"});
  EXPECT(from_log(wire).value() == make_command(KvCommand{.key = "new", .value = "v"}));
}

TEST_CASE("an error in a second body names that body") {
  const Result<Command> command =
      from_log(header(CommandKind::Kv) + deregister_body() + field(19, "\x08\x63"));
  REQUIRE_FALSE(command.ok());
  EXPECT(command.error().message.find("Command.kv") != std::string::npos);
}

TEST_CASE("a copy of a command has a separate body") {
  const Command original = make_command(KvCommand{.key = "a"});
  Command copy = original;
  EXPECT(copy == original);
  copy.kv()->key = "b";
  EXPECT_EQ(original.kv()->key, "a");
  EXPECT(copy != original);
  copy.body = OneOf(DeregisterCommand{});
  EXPECT(copy != original);
  EXPECT_FALSE(is_whole(copy));
}

}  // namespace mesh::model::command_test
