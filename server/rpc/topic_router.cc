#include "server/rpc/topic_router.h"

#include "base/check.h"
#include "base/mutant.h"
#include "model/catalog/address_index.h"
#include "model/catalog/topic_changes.h"

namespace mesh::server {
namespace {

// Whether a partial replica holds the table whole. An older agent does not list the tables that it lacks.
bool holds_table(const model::WatchRequest& request, model::TableId table) {
  if (table == model::kTableAddresses)
    return std::ranges::count(request.known_topics, model::Topic::addresses(), &model::TopicHash::topic) != 0;
  return table == model::kTableNodeNames ||
         (model::descriptor_of(table).audience == model::Audience::Agents &&
          std::ranges::count(request.known_hashes, table, &model::TableHash::table_id) != 0);
}

}  // namespace

Status check_topics(std::span<const model::Topic> topics) {
  if (topics.size() > model::kTopicsMax)
    return error(Code::Invalid, "too many subscriptions (limit {})", model::kTopicsMax);
  if (!std::ranges::all_of(topics, &model::Topic::is_valid))
    return error(Code::Invalid, "invalid subscription topic");
  return {};
}

TopicRouter::TopicRouter(const model::Catalog& catalog, std::size_t journal_bytes_max)
    : catalog_(catalog), journal_(journal_bytes_max) {
  catalog_.each_key(model::kTableNodes, [this](const Bytes& id) { derive(id); });
}

// Between slices, route() indexes every node that changes.
bool TopicRouter::index_addresses(std::size_t rows_max) {
  if (!next_to_index_) return true;
  derives_addresses_ = true;
  const auto& nodes = catalog_.node_rows().rows();
  std::size_t rows = 0;
  for (auto node = nodes.lower_bound(*next_to_index_); node != nodes.end(); ++node) {
    if (rows >= rows_max) {
      next_to_index_ = node->first;
      return false;
    }
    derive(node->first);
    rows += 1 + catalog_.instances_on(node->first).size();
  }
  next_to_index_.reset();
  return true;
}

void TopicRouter::derive(std::string_view node_id) {
  model::RowChange name{model::kTableNodeNames, Bytes(node_id), std::nullopt};
  model::RowChange addresses{model::kTableAddresses, Bytes(node_id), std::nullopt};
  if (const model::Node* node = catalog_.node(node_id)) {
    name.value = encode(model::NodeName{node->name});
    if (derives_addresses_)
      addresses.value = encode(model::PackedAddresses{encode(addresses_on(catalog_, node_id))});
  }
  const bool stored = derived_.change(name, 0).ok() && derived_.change(addresses, 0).ok();
  CHECK(stored, "a derived row does not decode");
}

std::vector<model::TableHash> TopicRouter::table_hashes() const {
  std::vector<model::TableHash> out;
  for (const model::TableDescriptor& table : model::table_descriptors()) {
    const std::uint64_t hash =
        (table.audience == model::Audience::Agents ? catalog_ : derived_).table_hash(table.id);
    if (hash != 0) out.push_back({table.id, hash});
  }
  return out;
}

WatchSnapshot::Plan TopicRouter::add(StreamId stream, const model::WatchRequest& request) {
  const model::TopicSet& topics = topics_[stream] = {request.topics.begin(), request.topics.end()};
  WatchSnapshot::Plan plan{.catalog = catalog_, .derived = derived_, .hashes = table_hashes()};
  const bool resumes = plan_resumption(request, plan);
  std::vector<model::TableHash> tables = request.known_hashes;
  if (resumes) {
    tables = plan.hashes;
    std::erase_if(tables, [&request](const auto& table) { return !holds_table(request, table.table_id); });
  }
  plan_tables(tables, !request.known_topics.empty(), topics, plan);

  std::map<model::Topic, std::uint64_t> known;
  for (const model::TopicHash& held : resumes ? plan.held : request.known_topics) {
    known[held.topic] = held.hash;
    if (!topics.contains(held.topic)) plan.removed.push_back(held.topic);
  }
  for (const model::Topic& topic : topics) {
    streams_[topic].insert(stream);
    const std::uint64_t hash = catalog_.topic_hash(topic);
    plan.topic_hashes.push_back({topic, hash});
    const auto held = known.find(topic);
    if (held == known.end() || (held->second != hash && !MESH_MUTANT(TopicResumedBlindly)))
      plan.added.push_back(topic);
  }
  return plan;
}

// The agent serves the result of the delta, so that must cover every table and topic that it holds.
bool TopicRouter::plan_resumption(const model::WatchRequest& request, WatchSnapshot::Plan& plan) const {
  const auto is_newer = [](const model::TableHash& known) {
    return known.table_id > model::kTableLast && known.hash != 0;
  };
  if (request.known_topics.empty() || std::ranges::any_of(request.known_hashes, is_newer)) return false;
  MissedRows missed;
  for (const model::TableDescriptor& table : model::table_descriptors()) {
    const std::uint64_t known = hash_in(request.known_hashes, table.id);
    if (known == hash_in(plan.hashes, table.id) || !holds_table(request, table.id)) continue;
    if (!journal_.collect({table.id, {}}, known, missed)) return false;
  }
  std::vector<model::TopicHash> held = request.known_topics;
  for (model::TopicHash& one : held) {
    const std::uint64_t known = std::exchange(one.hash, catalog_.topic_hash(one.topic));
    if (known == one.hash || MESH_MUTANT(TopicResumedBlindly)) continue;
    if (!journal_.collect({model::kTableTopics, one.topic.key}, known, missed)) return false;
  }
  plan.missed = std::move(missed);
  plan.held = std::move(held);
  return true;
}

void TopicRouter::record_tables(std::span<const model::RowChange> rows, const model::Catalog& before) {
  std::map<model::TableId, std::vector<model::RowChange>> tables;
  for (const model::RowChange& row : rows) tables[row.table_id].push_back(row);
  // Until the address index is complete, it also changes between deltas.
  if (next_to_index_) tables.erase(model::kTableAddresses);
  for (const auto& [table, changed] : tables) journal_.add({table, {}}, before.table_hash(table), changed);
}

void TopicRouter::plan_tables(const std::vector<model::TableHash>& known, bool is_partial,
                              const model::TopicSet& topics, WatchSnapshot::Plan& plan) const {
  const bool with_addresses = topics.contains(model::Topic::addresses());
  for (const model::TableDescriptor& table : model::table_descriptors()) {
    if (table.audience == model::Audience::Servers || (table.id == model::kTableAddresses && !with_addresses))
      continue;
    if (table.audience == model::Audience::Subscribers || table.id == model::kTableTopics) {
      if (is_partial) plan.kept.push_back({table.id, 0});
      continue;
    }
    const std::uint64_t hash = hash_in(plan.hashes, table.id);
    if (hash != 0 && hash == hash_in(known, table.id)) {
      plan.kept.push_back({table.id, hash});
    } else {
      plan.tables.push_back(table.id);
    }
  }
}

// The snapshot is queued behind every delta so far, so by then the agent has its present topics up to date.
WatchSnapshot::Plan TopicRouter::set_topics(StreamId stream, std::vector<model::Topic> topics) {
  model::TopicSet& present = topics_.at(stream);
  if (!std::is_sorted(topics.begin(), topics.end())) std::sort(topics.begin(), topics.end());
  topics.erase(std::unique(topics.begin(), topics.end()), topics.end());
  WatchSnapshot::Plan plan{.catalog = catalog_, .derived = derived_, .hashes = table_hashes()};
  std::set_difference(topics.begin(), topics.end(), present.begin(), present.end(),
                      std::back_inserter(plan.added));
  std::set_difference(present.begin(), present.end(), topics.begin(), topics.end(),
                      std::back_inserter(plan.removed));
  std::vector<model::TableHash> known;
  for (const model::TableHash& table : plan.hashes)
    if (table.table_id != model::kTableAddresses || present.contains(model::Topic::addresses()))
      known.push_back(table);
  for (const model::Topic& topic : plan.removed) {
    present.erase(topic);
    unsubscribe(stream, topic);
  }
  for (const model::Topic& topic : plan.added) {
    present.insert(topic);
    streams_[topic].insert(stream);
  }
  // Topics share rows, so the agent also verifies those that it retains.
  for (const model::Topic& topic : present) plan.topic_hashes.push_back({topic, catalog_.topic_hash(topic)});
  plan_tables(known, true, present, plan);
  return plan;
}

void TopicRouter::remove(StreamId stream) {
  const auto removed = topics_.extract(stream);
  if (removed.empty()) return;
  for (const model::Topic& topic : removed.mapped()) unsubscribe(stream, topic);
}

void TopicRouter::unsubscribe(StreamId stream, const model::Topic& topic) {
  const auto found = streams_.find(topic);
  found->second.erase(stream);
  if (found->second.empty()) streams_.erase(found);
}

TopicRouter::Deliveries TopicRouter::route(const model::WatchMessage& delta, const model::Catalog& catalog) {
  const model::Catalog before = std::exchange(catalog_, catalog);
  const model::Catalog derived_before = derived_;
  model::WatchMessage common;
  common.kind = delta.kind;
  common.index = delta.index;
  common.leader_contact = delta.leader_contact;
  std::set<std::string_view> nodes;
  for (const model::RowChange& row : delta.rows) {
    if (descriptor_of(row.table_id).audience == model::Audience::Agents) {
      common.rows.push_back(row);
    } else if (row.table_id == model::kTableNodes || row.table_id == model::kTableInstances) {
      nodes.insert(model::node_of_key(row.key));
    }
  }
  for (const std::string_view node_id : nodes) derive(node_id);
  common.hashes = table_hashes();
  std::vector<model::RowChange> derived = derived_.changes_since(derived_before);
  record_tables(common.rows, before);
  record_tables(derived, derived_before);

  model::WatchMessage addresses;
  for (model::RowChange& row : derived)
    (row.table_id == model::kTableAddresses ? addresses : common).rows.push_back(std::move(row));
  Shares shares;
  if (!addresses.rows.empty() && streams_.contains(model::Topic::addresses()))
    shares[model::Topic::addresses()] = encode(addresses);
  for (const auto& [topic, affected] : model::affected_topics({before, catalog_}, delta.rows)) {
    model::WatchMessage share;
    share.rows = topic_delta({before, catalog_}, topic, affected);
    // Also without subscribers, because an agent may resume on any server.
    journal_.add({model::kTableTopics, topic.key}, before.topic_hash(topic), share.rows);
    if (!streams_.contains(topic)) continue;
    share.topic_hashes = {{topic, catalog_.topic_hash(topic)}};
    shares[topic] = encode(share);
  }
  return topics_.empty() ? Deliveries() : combine(common, shares);
}

// Concatenated protobuf messages decode as one, with their lists appended.
TopicRouter::Deliveries TopicRouter::combine(const model::WatchMessage& common, const Shares& shares) const {
  std::map<StreamId, std::vector<const Bytes*>> recipients;
  if (!common.rows.empty())
    for (const auto& [stream, topics] : topics_) recipients.try_emplace(recipients.end(), stream);
  for (const auto& [topic, share] : shares)
    for (const StreamId stream : streams_.at(topic)) recipients[stream].push_back(&share);

  const Bytes head = encode(common);
  std::map<std::vector<const Bytes*>, net::SharedBytes> messages;
  Deliveries out;
  for (const auto& [stream, parts] : recipients) {
    net::SharedBytes& message = messages[parts];
    if (message == nullptr) {
      Bytes bytes = head;
      for (const Bytes* part : parts) bytes += *part;
      message = std::make_shared<const Bytes>(std::move(bytes));
    }
    out.emplace_back(stream, message);
  }
  return out;
}

}  // namespace mesh::server
