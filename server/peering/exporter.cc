#include "server/peering/exporter.h"

namespace mesh::server {

std::optional<model::PeerUpdate> Exporter::next(const Projection& projection) {
  if (queue_.empty() && confirmed_ != 0) queue_change(projection);
  if (queue_.empty()) return std::nullopt;
  model::PeerUpdate update = std::move(queue_.front());
  queue_.pop_front();
  return update;
}

void Exporter::queue_change(const Projection& projection) {
  model::PeerUpdate update;
  if (site_ != projection.site()) update.site = site_ = projection.site();
  const SiteRows& rows = projection.rows();
  if (rows.size() > request_.rows_max || rows.bytes() > request_.bytes_max) {
    update.withheld_rows = rows.size();
  } else {
    std::size_t bytes = 0;
    for (model::RowChange& row : rows.changes_since(rows_)) {
      if (bytes >= kPeerUpdateBytes) {
        update.more = true;
        queue_.push_back(std::exchange(update, {}));
        bytes = 0;
      }
      bytes += size_of_change(row);
      update.rows.push_back(std::move(row));
    }
    rows_ = rows;
  }
  if (probe_ != confirmed_) update.probe = probe_ = confirmed_;
  if (update.site || !update.rows.empty() || update.probe != 0) queue_.push_back(std::move(update));
}

}  // namespace mesh::server
