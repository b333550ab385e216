// Decodes and renders large KV responses on a thread that starts on first use. API loop only.
#pragma once

#include <deque>

#include "agent/http_api/call.h"
#include "base/byte_quota.h"
#include "net/loop/blocking_worker.h"

namespace mesh::agent {

inline constexpr std::size_t kInlineKvBytesMax = std::size_t{128} << 10;
inline constexpr std::size_t kQueuedKvBytesMax = std::size_t{64} << 20;

class KvRenderer {
 public:
  explicit KvRenderer(ByteQuota& bodies) : bodies_(bodies) {}

  // With a full queue the loop renders the response itself, which slows the arrival of further ones.
  [[nodiscard]] bool accepts(std::size_t size) const {
    return size > kInlineKvBytesMax && queued_bytes_ + size <= kQueuedKvBytesMax;
  }
  // `encoded` is a KvReadResponse of an accepted size.
  void add(std::unique_ptr<Call> call, Bytes encoded, RenderStored render, ThenStored otherwise);

 private:
  struct Queued {
    std::unique_ptr<Call> call;
    ThenStored otherwise;
    std::size_t size = 0;
  };
  struct Output {
    model::KvReadResponse response;  // without its rows if there is a body
    Bytes body;
  };

  void finish(Result<Output> output);

  ByteQuota& bodies_;
  std::deque<Queued> queue_;
  std::size_t queued_bytes_ = 0;
  std::unique_ptr<net::BlockingWorker> worker_;
};

}  // namespace mesh::agent
