#include "agent/http_api/remote/sibling_worker.h"

namespace mesh::agent {

void SiblingWorker::run(const std::string& alias, std::size_t size, Job job, Done done) {
  if (size <= kInlineSiblingBytesMax) return done(job());
  if (!quota_.has_room(alias))
    return done(error(Code::Overloaded, "too many large responses from \"{}\"; retry later", alias));
  if (worker_ == nullptr) worker_ = std::make_unique<net::BlockingWorker>(loop_.ref(), "api-sibling");
  queue_.push_back({std::move(job), std::move(done), quota_.charge(alias, size)});
  if (queue_.size() == 1) start_next();
}

// One job at a time, so that results cannot pile up. A job's inputs are released as soon as it returns.
void SiblingWorker::start_next() {
  worker_->run([job = std::move(queue_.front().job)]() mutable { return std::exchange(job, nullptr)(); },
               [this](Status status) {
                 Done done = std::move(queue_.front().done);
                 queue_.pop_front();
                 if (!queue_.empty()) start_next();
                 done(std::move(status));
               });
}

}  // namespace mesh::agent
