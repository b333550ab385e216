#include "cli/self.h"

#include "cli/client.h"
#include "cli/invocation.h"

namespace mesh::cli {

Result<Self> read_self(Client& client) {
  MESH_TRY(answer, client.get_json("/v1/agent/self"));
  const JsonValue* config = answer.find("Config");
  const JsonValue* member = answer.find("Member");
  const JsonValue* mesh = answer.at("Stats").find("mesh");
  if (config == nullptr || member == nullptr || mesh == nullptr) return error(Code::Unsupported, "the agent did not report its identity; check that it runs the same release as meshctl");
  return Self{cell(*config, "NodeName"), cell(*config, "NodeID"), cell(*member, "Addr"), cell(*mesh, "domain"), cell(*mesh, "alt_domains")};
}

}  // namespace mesh::cli
