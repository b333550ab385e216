#include "cli/policy/intention_writer.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "cli/commands/policy.h"
#include "model/plan/intention_file.h"
#include "model/plan/intention_requests.h"
#include "model/plan/policy_file.h"
#include "model/policy/service_intentions.h"

namespace mesh::cli {
namespace {

constexpr int kIntentionEditAttempts = 8;

Error entry_conflict(const std::string& destination) {
  return error(Code::Conflict, "{}/{} was modified concurrently; review it again with --diff",
               model::kServiceIntentions, destination);
}

model::Intention deleted_pair(const model::IntentionDeleteCommand& deletion) {
  return {.source = deletion.source, .destination = deletion.destination};
}

}  // namespace

Result<EntryIndexes> entry_indexes(Client& client, const std::set<std::string>& destinations) {
  EntryIndexes indexes;
  if (destinations.empty()) return indexes;
  for (const std::string& destination : destinations) indexes[destination] = 0;
  MESH_TRY(entries, entries_of(client, {std::string(model::kServiceIntentions)}));
  for (const JsonValue& entry : entries)
    if (const auto wanted = indexes.find(entry.string_at("Name")); wanted != indexes.end())
      wanted->second = entry.unsigned_at("ModifyIndex");
  return indexes;
}

IntentionWriter::IntentionWriter(Client& client, std::span<const model::Intention> stored,
                                 EntryIndexes indexes)
    : client_(client), stored_(stored), indexes_(std::move(indexes)) {}

Status IntentionWriter::write(std::span<const model::Intention> rules,
                              std::span<const model::Intention> deleted) {
  std::map<std::string, std::uint64_t, model::NameLess> seen;
  for (const model::Intention& rule : stored_) seen[pair_name(rule)] = rule.modify_index;
  std::vector<model::IntentionUpsertCommand> writes;
  for (const model::Intention& rule : rules)
    writes.push_back({.intention = rule, .cas = seen[pair_name(rule)]});
  std::vector<model::IntentionDeleteCommand> deletions;
  for (const model::Intention& rule : deleted)
    deletions.push_back({.source = rule.source, .destination = rule.destination});
  for (model::IntentionBatchCommand& batch : model::batch_by_destination(writes, deletions)) {
    if (const auto index = indexes_.extract(batch.destination)) batch.cas = index.mapped();
    MESH_TRY_STATUS(write_batch(batch));
  }
  return {};
}

bool IntentionWriter::is_done(const model::Intention& rule) const { return done_.contains(pair_name(rule)); }

Status IntentionWriter::write_batch(const model::IntentionBatchCommand& batch) {
  const auto request = model::request_for(batch, url_escape(batch.destination));
  if (!request.ok()) return write_in_parts(batch);
  const auto response = client_.call(net::HttpMethod::Put, request->path, request->body);
  if (!response.ok()) {
    if (client_.last_status() == 404) return write_singly(batch);  // an older agent
    if (response.error().cause == ErrorCause::NoAtomicWrite) return write_in_parts(batch);
    return Status(response.error()).context("while writing the intentions of {}", batch.destination);
  }
  if (!response->body.starts_with("true")) return entry_conflict(batch.destination);
  for (const model::IntentionUpsertCommand& one : batch.writes) done_.insert(pair_name(one.intention));
  for (const model::IntentionDeleteCommand& one : batch.deletions) done_.insert(pair_name(deleted_pair(one)));
  return {};
}

// An empty batch changes nothing, and older agents and servers reject it.
Result<bool> IntentionWriter::accepts_batches(const std::string& destination) {
  if (accepts_batches_) return *accepts_batches_;
  MESH_TRY(request, model::request_for({.destination = destination}, url_escape(destination)));
  const auto response = client_.call(net::HttpMethod::Put, request.path, request.body);
  if (!response.ok() && client_.last_status() != 404 && response.error().cause != ErrorCause::NoAtomicWrite)
    return response.error().reworded("while writing the intentions of {}: {}", destination,
                                     response.error().message);
  accepts_batches_ = response.ok();
  return response.ok();
}

// Only the first part can be conditional on the entry's index, so the result is read back.
Status IntentionWriter::write_in_parts(const model::IntentionBatchCommand& batch) {
  const std::size_t count = batch.writes.size() + batch.deletions.size();
  if (count <= 1) return write_singly(batch);
  MESH_TRY(accepted, accepts_batches(batch.destination));
  if (!accepted) return write_singly(batch);
  model::IntentionBatchCommand first{.destination = batch.destination, .cas = batch.cas};
  model::IntentionBatchCommand second{.destination = batch.destination};
  std::size_t taken = 0;
  for (const auto& one : batch.writes) (taken++ < count / 2 ? first : second).writes.push_back(one);
  for (const auto& one : batch.deletions) (taken++ < count / 2 ? first : second).deletions.push_back(one);
  MESH_TRY_STATUS(write_batch(first));
  MESH_TRY_STATUS(write_batch(second));
  return batch.cas ? confirm_entry(batch) : Status();
}

Status IntentionWriter::confirm_entry(const model::IntentionBatchCommand& batch) {
  MESH_TRY(present, present_intentions(client_));
  const auto pairs_in = [&batch](std::span<const model::Intention> rules) {
    std::set<std::string> pairs;
    for (const model::Intention& rule : rules)
      if (model::same_name(rule.destination, batch.destination))
        pairs.insert(model::fold_name(pair_name(rule)));
    return pairs;
  };
  std::set<std::string> wanted = pairs_in(stored_);
  for (const model::IntentionUpsertCommand& one : batch.writes) {
    if (change_of(one.intention, present).kind != model::PolicyChange::Kind::Same)
      return entry_conflict(batch.destination);
    wanted.insert(model::fold_name(pair_name(one.intention)));
  }
  for (const model::IntentionDeleteCommand& one : batch.deletions)
    wanted.erase(model::fold_name(pair_name(deleted_pair(one))));
  return pairs_in(present) == wanted ? Status() : entry_conflict(batch.destination);
}

Status IntentionWriter::write_singly(const model::IntentionBatchCommand& batch) {
  for (const model::IntentionUpsertCommand& one : batch.writes) {
    MESH_TRY_STATUS(write_intention(client_, one.intention));
    done_.insert(pair_name(one.intention));
  }
  for (const model::IntentionDeleteCommand& one : batch.deletions) {
    MESH_TRY_STATUS(delete_stored_intention(client_, deleted_pair(one)));
    done_.insert(pair_name(deleted_pair(one)));
  }
  return {};
}

Status edit_intention(Client& client, const std::string& source, const std::string& destination,
                      EditIntention edit) {
  const std::string path = fmt::format("/v1/connect/intentions/exact?source={}&destination={}",
                                       url_escape(source), url_escape(destination));
  for (int attempt = 0; attempt < kIntentionEditAttempts; ++attempt) {
    std::optional<model::Intention> stored;
    if (const auto json = client.get_json(path); json.ok()) {
      MESH_TRY(rule, read_intention(*json));
      stored = std::move(rule);
    } else if (json.error().code != Code::NotFound && json.error().code != Code::Denied) {
      return json.error();  // the write reports a denial, with the permission that it needs
    }
    MESH_TRY(body, edit(stored ? &*stored : nullptr));
    MESH_TRY(response, put_if_unchanged(client, path, stored ? stored->modify_index : 0, body));
    if (!response.body.starts_with("false")) return {};
  }
  return error(Code::Conflict, "{} -> {} keeps changing concurrently; retry later", source, destination);
}

}  // namespace mesh::cli
