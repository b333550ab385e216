#include "agent/identity/identity_writer.h"

#include "base/os/file.h"
#include "base/telemetry/log.h"

namespace mesh::agent {

IdentityWriter::IdentityWriter(net::Loop& loop, net::WorkQueue& disk)
    : disk_(disk), retry_(loop, [this] { start_batch(); }) {}

IdentityWriter::~IdentityWriter() {
  if (pending_.empty()) return;
  disk_.run([changes = std::move(pending_)]() mutable { return apply(std::move(changes)); },
            [](const Outcome&) {});
}

void IdentityWriter::save(const std::string& path, IdentityText text) {
  pending_[path] = {std::move(text), ++version_};
  if (!busy_) start_batch();
}

void IdentityWriter::remove(const std::string& path) {
  if (!on_disk_.contains(path)) return forget(path);
  pending_[path] = {std::nullopt, ++version_};
  if (!busy_) start_batch();
}

IdentityWriter::Outcome IdentityWriter::apply(Changes changes) {
  Outcome outcome;
  for (auto& [path, change] : changes) {
    Status status = change.text ? write_identity(path, *change.text) : remove_tree(path);
    if (status.ok())
      outcome.applied.emplace(path, std::move(change));
    else
      outcome.last_error = std::move(status);
  }
  return outcome;
}

void IdentityWriter::start_batch() {
  busy_ = !pending_.empty();
  if (!busy_) return;
  Changes batch;
  auto next = pending_.upper_bound(last_path_);
  while (batch.size() < std::min(pending_.size(), kIdentityFilesPerBatch)) {
    if (next == pending_.end()) next = pending_.begin();
    last_path_ = next->first;
    on_disk_.insert(last_path_);
    batch.insert(*next++);
  }
  disk_.run([changes = std::move(batch)]() mutable { return apply(std::move(changes)); },
            callbacks_.bind([this](const Outcome& outcome) { finish_batch(outcome); }));
}

void IdentityWriter::finish_batch(const Outcome& outcome) {
  for (const auto& [path, change] : outcome.applied) {
    if (!change.text) on_disk_.erase(path);
    const auto latest = pending_.find(path);
    if (latest != pending_.end() && latest->second.version == change.version) pending_.erase(latest);
  }
  if (!outcome.last_error.ok() && !backoff_.is_failing())
    LOG_WARN("cannot save certificates; they are in use, and a restart requests them again",
             {"why", outcome.last_error.error()});
  if (!outcome.last_error.ok()) return retry_.start_after(backoff_.next());
  backoff_.reset();
  start_batch();
}

}  // namespace mesh::agent
