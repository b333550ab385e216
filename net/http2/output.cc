#include "net/http2/output.h"

#include <utility>

#include "base/check.h"
#include "net/socket/byte_stream.h"

namespace mesh::net {

namespace {
constexpr std::size_t kCopyBytesMax = 2048;  // a shorter part is cheaper to copy than to gather
}

void WriteBatch::copy(ByteView bytes) {
  if (bytes.empty()) return;
  copied_.append(bytes);
  bytes_ += bytes.size();
  if (pieces_.empty() || pieces_.back().owner != nullptr) pieces_.emplace_back();
  pieces_.back().copied += bytes.size();
}

void WriteBatch::keep(SharedBytes owner, ByteView part) {
  if (part.size() <= kCopyBytesMax) return copy(part);
  bytes_ += part.size();
  pieces_.push_back(Piece{0, part, std::move(owner)});
}

void WriteBatch::write_to(ByteStream& stream) {
  if (bytes_ == 0) return;
  ByteView copied = copied_;
  for (const Piece& piece : pieces_) {
    if (piece.owner != nullptr) {
      views_.push_back(piece.part);
      continue;
    }
    views_.push_back(copied.substr(0, piece.copied));
    copied.remove_prefix(piece.copied);
  }
  (void)stream.write(views_);
  views_.clear();
  copied_.clear();
  pieces_.clear();
  bytes_ = 0;
}

void WriteBatch::release_memory() {
  copied_.shrink_to_fit();
  pieces_ = std::vector<Piece>();
  views_ = std::vector<ByteView>();
}

void SendQueue::push(SharedBytes bytes) {
  if (bytes->empty()) return;
  seal();
  bytes_ += bytes->size();
  chunks_.push_back(std::move(bytes));
}

void SendQueue::seal() {
  if (!small_.empty()) chunks_.push_back(share(Bytes(std::exchange(small_, {}))));
}

void SendQueue::push(ByteView bytes) {
  if (bytes.size() > kCopyBytesMax) return push(share(Bytes(bytes)));
  if (small_.size() + bytes.size() > kCopyBytesMax) seal();
  bytes_ += bytes.size();
  if (small_.empty()) small_.reserve(bytes.size() | 0x7f);  // few distinct sizes recycle better
  small_.append(bytes);
}

void SendQueue::move_to(WriteBatch& batch, std::size_t bytes) {
  CHECK(bytes <= bytes_);
  bytes_ -= bytes;
  while (bytes != 0 && !chunks_.empty()) {
    const SharedBytes& first = chunks_.front();
    const ByteView part = ByteView(*first).substr(taken_, bytes);
    batch.keep(first, part);
    taken_ += part.size();
    bytes -= part.size();
    if (taken_ < first->size()) continue;
    chunks_.pop_front();
    taken_ = 0;
  }
  batch.copy(ByteView(small_).substr(0, bytes));
  small_.erase(0, bytes);
}

char* SendQueue::copy_to(char* to) const {
  std::size_t taken = taken_;
  for (const SharedBytes& chunk : chunks_) to += chunk->copy(to, chunk->size(), std::exchange(taken, 0));
  return to + small_.copy(to, small_.size());
}

void SendQueue::clear() {
  small_.clear();
  chunks_.clear();
  taken_ = bytes_ = 0;
}

}  // namespace mesh::net
