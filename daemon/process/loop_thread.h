// A loop and the thread that runs it. What belongs to the loop is made before start() and destroyed after stop(), both
// on the owner's thread, while no thread runs the loop.
//
// Thread: the owner's, but for loop().post().
#pragma once

#include <memory>
#include <string>

#include "base/os/resources.h"
#include "base/os/thread.h"
#include "net/loop/loop.h"

namespace mesh::daemon {

class LoopThread {
 public:
  // Only while the process starts; see net::Loop.
  explicit LoopThread(std::string name) : loop_(std::make_unique<net::Loop>(std::move(name))) {}
  explicit LoopThread(std::unique_ptr<net::Loop> loop) : loop_(std::move(loop)) {}
  ~LoopThread() { stop(); }
  LoopThread(const LoopThread&) = delete;
  LoopThread& operator=(const LoopThread&) = delete;

  [[nodiscard]] net::Loop& loop() { return *loop_; }
  [[nodiscard]] bool running() const { return thread_.running(); }
  // Only while the process starts; see Thread.
  void start() {
    if (const Status started = try_start(); !started.ok()) fail_startup(started.error());
  }
  [[nodiscard]] Status try_start() {
    MESH_TRY(thread, loop_->start_thread());
    thread_ = std::move(thread);
    return {};
  }
  // The callback in progress ends, then the thread; nothing to do if it does not run.
  void stop() {
    if (!thread_.running()) return;
    loop_->stop();
    thread_.join();
  }

 private:
  std::unique_ptr<net::Loop> loop_;
  Thread thread_;
};

}  // namespace mesh::daemon
