// What a sibling can send. Each input is tried as a SiblingRequest and as a PolicyReadResponse.
// The peering's role may do everything, but must not change ACLs, roots or peerings.
#include "agent/http_api/reading.h"
#include "agent/http_api/remote/sibling_responses.h"
#include "agent/http_api/routes.h"
#include "model/acl/permit.h"
#include "server/forwarding/policy_rows.h"
#include "server/forwarding/requests.h"
#include "server/fsm/state_machine.h"
#include "server/rpc/validate.h"
#include "tests/random_command.h"

using namespace mesh;
using namespace mesh::server;

namespace {

void commit(StateMachine& machine, model::Command command) {
  const std::uint64_t index = machine.state().catalog().index() + 1;
  command.level = model::level_of(command);
  command.time = WallTime(seconds(1000));
  command.random.assign(model::kCommandRandomBytes, static_cast<char>(index));
  (void)machine.apply(raft::Index(index), model::encode_command(command));
}

StateMachine peered_machine() {
  StateMachine machine;
  commit(machine, make_command(first_init()));
  const model::AclObject role{
      .kind = model::AclKind::Role, .name = "guest", .policies = {{std::string(model::kManagementPolicyId)}}};
  commit(machine, make_command(model::AclPutCommand{.object = role}));
  model::PeeringPutCommand peering{.name = "west"};
  peering.settings = model::PeeringSettings{.mode = model::PeerMode::Sibling, .role = role.name};
  model::KeyedPeerSite& remote = peering.remote.emplace();
  remote.site.cluster_id = "00000001-0000-4000-8000-000000000000";
  remote.site.trust_domain = remote.site.cluster_id + ".mesh";
  remote.root_keys = {"remote"};
  remote.local_root_keys = {"local"};
  commit(machine, make_command(peering));
  commit(machine,
         make_command(model::ConfigPutCommand{{.kind = model::ConfigKind::ServiceDefaults, .name = "a"}}));
  CHECK(model::check_sibling(machine.state().catalog().peering("west"), "west").ok());
  return machine;
}

Status receive_request(ByteView input) {
  static const StateMachine initial = peered_machine();
  const State& state = initial.state();
  const model::Peering& peering = *state.catalog().peering("west");
  MESH_TRY(request, inbound_request(state.catalog(), peering, input));
  if (request.path == model::kKvReadPath) {
    MESH_TRY(read, decode<model::KvReadRequest>(request.body));
    MESH_TRY(caller, sibling_caller(state, peering.id, read.token));
    return model::permit(caller.rights, state.catalog(), read);
  }
  if (request.path == model::kPolicyReadPath) {
    MESH_TRY(read, decode<model::PolicyReadRequest>(request.body));
    MESH_TRY(caller, sibling_caller(state, peering.id, read.token));
    CHECK(agent::load_sibling_policy(policy_rows(state.catalog(), caller.rights, read)).ok());
  }
  if (request.path != model::kApplyPath) return {};
  MESH_TRY(write, decode<model::ApplyRequest>(request.body));
  MESH_TRY(caller, sibling_caller(state, peering.id, write.token));
  MESH_TRY_STATUS(authorize(caller, state, write.command));
  MESH_TRY_STATUS(validate(write.command));
  StateMachine machine = initial;
  commit(machine, std::move(write.command));
  for (const auto table : {model::kTableAcl, model::kTableRoots, model::kTablePeerings})
    CHECK(machine.state().catalog().table_hash(table) == state.catalog().table_hash(table));
  return {};
}

Status receive_policy(ByteView input) {
  MESH_TRY_STATUS(agent::check_sibling_response(model::kPolicyReadPath, input));
  MESH_TRY(catalog, agent::load_sibling_policy(decode<model::PolicyReadResponse>(input)->rows));
  const agent::AgentView view{.datacenter = "west",
                              .domain = {},
                              .local = agent::LocalState(model::Node()),
                              .catalog = catalog,
                              .leader = {}};
  std::set<std::string> kinds{"service-intentions"};
  for (const model::ConfigEntry* entry : catalog.config_entries()) kinds.emplace(enum_text(entry->kind));
  for (const std::string& kind : kinds) {
    const agent::Target target{{kind}, {}, {.may_do_all = true}};
    using namespace agent::handlers;
    for (const agent::ReadHandler handler : {config_list, intentions_list, intention_default, query_list}) {
      agent::Reading reading(view, target, 0);
      if (handler(reading).ok()) CHECK(parse_json(reading.take_body()).ok());
    }
  }
  return {};
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  const mesh::ByteView input(reinterpret_cast<const char*>(data), size);
  (void)receive_request(input);
  (void)receive_policy(input);
  return 0;
}
