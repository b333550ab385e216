// A component's background jobs. They run one at a time on a pool's threads, and each job's result is passed
// to its continuation on the loop.
//
// Work that clients ask for goes through reserve() and submit(): clients take turns, share the capacity
// fairly, and get Overloaded beyond their share. The component's own work goes through run() or run_latest()
// and is never rejected. A component with many such jobs keeps them in its own state and starts a batch when
// the previous one is done. The jobs of one client, and the component's own, run in the order given.
//
// Destroying the queue waits for the running job and for the component's own jobs, cancels the others, and
// drops all continuations. A continuation may destroy the queue.
//
// Loop thread only. A job is destroyed as soon as it returns; continuations never leave the loop's thread.
#pragma once

#include <cstddef>
#include <memory>
#include <optional>
#include <string>
#include <type_traits>
#include <utility>

#include "base/fair_quota.h"
#include "base/function.h"
#include "base/result.h"
#include "net/loop/loop.h"
#include "net/loop/worker_pool.h"

namespace mesh::net {

struct WorkQueueOptions {
  const char* what = "requests";  // for errors
  std::size_t capacity = 0;       // total cost of the clients' unfinished jobs
  // How many jobs may start before the loop has handled the first result. One keeps results from piling up.
  // Use more for short jobs, which would otherwise spend most of their time waiting for the loop.
  std::size_t window = 1;
};

class WorkQueue {
 public:
  // A place in the queue. It is freed when the ticket is dropped or its job has finished.
  struct Ticket {
    std::string client;
    FairQuota::Slot slot;
  };

  WorkQueue(LoopRef loop, WorkerPool& pool, WorkQueueOptions options = {});
  ~WorkQueue();
  WorkQueue(const WorkQueue&) = delete;
  WorkQueue& operator=(const WorkQueue&) = delete;

  // Overloaded if the client holds as much of the capacity as is free.
  [[nodiscard]] Result<Ticket> reserve(const std::string& client, std::size_t cost = 1);

  // `prepare` runs on the loop when the job's turn comes, possibly inside this call. It returns false to
  // cancel the job, and must not destroy the queue.
  template <class Job, class Then>
  void submit(Ticket ticket, Job job, Then then, UniqueFunction<bool()> prepare = {}) {
    std::unique_ptr<Task> task = make_task(std::move(job), std::move(then));
    task->ticket = std::move(ticket);
    task->prepare = std::move(prepare);
    add(std::move(task));
  }

  template <class Job, class Then>
  void run(Job job, Then then) {
    add(make_task(std::move(job), std::move(then)));
  }

  // Like run(), but cancels a job with the same key that is still waiting. For saving the latest state.
  template <class Job, class Then>
  void run_latest(std::string_view key, Job job, Then then) {
    std::unique_ptr<Task> task = make_task(std::move(job), std::move(then));
    task->key = key;
    add(std::move(task));
  }

 private:
  struct Task {
    virtual ~Task() = default;
    virtual void run() = 0;
    virtual void finish() = 0;

    Ticket ticket;  // empty for the component's own jobs
    std::string key;
    UniqueFunction<bool()> prepare;
  };

  template <class Output>
  struct TaskOf final : Task {
    void run() override { output.emplace(std::exchange(job, nullptr)()); }
    void finish() override { then(std::move(*output)); }

    UniqueFunction<Output()> job;
    UniqueFunction<void(Output)> then;
    std::optional<Output> output;
  };

  template <class Job, class Then>
  static std::unique_ptr<Task> make_task(Job job, Then then) {
    auto task = std::make_unique<TaskOf<std::invoke_result_t<Job&>>>();
    task->job = std::move(job);
    task->then = std::move(then);
    return task;
  }

  void add(std::unique_ptr<Task> task);

  class Core;
  std::shared_ptr<Core> core_;
};

}  // namespace mesh::net
