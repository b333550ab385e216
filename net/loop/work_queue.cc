#include "net/loop/work_queue.h"

#include <deque>
#include <map>

#include "base/byte_quota.h"

namespace mesh::net {

// A task moves from `waiting_` to `started`, through a pool thread to `finished`, and back to the loop.
class WorkQueue::Core : public std::enable_shared_from_this<Core> {
 public:
  Core(LoopRef loop, WorkerPool& pool, WorkQueueOptions options)
      : loop_(std::move(loop)), pool_(pool), options_(options), quota_(options.capacity) {}

  Result<Ticket> reserve(const std::string& client, std::size_t cost) {
    if (!quota_.has_room(client, 1))
      return error(Code::Overloaded, "too many {} from {}; retry later", options_.what, client);
    return Ticket{client, quota_.charge(client, cost)};
  }

  void add(std::unique_ptr<Task> task) {
    Tasks& tasks = waiting_[task->ticket.client];
    if (!task->key.empty()) std::erase_if(tasks, [&task](const auto& old) { return old->key == task->key; });
    tasks.push_back(std::move(task));
    fill_window();
  }

  void close() {
    closed_ = true;
    Tasks left = shared_.change([](Shared& shared) { return std::exchange(shared.started, {}); });
    shared_.wait(
        [](const Shared& shared, MonoTime) { return shared.running ? std::optional(kNever) : std::nullopt; });
    const Tasks finished = shared_.change([](Shared& shared) { return std::exchange(shared.finished, {}); });
    for (auto& [client, tasks] : std::exchange(waiting_, {}))
      std::ranges::move(tasks, std::back_inserter(left));
    for (const auto& task : left)
      if (task->ticket.slot == nullptr) task->run();
  }

 private:
  using Tasks = std::deque<std::unique_ptr<Task>>;
  struct Shared {
    Tasks started;
    Tasks finished;
    bool has_worker = false;  // the pool has been asked for a thread, which has not left yet
    bool running = false;
  };

  static std::unique_ptr<Task> pop(Tasks& tasks) {
    if (tasks.empty()) return nullptr;
    std::unique_ptr<Task> task = std::move(tasks.front());
    tasks.pop_front();
    return task;
  }

  std::unique_ptr<Task> take_next() {
    auto client = waiting_.upper_bound(last_client_);
    if (client == waiting_.end()) client = waiting_.begin();
    last_client_ = client->first;
    std::unique_ptr<Task> task = pop(client->second);
    if (client->second.empty()) waiting_.erase(client);
    return task;
  }

  void fill_window() {
    while (in_window_ < options_.window && !waiting_.empty()) {
      std::unique_ptr<Task> task = take_next();
      ++in_window_;  // first, because prepare() may submit another job
      if (task->prepare && !task->prepare()) {
        --in_window_;
        continue;
      }
      const bool had_worker = shared_.change([&task](Shared& shared) {
        shared.started.push_back(std::move(task));
        return std::exchange(shared.has_worker, true);
      });
      if (!had_worker) pool_.start([self = shared_from_this()] { self->work(); });
    }
  }

  // On a pool thread.
  void work() {
    std::unique_ptr<Task> task;
    for (;;) {
      shared_.change([&](Shared& shared) {
        if (task != nullptr) {
          if (shared.finished.empty()) loop_.post([self = shared_from_this()] { self->deliver(); });
          shared.finished.push_back(std::move(task));
        }
        task = pop(shared.started);
        shared.running = shared.has_worker = task != nullptr;
      });
      if (task == nullptr) return;
      task->run();
    }
  }

  void deliver() {
    Tasks finished = shared_.change([](Shared& shared) { return std::exchange(shared.finished, {}); });
    for (; !finished.empty() && !closed_; --in_window_) {
      const std::unique_ptr<Task> task = pop(finished);
      task->ticket = {};
      task->finish();
    }
    fill_window();
  }

  const LoopRef loop_;
  WorkerPool& pool_;
  const WorkQueueOptions options_;
  ByteQuota quota_;
  std::map<std::string, Tasks> waiting_;  // by client
  std::string last_client_;
  std::size_t in_window_ = 0;
  bool closed_ = false;
  Monitor<Shared> shared_;
};

WorkQueue::WorkQueue(LoopRef loop, WorkerPool& pool, WorkQueueOptions options)
    : core_(std::make_shared<Core>(std::move(loop), pool, options)) {}

WorkQueue::~WorkQueue() { core_->close(); }

Result<WorkQueue::Ticket> WorkQueue::reserve(const std::string& client, std::size_t cost) {
  return core_->reserve(client, cost);
}

void WorkQueue::add(std::unique_ptr<Task> task) { core_->add(std::move(task)); }

}  // namespace mesh::net
