// How a change to the catalog divides into topics on a server, and how an agent applies its share.
#pragma once

#include "model/catalog/catalog.h"

namespace mesh::model {

struct CatalogStep {
  const Catalog& before;
  const Catalog& after;
};

// The topics that the changed rows affect, each with the IDs of the nodes on which they do.
[[nodiscard]] std::map<Topic, std::set<std::string>> affected_topics(CatalogStep step,
                                                                     std::span<const RowChange> rows);

// What a subscriber needs: the topic's changed rows, and unchanged ones that have entered it.
[[nodiscard]] std::vector<RowChange> topic_delta(CatalogStep step, const Topic& topic,
                                                 const std::set<std::string>& nodes);

// The rows of a node that belong to none of the catalog's topics, not counting those in `ignored`.
[[nodiscard]] Catalog::RowHashes unsubscribed_rows(const Catalog& catalog, std::string_view node_id,
                                                   const TopicSet& ignored = {});

// Catalog::with_changes(), after which a partial catalog drops the rows that have left its topics.
[[nodiscard]] Result<Catalog> apply_delta(const Catalog& catalog, const ChangeSet& delta);

}  // namespace mesh::model
