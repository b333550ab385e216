#include "server/peering/importer.h"

#include "base/mutant.h"
#include "model/peering/site_validation.h"
#include "server/peering/public_rows.h"
#include "server/peering/site.h"

namespace mesh::server {

namespace {

constexpr std::size_t kRoundTripSamples = 16;

std::string import_quota_text(const model::ImportQuota& quota) {
  return fmt::format(
      "the peer's export exceeds the quota of {} rows or {} bytes; raise --max-rows or export less",
      quota.rows, quota.bytes);
}

std::size_t expanded_bytes_max(const model::Peering& peering) {
  return kImportExpansionFactor * model::import_quota(peering.settings).bytes;
}

// The write failed for a local reason, such as an election.
bool is_transient_write_error(const Error& why) {
  return why.code == Code::Unavailable || why.code == Code::Timeout || why.code == Code::Cancelled;
}

Duration site_write_cost(const model::PeerSite& site) {
  return TokenBucket::cost(encode(site).size(), kPeerSiteBytesPerSecondMax);
}

}  // namespace

Importer::Importer(const model::Peering& peering, MonoTime now) : alias_(peering.name) {
  stored_.confirmed_at = now;  // a new leader gets the usual time to reach the peer
}

model::PeerWatchRequest Importer::open(const model::Peering& peering, MonoTime now) {
  quota_ = model::import_quota(peering.settings);
  open_ = true;
  probe_pending_ = false;
  active_at_ = probe_at_ = now;
  if (MESH_MUTANT(PeerResyncMerged)) received_ = wanted_.rows;
  return {quota_.rows, quota_.bytes};
}

void Importer::closed(const Error& why, MonoTime now) {
  open_ = false;
  received_ = {};
  site_.reset();  // it must not overwrite a newer site from a repeated join
  stream_error_ = model::printable_peer_text(why.message);
  reopen_at_ = now + backoff_.next();
}

Status Importer::check(const model::Peering& peering, MonoTime now) {
  Status status;
  if (!open_) return status;
  if (now - active_at_ >= model::kPeerFailingAfter)
    status = error(Code::Timeout, "no heartbeat from the peer");
  if (model::import_quota(peering.settings).rows != quota_.rows)
    status = error(Code::Cancelled, "resynchronizing after a change of the quota");
  if (!status.ok()) closed(status.error(), now);
  return status;
}

std::optional<model::PeerProbe> Importer::next_probe(MonoTime now) {
  if (!open_ || probe_pending_ || now < probe_at_) return std::nullopt;
  probe_pending_ = true;
  probe_at_ = now + kPeerProbeInterval;
  statistics_.last_send = now;
  return model::PeerProbe{++probe_};
}

std::uint64_t Importer::request_barrier() {
  probe_at_ = {};
  return probe_ + 1;
}

Status Importer::receive(ByteView message, MonoTime now) {
  statistics_.last_receive = active_at_ = now;
  Status status = apply(message, now).context("rejected an update from the peer");
  if (!status.ok()) {
    closed(status.error(), now);
    reopen_at_ = now + kPeerRejectedRetry;
  }
  return status;
}

Status Importer::apply(ByteView message, MonoTime now) {
  MESH_TRY(update, decode<model::PeerUpdate>(message, model::kPeerDecodeLimits));
  if (update.probe != 0 && (update.more || !probe_pending_ || update.probe != probe_))
    return error(Code::Invalid, "unexpected response to probe {}", update.probe);
  if (update.site) {
    MESH_TRY_STATUS(model::validate_peer_site(*update.site));
    site_ = *update.site;
  }
  MESH_TRY_STATUS(apply_rows(update));
  stream_error_.clear();
  if (update.more && !MESH_MUTANT(PeerResyncVisibleEarly)) return {};
  if (update.probe != 0) answered(now);
  if (update.withheld_rows != 0) {
    quota_error_ = import_quota_text(quota_);
    return {};
  }
  quota_error_.clear();
  wanted_.rows = received_;
  if (update.probe != 0) {
    wanted_.probe = update.probe;
    wanted_.confirmed_at = now;
  }
  return {};
}

// An invalid row counts as deleted, so that one bad registration does not stop the whole import.
Status Importer::apply_rows(const model::PeerUpdate& update) {
  for (const model::RowChange& row : update.rows) {
    auto valid = sanitize_row(row, alias_);
    if (!valid.ok()) {
      ++statistics_.rejected_rows;
      statistics_.last_rejection = fmt::format("{}: {}", model::printable_peer_text(row.key),
                                               model::printable_peer_text(valid.error().message));
    }
    received_.apply(valid.ok() ? std::move(*valid) : model::RowChange{row.table_id, row.key, std::nullopt});
  }
  // Within a change, some rows may grow before others shrink.
  const std::size_t bytes_max = update.more ? 2 * quota_.bytes : quota_.bytes;
  if ((received_.size() <= quota_.rows && received_.bytes() <= bytes_max) || MESH_MUTANT(PeerQuotaIgnored))
    return {};
  quota_error_ = import_quota_text(quota_);
  return Error(Code::Overloaded, quota_error_);
}

void Importer::answered(MonoTime now) {
  probe_pending_ = false;
  backoff_.reset();
  statistics_.last_heartbeat = now;
  // The first sample includes the handshake and the snapshot, so take another immediately.
  if (round_trips_.empty()) probe_at_ = now;
  round_trips_.push_back(now - statistics_.last_send.value_or(now));
  if (round_trips_.size() > kRoundTripSamples) round_trips_.pop_front();
}

std::optional<model::Command> Importer::next_command(const model::Catalog& catalog,
                                                     const model::Peering& peering, MonoTime now,
                                                     WallTime wall) {
  if (auto command = site_command(catalog, peering, now)) return command;
  if (batches_.empty() && wanted_.probe != 0 && now >= rows_at_)
    plan_batches(catalog.stored_import(alias_), peering, now);

  const model::PeeringStatus status = status_at(peering.status, now, wall);
  const bool transition =
      status.state != peering.status.state || status.over_quota != peering.status.over_quota;
  // A new error text or round-trip time alone is not urgent.
  const MonoTime due = status_at_ + (transition ? Duration() : kPeerRejectedRetry);
  // A status change sends the whole row too. Only the start of a failure is exempt from the byte rate.
  const bool fails = status.state == model::PeeringState::Failing && status.state != peering.status.state;
  if (status != peering.status && now >= due && (fails || now >= status_throttle_.ready_at())) {
    if (peering.remote) status_throttle_.charge(now, site_write_cost(*peering.remote));
    writing_ = Writing::State;
    status_at_ = now + kPeerRowUpdateInterval;
    return model::make_command(model::PeeringUpdateCommand{alias_, peering.id, std::nullopt, status});
  }
  if (batches_.empty()) return std::nullopt;
  writing_ = Writing::Rows;
  model::Command command = model::make_command(std::move(batches_.front()));
  batches_.pop_front();
  return command;
}

std::optional<model::Command> Importer::site_command(const model::Catalog& catalog,
                                                     const model::Peering& peering, MonoTime now) {
  if (!site_ || now < site_at_ || MESH_MUTANT(PeerSiteNotUpdated)) return std::nullopt;
  if (site_ == peering.remote) {
    site_error_.clear();
    return std::nullopt;
  }
  if (now < site_throttle_.ready_at()) return std::nullopt;
  site_throttle_.charge(now, site_write_cost(*site_));
  writing_ = Writing::Site;
  site_at_ = now + kPeerRowUpdateInterval;
  auto keyed = keyed_site(catalog, *site_);
  if (keyed.ok())
    return model::make_command(
        model::PeeringUpdateCommand{alias_, peering.id, std::move(*keyed), std::nullopt});
  finished(keyed.error(), now);
  return std::nullopt;
}

void Importer::plan_batches(const model::Catalog& imported, const model::Peering& peering, MonoTime now) {
  // These differ after an election or a write with an unknown outcome.
  if (stored_.rows.hash() != SiteRows::hash_of(imported) && !MESH_MUTANT(PeerStoredRowsIgnored)) {
    stored_.rows = SiteRows::of(imported);
    stored_expansion_ = {};
    const model::Catalog empty;
    for (const model::RowChange& row : stored_.rows.changes_since({})) stored_expansion_.apply(empty, row);
  }
  if (wanted_.rows.hash() == stored_.rows.hash()) {
    stored_ = wanted_;
    order_ = ImportOrder::AdditionsFirst;
    rows_error_.reset();
    return;
  }
  if (stage(imported, peering, order_)) return;
  if (order_ == ImportOrder::AdditionsFirst && stage(imported, peering, ImportOrder::RemovalsFirst)) return;
  rows_error_ = error(Code::Overloaded,
                      "the peer's export expands to more than {} bytes; raise --max-rows, or export fewer "
                      "ports, subsets, tags, checks or node metadata",
                      expanded_bytes_max(peering));
  rows_at_ = now + kPeerRejectedRetry;
}

// False if the rows expand too much after any step: agents see each one, and it stays if the next fails.
bool Importer::stage(const model::Catalog& imported, const model::Peering& peering, ImportOrder order) {
  const std::size_t limit = expanded_bytes_max(peering);
  auto steps = import_steps(imported, wanted_.rows.changes_since(stored_.rows), order);
  ImportExpansion expansion = stored_expansion_;
  for (const auto& step : steps) {
    for (const model::RowChange& row : step) expansion.apply(imported, row);
    // The stored rows may exceed a quota that was lowered.
    if (expansion.bytes() > std::max(limit, stored_expansion_.bytes())) return false;
  }
  if (expansion.bytes() > limit) return false;
  staged_ = wanted_;
  staged_expansion_ = std::move(expansion);
  for (auto& step : steps)
    std::ranges::move(model::import_batches(peering, std::move(step)), std::back_inserter(batches_));
  return true;
}

void Importer::finished(const Status& status, MonoTime now) {
  const bool rejected = !status.ok() && !is_transient_write_error(status.error());
  if (writing_ == Writing::Site && rejected) {
    site_error_ = "rejected the peer's identity: " + model::printable_peer_text(status.error().message);
    site_at_ = now + kPeerRejectedRetry;
  }
  if (writing_ != Writing::Rows) return;
  if (!status.ok()) {
    batches_.clear();
    // The old and new rows may not fit together.
    if (status.error().code == Code::Overloaded &&
        std::exchange(order_, ImportOrder::RemovalsFirst) == ImportOrder::AdditionsFirst)
      return;
    // Conflict: the staged rows were discarded.
    const bool lasting = rejected && status.error().code != Code::Conflict;
    if (lasting) rows_error_ = status.error();
    rows_at_ = now + (lasting ? kPeerRejectedRetry : kPeerRetryMin);
  } else if (batches_.empty()) {
    stored_ = std::exchange(staged_, {});
    stored_expansion_ = std::exchange(staged_expansion_, {});
    order_ = ImportOrder::AdditionsFirst;
    rows_error_.reset();
  }
}

model::PeeringStatus Importer::status_at(const model::PeeringStatus& old, MonoTime now, WallTime wall) const {
  model::PeeringStatus status;
  status.rtt_ms = old.rtt_ms;
  status.over_quota = !quota_error_.empty() || (rows_error_ && rows_error_->code == Code::Overloaded);
  status.error = quota_error_.empty() ? site_error_ : quota_error_;
  if (status.error.empty() && rows_error_) status.error = model::printable_peer_text(rows_error_->message);

  const Duration age = now - stored_.confirmed_at;
  if (status.error.empty() && (age < model::kPeerFailingAfter || MESH_MUTANT(PeerSilenceIgnored))) {
    if (stored_.probe == 0) return old;
    status.state = model::PeeringState::Active;
    const std::int64_t rtt = std::clamp<std::int64_t>(to_millis(std::ranges::min(round_trips_)), 1, 60'000);
    if (old.rtt_ms == 0 || std::abs(rtt - old.rtt_ms) > std::max<std::int64_t>(5, old.rtt_ms / 4))
      status.rtt_ms = static_cast<std::uint32_t>(rtt);
    return status;
  }
  if (status.error.empty()) status.error = stream_error_;
  if (status.error.empty()) {
    const bool receiving = now - active_at_ < 2 * kPeerProbeInterval;
    if (receiving && old.state == model::PeeringState::Establishing) return old;
    status.error = receiving ? "the import is catching up" : "no heartbeat from the peer";
  }
  status.state = model::PeeringState::Failing;
  status.stale_since = old.stale_since.value_or(std::chrono::floor<milliseconds>(wall - age));
  return status;
}

}  // namespace mesh::server
