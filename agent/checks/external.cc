#include "agent/checks/external.h"

#include <algorithm>

#include "base/hash.h"
#include "base/telemetry/log.h"
#include "base/text/utf8.h"
#include "net/loop/loop.h"

namespace mesh::agent {

namespace {

constexpr Duration kExternalWriteTime = seconds(10);

bool has_live_agent(const model::Catalog& catalog, const model::Node& node) {
  const model::Check* health = catalog.check(node.id, model::kSerfHealth);
  return health != nullptr && health->status != model::CheckStatus::Critical;
}

bool is_over_network(const model::CheckDefinition& check) {
  const std::string_view type = model::check_type(check);
  return check.socket_path.empty() && (type == "http" || type == "tcp" || type == "udp" || type == "grpc" || type == "h2ping");
}

}  // namespace

LocalState::Checks external_checks_of(const model::Catalog& catalog, const model::NodeId& runner) {
  const std::vector<const model::Node*> nodes = catalog.nodes();
  std::vector<const model::Node*> runners = nodes;
  std::erase_if(runners, [&catalog](const model::Node* node) { return !runs_external_checks(*node) || !has_live_agent(catalog, *node); });
  LocalState::Checks out;
  for (const model::Node* node : nodes) {
    if (runners.empty() || catalog.check(node->id, model::kSerfHealth) != nullptr) continue;
    const auto weight = [node](const model::Node* one) { return xxh3_64(node->id.text() + one->id.text()); };
    if ((*std::max_element(runners.begin(), runners.end(), [&](auto* a, auto* b) { return weight(a) < weight(b); }))->id != runner) continue;
    for (const model::Check* row : catalog.checks_on(node->id)) {
      LocalCheck check{row->definition, *row};
      check.definition.deregister_after = {};
      check.definition.flap.off = true;
      const bool runs = is_over_network(check.definition) && model::check_definition_fault(check.definition).empty();
      const std::string key = check.definition.check_id = model::key_on_node(node->id, row->check_id);
      if (runs && out.size() < kLocalChecksMax) out.set(key, std::move(check));
    }
  }
  return out;
}

ExternalChecks::ExternalChecks(net::Loop& loop, ServerClient& servers, Rng rng, const model::Node& own)
    : loop_(loop),
      servers_(servers),
      own_(own.id),
      chosen_(runs_external_checks(own)),
      runner_(loop, std::move(rng), {.on_result = [this](const std::string& key, model::CheckStatus status, std::string_view output) { tell(key, status, output); },
                                     .on_expired = [](const model::CheckDefinition&) {}}),
      timer_(loop, [this] { look(); }) {}

void ExternalChecks::update(const model::Catalog& catalog) {
  if (!chosen_ || catalog.is_partial()) return;  // a runner requests the complete catalog
  catalog_ = catalog;
  const std::uint64_t index = std::max(catalog.nodes_index(), catalog.checks_index());
  if (std::exchange(index_, index) != index && timer_.deadline() == kNever) timer_.start_after(kExternalLookAfter);
}

void ExternalChecks::look() {
  checks_ = external_checks_of(catalog_, own_);
  runner_.update(checks_);
}

// The output goes along with another status, or where there is none yet. What fails is told again by the next run.
void ExternalChecks::tell(const std::string& key, model::CheckStatus status, std::string_view output) {
  const LocalCheck* check = checks_.find(key);
  const model::Check* row = check == nullptr ? nullptr : catalog_.check(check->row.node_id, check->row.check_id);
  if (row == nullptr || (row->status == status && (!row->output.empty() || output.empty()))) return;
  model::CheckUpdateCommand body{.node = row->node_id.text(), .check_id = row->check_id, .status = status, .output = std::string(cut_text(output, model::kCheckOutputMax))};
  servers_.apply(model::make_command(std::move(body)), loop_.now() + kExternalWriteTime, [id = row->check_id](const Result<model::CommandResult>& result) {
    if (!result.ok()) LOG_WARN("the result of an external check could not be written", {"check", id}, {"why", result.error()});
  });
}

}  // namespace mesh::agent
