#include "model/rpc/intention_batch.h"

#include <set>
#include <string>

#include "model/names.h"
#include "model/policy/intention_check.h"

namespace mesh::model {
namespace {

std::vector<const Intention*> written_rules(const IntentionBatchCommand& batch) {
  std::vector<const Intention*> rules;
  rules.reserve(batch.writes.size());
  for (const IntentionUpsertCommand& write : batch.writes) rules.push_back(&write.intention);
  return rules;
}

bool fits_one_batch(const std::vector<const Intention*>& rules) {
  if (rules.size() > kIntentionBatchRulesMax) return false;
  std::size_t bytes = 0;
  for (const Intention* rule : rules) bytes += encode(*rule).size();
  return bytes <= kIntentionBatchBytesMax;
}

}  // namespace

Status check_shape(const IntentionBatchCommand& batch) {
  const auto check_pair = [&batch](const std::string& id, const std::string& source,
                                   const std::string& destination) -> Status {
    if (id.empty() && !source.empty() && same_name(destination, batch.destination)) return {};
    return error(Code::Invalid, "each intention needs a source, the destination {} and no ID",
                 batch.destination);
  };
  if (batch.destination.empty()) return error(Code::Invalid, "specify the destination");
  std::set<std::string, NameLess> sources;
  for (const Intention* rule : written_rules(batch)) {
    MESH_TRY_STATUS(check_pair(rule->id, rule->source, rule->destination));
    if (!sources.insert(rule->source).second)
      return error(Code::Invalid, "the source {} is given twice", rule->source);
  }
  for (const IntentionDeleteCommand& deletion : batch.deletions)
    MESH_TRY_STATUS(check_pair(deletion.id, deletion.source, deletion.destination));
  return {};
}

std::vector<const Intention*> displaced_rules(const Catalog& catalog, const IntentionBatchCommand& batch) {
  if (batch.replace) return catalog.intentions_to(batch.destination);
  std::set<std::string, NameLess> sources;
  for (const IntentionUpsertCommand& write : batch.writes) sources.insert(write.intention.source);
  for (const IntentionDeleteCommand& deletion : batch.deletions) sources.insert(deletion.source);
  std::vector<const Intention*> rules;
  for (const std::string& source : sources)
    if (const Intention* rule = catalog.intention_between(source, batch.destination)) rules.push_back(rule);
  return rules;
}

Status check_batch_size(const Catalog& catalog, const IntentionBatchCommand& batch) {
  if (batch.deletions.size() <= kIntentionBatchRulesMax && fits_one_batch(written_rules(batch)) &&
      fits_one_batch(displaced_rules(catalog, batch)))
    return {};
  return error(Code::Unsupported, "one write can change at most {} intentions or {} KiB of them",
               kIntentionBatchRulesMax, kIntentionBatchBytesMax >> 10)
      .because(ErrorCause::NoAtomicWrite);
}

Status check_atomic(const Catalog& catalog, const IntentionBatchCommand& batch) {
  if (!cluster_supports(catalog.cluster(), kAtomicWritesLevel))
    return error(Code::Unsupported,
                 "writing several intentions together needs command level {}; upgrade every server (see "
                 "'meshctl cluster status')",
                 kAtomicWritesLevel)
        .because(ErrorCause::NoAtomicWrite);
  MESH_TRY_STATUS(check_batch_size(catalog, batch));
  RegexPrograms regexes;
  for (const Intention* rule : written_rules(batch)) regexes.merge(regexes_of(rule, check_rule));
  if (total_cost(regexes) <= kEntryRegexCostMax) return {};
  return error(Code::Unsupported, "the regular expressions of one write can cost at most {} units",
               kEntryRegexCostMax)
      .because(ErrorCause::NoAtomicWrite);
}

}  // namespace mesh::model
