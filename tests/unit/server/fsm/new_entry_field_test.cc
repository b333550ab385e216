// One row in a field table is all that the version checks need to know about a security field.
#include <map>
#include <set>

#include "model/catalog/snapshot_file.h"
#include "model/rpc/entry_level.h"
#include "server/fsm/apply.h"
#include "tests/test.h"
#include "tests/unit/server/command_maker.h"

namespace mesh::server::new_entry_field_test {

using model::ConfigEntry;
using model::ConfigKind;

// The released rows and a new one. It borrows the member of ConnectTimeout, so that entries can store it.
const MessageTable& extended_table() {
  using MeshSelf = ConfigEntry;
  static const std::vector<FieldRow> rows = [] {
    std::vector<FieldRow> all = {
        MESH_FIELD_ROW(999, Duration, connect_timeout, "MaxSessionAge", "", kOmitEmpty, kSecuritySince<4>)};
    all.insert(all.begin(), ConfigEntry::table().rows.begin(), ConfigEntry::table().rows.end());
    return all;
  }();
  static const MessageTable table{"ConfigEntry", rows};
  return table;
}

ConfigEntry entry_with_field() {
  return {.kind = ConfigKind::ServiceResolver, .name = "web", .connect_timeout = seconds(5)};
}

// Each operation returns its error message.
class Cluster {
 public:
  explicit Cluster(const MessageTable& table) : state_(table) {
    model::InitCommand init = first_init();
    init.level = 4;
    REQUIRE_EQ(run(init), "");
    model::JoinTokenPutCommand put;
    put.token.id = "token";
    put.token.secret_hash = "hash";
    put.token.uses_left = 9;
    put.token.expires_at = WallTime(hours(24));
    REQUIRE_EQ(run(put), "");
  }

  std::string join(std::uint32_t level) {
    const model::NodeId id("00000002-0000-4000-8000-000000000000");
    model::AdmitCommand body{.token_id = "token", .secret_hash = "hash", .command_level = level};
    body.member.node_id = id;
    body.member.name = "host";
    body.leaf = {.serial = "f2", .node_id = id, .not_after = WallTime(hours(24))};
    return run(body);
  }

  std::string write(const ConfigEntry& entry) { return run(model::ConfigPutCommand{.entry = entry}); }

  std::string restore(const ConfigEntry& entry) {
    model::ChangeSet saved;
    saved.rows.push_back({model::kTableConfig, config_key(entry.kind, entry.name), encode(entry)});
    model::RestoreCommand body{
        .restore_id = "id", .rows = encode(saved), .cluster_id = state_.catalog().cluster()->id};
    REQUIRE_EQ(run(body), "");
    model::SnapshotTally tally;
    tally.add(saved.rows.front());
    body.op = model::RestoreOp::Commit;
    body.sequence = 1;
    body.hashes = {{model::kTableConfig, tally.end().tables.front().hash}};
    return run(body);
  }

 private:
  template <class Body>
  std::string run(const Body& body) {
    const Bytes drawn(model::kCommandRandomBytes, static_cast<char>(++index_));
    Transaction tx(state_, {index_, WallTime(seconds(1000)), drawn});
    if (const auto applied = server::apply(tx, body); !applied.ok()) return applied.error().message;
    state_ = std::move(tx).finish().state;
    return "";
  }

  State state_;
  std::uint64_t index_ = 0;
};

TEST_CASE("a new security field raises the level of the entries that set it") {
  EXPECT_EQ(entry_level(entry_with_field(), ConfigEntry::table()), 2U);
  EXPECT_EQ(entry_level(entry_with_field(), extended_table()), 4U);
  EXPECT_EQ(entry_level(ConfigEntry{.kind = ConfigKind::ServiceResolver}, extended_table()), 2U);
}

TEST_CASE("writes, restores and joins keep a new security field and an older agent apart") {
  for (const bool has_row : {false, true}) {
    for (const std::uint32_t agent_level : {3U, 4U}) {
      CAPTURE(fmt::format("row: {}, agent level: {}", has_row, agent_level));
      const MessageTable& table = has_row ? extended_table() : ConfigEntry::table();
      Cluster joined(table);
      REQUIRE_EQ(joined.join(agent_level), "");
      Cluster written(table);
      REQUIRE_EQ(written.write(entry_with_field()), "");
      for (const std::string& error :
           {Cluster(joined).write(entry_with_field()), Cluster(joined).restore(entry_with_field()),
            written.join(agent_level)}) {
        CAPTURE(error);
        if (has_row && agent_level == 3) {
          EXPECT(error.find("MaxSessionAge in service-resolver/web") != std::string::npos);
        } else {
          EXPECT(error.empty());
        }
      }
    }
  }
}

TEST_CASE("each gateway security setting and kind is rejected while a level-3 agent is a member") {
  std::map<std::string, ConfigEntry> entries;  // by the words that the error must contain
  const auto add = [&entries](const char* words, ConfigKind kind) -> ConfigEntry& {
    return entries[words] = ConfigEntry{.kind = kind, .name = "a"};
  };
  const auto filters = [&add](const char* words) -> model::GatewayFilters& {
    return add(words, ConfigKind::HttpRoute).rules.emplace_back().filters;
  };
  filters("CORS in").cors.emplace();
  filters("MaxRequestBytes in").max_request_bytes = 1;
  filters("RequestRedirect in").request_redirect.emplace().scheme = "https";
  filters("OpenAPI in").openapi.emplace().name = "a";
  filters("Login in").login.emplace().provider = "a";
  filters("APIKey in").api_key.emplace().provider = "a";
  add("ACME in", ConfigKind::ApiGateway).listeners.emplace_back().tls.acme.emplace();
  add("ClientLimits in", ConfigKind::ApiGateway).listeners.emplace_back().client_limits.emplace();
  add("OIDC in", ConfigKind::JwtProvider).oidc.emplace();
  add("Limits in", ConfigKind::JwtProvider).consumers.emplace_back().limits.emplace().daily_quota = 1;
  add("openapi entries", ConfigKind::OpenApi);
  add("acme-certificate entries", ConfigKind::AcmeCertificate);
  Cluster cluster(ConfigEntry::table());
  REQUIRE_EQ(cluster.join(3), "");
  for (const auto& [words, entry] : entries) {
    const std::string error = Cluster(cluster).write(entry);
    const std::string context = fmt::format("{}: {}", words, error);
    CAPTURE(context);
    EXPECT(error.find(words) != std::string::npos);
  }
}

TEST_CASE("a service's size limit and contract are rejected while a level-4 agent is a member") {
  Cluster cluster(ConfigEntry::table());
  REQUIRE_EQ(cluster.join(4), "");
  const ConfigEntry limit{.kind = ConfigKind::ServiceDefaults, .name = "a", .max_request_bytes = 1};
  const ConfigEntry contract{
      .kind = ConfigKind::ServiceDefaults, .name = "a", .openapi = model::RouteContract{.name = "a"}};
  EXPECT_EQ(entry_level(limit, ConfigEntry::table()), 5U);
  EXPECT_EQ(entry_level(contract, ConfigEntry::table()), 5U);
  EXPECT(cluster.write(limit).find("MaxRequestBytes in") != std::string::npos);
  EXPECT(cluster.write(contract).find("OpenAPI in") != std::string::npos);
}

TEST_CASE("a default for preserve_client_ip is rejected while a level-4 agent is a member") {
  Cluster cluster(ConfigEntry::table());
  REQUIRE_EQ(cluster.join(4), "");
  const ConfigEntry global{.kind = ConfigKind::ProxyDefaults, .name = "global", .preserve_client_ip = true};
  EXPECT(cluster.write(global).find("PreserveClientIP in") != std::string::npos);
}

TEST_CASE("single-use connections need level 6") {
  const ConfigEntry entry{.kind = ConfigKind::ServiceDefaults, .name = "a", .single_use_connections = true};
  EXPECT_EQ(entry_level(entry, ConfigEntry::table()), 6U);
}

TEST_CASE("a discovery URL and logout parameters are rejected while a level-4 agent is a member") {
  Cluster cluster(ConfigEntry::table());
  REQUIRE_EQ(cluster.join(4), "");
  ConfigEntry provider{.kind = ConfigKind::JwtProvider, .name = "a"};
  provider.oidc = model::OidcClient{.discovery_url = "https://id.test"};
  EXPECT(cluster.write(provider).find("DiscoveryURL in") != std::string::npos);
  provider.oidc = model::OidcClient{.logout_parameters = {{"logout_uri", "a"}}};
  EXPECT(cluster.write(provider).find("LogoutParameters in") != std::string::npos);
}

TEST_CASE("an error names the first security setting, at any depth") {
  ConfigEntry gateway{.kind = ConfigKind::ApiGateway, .listeners = {{}, {}, {}}};
  gateway.listeners[2].services.emplace_back().request_headers.set["x"] = "%%";
  EXPECT_EQ(security_setting(gateway, 4, ConfigEntry::table()), "header variables or %%");
  gateway.listeners[1].tls.min_version = model::EntryTlsVersion::V13;
  EXPECT_EQ(security_setting(gateway, 4, ConfigEntry::table()), "TLS versions or cipher suites");
  gateway.listeners[0].tls.certificates.resize(2);
  EXPECT_EQ(security_setting(gateway, 4, ConfigEntry::table()), "several certificates on a listener");
  gateway.listeners[2].tls.min_version = model::EntryTlsVersion::V12;
  EXPECT_FALSE(has_optional_settings(gateway));
}

TEST_CASE("fields of other kinds are reported in the released order") {
  ConfigEntry entry{.kind = ConfigKind::TcpRoute, .name = "web", .issuer = "a", .private_key = "b"};
  entry.sealed_key = "c";
  entry.include_local = true;
  entry.transparent_proxy = {.mesh_destinations_only = true, .dialed_directly = false};
  entry.config.protocol = model::Protocol::Http;
  std::vector<std::string> names;
  for (const std::string& fault : config_entry_faults(entry))
    if (const std::size_t end = fault.find(" belongs to"); end != std::string::npos)
      names.push_back(fault.substr(0, end));
  const std::vector<std::string> expected = {"Config",         "Issuer",       "TransparentProxy",
                                             "DialedDirectly", "IncludeLocal", "PrivateKey"};
  EXPECT(names == expected);
  const ConfigEntry provider{.kind = ConfigKind::JwtProvider, .name = "idp", .sealed_key = "c"};
  EXPECT_EQ(std::ranges::count(config_entry_faults(provider),
                               "PrivateKey belongs to a inline-certificate, not to a jwt-provider"),
            1);
}

using RowSet = std::set<const FieldRow*>;

// Adds the table's rows, and those nested in a row that `descend` accepts.
void collect_rows(const MessageTable& table, bool (*descend)(const FieldRow&), RowSet& rows) {
  for (const FieldRow& row : table.rows)
    if (rows.insert(&row).second && row.kind == FieldKind::Message && descend(row))
      collect_rows(row.element->message(), descend, rows);
}

RowSet rows_of(const MessageTable& table, bool (*descend)(const FieldRow&)) {
  RowSet rows;
  collect_rows(table, descend, rows);
  return rows;
}

bool any_row(const FieldRow& /*row*/) { return true; }
bool is_frozen(const FieldRow& row) { return row.feature->level <= model::kFrozenLevel; }

TEST_CASE("a new field of a released message is either a security field or optional") {
  for (const FieldRow* row : rows_of(ConfigEntry::table(), is_frozen)) {
    CAPTURE(row->json);
    if (is_frozen(*row) || row->feature->applies != nullptr) continue;
    EXPECT(row->feature->older_agents != OlderAgents::Compatible);
  }
}

TEST_CASE("no optional field contains a security field, which would be dropped with it") {
  for (const FieldRow* row : rows_of(ConfigEntry::table(), any_row)) {
    if (row->kind != FieldKind::Message || row->feature->older_agents != OlderAgents::FieldDropped) continue;
    for (const FieldRow* nested : rows_of(row->element->message(), any_row)) {
      CAPTURE(nested->json);
      EXPECT(nested->feature->older_agents != OlderAgents::Excluded);
    }
  }
}

// Intentions share HttpMatch with entries, and services share Hedge, but only entries have derived checks.
// Exempt a row here only after level_of() and server/state/agent_levels.cc handle it.
TEST_CASE("no new field is reachable outside an entry") {
  const FieldRow* row_of_position = model::Intention::table().find(15);
  const RowSet host_settings = rows_of(model::ClientLimits::table(), any_row);
  const auto outside_entry = [](const FieldRow& row) { return row.element->message != &ConfigEntry::table; };
  for (const FieldRow* row : rows_of(model::Command::table(), outside_entry)) {
    CAPTURE(row->json);
    if (row == row_of_position) continue;  // drop_settings_for_older_hosts() and entries_level() handle it
    if (host_settings.contains(row)) continue;  // check_service() keeps them out of the log
    EXPECT(is_frozen(*row));
  }
}

// Released agents cannot decode a new value. Raise a count only after every field of that enum has an
// OlderAgents::Excluded feature whose predicate matches the value.
TEST_CASE("the enums of entries have only their released values") {
  const std::map<std::string_view, std::size_t> released = {
      {"Balancer", 6},  {"CanaryState", 3}, {"EntryTlsVersion", 5}, {"EscapedSlashes", 5},
      {"MatchKind", 6}, {"Priority", 3},    {"Protocol", 4},        {"UnderscoreHeaders", 3}};
  std::map<std::string_view, std::size_t> found;
  for (const FieldRow* row : rows_of(ConfigEntry::table(), is_frozen))
    if (row->kind == FieldKind::Enum && is_frozen(*row))
      found[row->element->enumeration().name] = row->element->enumeration().rows.size();
  found.erase("ConfigKind");
  EXPECT(found == released);
}

TEST_CASE("each kind's table follows from its level, and a new kind excludes older agents") {
  std::int32_t position = 0;
  for (const EnumRow& row : enum_table(ConfigKind{}).rows) {
    CAPTURE(row.name);
    REQUIRE_EQ(row.value, position);  // descriptors are looked up by position
    ++position;
    const auto kind = static_cast<ConfigKind>(row.value);
    const Feature& feature = feature_of(kind);
    EXPECT_EQ(config_table(kind) == model::kTableConfig, feature.level == 2);
    EXPECT_EQ(config_table(kind) == model::kTableExtendedConfig, feature.level == 3);
    if (kind <= ConfigKind::SamenessGroup) continue;
    EXPECT((feature.level > model::kFrozenLevel && feature.older_agents == OlderAgents::Excluded));
  }
}

struct Sample {
  static constexpr bool kVersioned = true;
  bool flag = false;
  ListOf<model::HeaderChanges> versioned;
  ListOf<model::Node> unversioned;
};

template <auto Member, const Feature& Since>
concept Compiles = requires {
  typename std::integral_constant<std::uint32_t, message_detail::row<Member>(1, "", "", "", 0, Since).number>;
};
static_assert(Compiles<&Sample::flag, kSince<4>> && Compiles<&Sample::versioned, kSince<4>>);
static_assert(!Compiles<&Sample::flag, kUnversioned> && !Compiles<&Sample::unversioned, kSince<4>>);

}  // namespace mesh::server::new_entry_field_test
