#include "server/peering/import_expansion.h"

#include <bit>

#include "base/schema/message_json.h"
#include "model/names.h"

namespace mesh::server {

namespace {

constexpr std::int64_t kExpandedEndpointBytes = 192;  // a proxy's endpoint, without the instance ID
constexpr std::int64_t kExpandedMemberBytes = 64;     // the overhead of a member of a parsed JSON object
constexpr std::int64_t kFilterTermBytes = 32;         // a filter scans its input once for each term
constexpr std::int64_t kScannedCheckBytes = 256;

}  // namespace

std::size_t ImportExpansion::bytes() const {
  std::size_t width = joined_sizes_.size() - 1;
  while (width != 0 && joined_sizes_[width] == 0) --width;
  return static_cast<std::size_t>(bytes_ + (joined_scans_ << width));
}

void ImportExpansion::apply(const model::Catalog& before, const model::RowChange& row) {
  if (const auto old = before.row(row.table_id, row.key)) count(row.table_id, *old, -1);
  if (row.value) count(row.table_id, *row.value, 1);
}

void ImportExpansion::count(model::TableId table, ByteView value, std::int64_t sign) {
  const auto count_decoded = [this, sign](const auto& row) {
    if (row.ok()) this->count(*row, sign);
  };
  if (table == model::kTableNodes) count_decoded(decode<model::Node>(value));
  if (table == model::kTableInstances) count_decoded(decode<model::ServiceInstance>(value));
  if (table == model::kTableChecks) count_decoded(decode<model::Check>(value));
  if (table == model::kTableConfig) count_decoded(decode<model::ConfigEntry>(value));
}

void ImportExpansion::count(const model::Node& node, std::int64_t sign) {
  const std::int64_t members = std::ssize(node.meta) + std::ssize(node.tagged_addresses);
  const std::int64_t size = std::ssize(to_json(node)) + members * kExpandedMemberBytes;
  adjust(Join::Node, node.id.text(), {.bytes = sign * size});
}

void ImportExpansion::count(const model::ServiceInstance& instance, std::int64_t sign) {
  std::string tags;
  JsonWriter out(tags);
  out.begin_list();
  for (const std::string& tag : instance.tags) out.string(tag);
  out.end_list();
  // The main port is listed twice.
  std::int64_t endpoints =
      (std::ssize(instance.ports) + 1) * (kExpandedEndpointBytes + std::ssize(instance.id));
  for (const model::ServicePort& port : instance.ports) endpoints += std::ssize(port.name);
  bytes_ += sign * endpoints;
  adjust(Join::Node, instance.node_id.text(), {.copies = sign});
  adjust(Join::Tags, model::key_on_node(instance.node_id, instance.id), {.bytes = sign * std::ssize(tags)});
  adjust(Join::Endpoints, model::fold_name(instance.name), {.bytes = sign * endpoints});
  const std::int64_t scanned = std::ssize(encode(instance)) + std::ssize(tags);
  adjust(Join::Filters, model::fold_name(instance.name), {.bytes = sign * scanned});
  adjust(Join::JoinedFilters, model::fold_name(instance.name), {.bytes = sign});
}

void ImportExpansion::count(const model::Check& check, std::int64_t sign) {
  if (!check.service_id.empty())
    return adjust(Join::Tags, model::key_on_node(check.node_id, check.service_id), {.copies = sign});
  model::Check passing = check;
  passing.status = model::CheckStatus::Passing;  // a health change must never exceed the budget
  adjust(Join::Node, check.node_id.text(), {.bytes = sign * std::ssize(to_json(passing))});
}

void ImportExpansion::count(const model::ConfigEntry& entry, std::int64_t sign) {
  adjust(Join::Endpoints, model::fold_name(entry.name), {.copies = sign * std::ssize(entry.subsets)});
  for (const auto& [name, subset] : entry.subsets) {
    const Repeated terms{.copies =
                             sign * ((std::ssize(subset.filter) + kFilterTermBytes - 1) / kFilterTermBytes)};
    adjust(Join::Filters, model::fold_name(entry.name), terms);
    if (subset.filter.find("Node") != std::string::npos || subset.filter.find("Checks") != std::string::npos)
      adjust(Join::JoinedFilters, model::fold_name(entry.name), terms);
  }
}

void ImportExpansion::adjust(Join join, Bytes name, Repeated change) {
  std::pair key(join, std::move(name));
  const Repeated* found = joins_.find(key);
  const Repeated old = found == nullptr ? Repeated{} : *found;
  const Repeated next{old.copies + change.copies, old.bytes + change.bytes};
  (join == Join::JoinedFilters ? joined_scans_ : bytes_) += next.copies * next.bytes - old.copies * old.bytes;
  if (join == Join::Node || join == Join::Tags) {
    const auto width = [join](const Repeated& each) {
      const std::int64_t size = join == Join::Node ? each.bytes : each.copies * kScannedCheckBytes;
      return std::bit_width(static_cast<std::uint64_t>(std::max<std::int64_t>(size, 0)));
    };
    --joined_sizes_[width(old)];
    ++joined_sizes_[width(next)];
  }
  if (next.copies == 0 && next.bytes == 0) {
    joins_.erase(key);
  } else {
    joins_.set(std::move(key), next);
  }
}

}  // namespace mesh::server
