#include "net/http/gzip.h"

#include <zlib.h>

#include "base/check.h"
#include "net/http1/message.h"

namespace mesh::net {

Gzip::Gzip() = default;

Gzip::~Gzip() {
  if (stream_ != nullptr) deflateEnd(stream_.get());
}

Bytes Gzip::compress(Bytes text) {
  constexpr int kWindowWithGzipHead = 15 + 16, kMemoryLevel = 8;
  if (!text.empty() && text == last_text_) return last_result_;
  if (stream_ == nullptr) {
    stream_ = std::make_unique<z_stream>();
    CHECK(deflateInit2(stream_.get(), Z_BEST_SPEED, Z_DEFLATED, kWindowWithGzipHead, kMemoryLevel, Z_DEFAULT_STRATEGY) == Z_OK, "no memory for zlib");
  }
  Bytes result(deflateBound(stream_.get(), text.size()), '\0');
  stream_->next_in = reinterpret_cast<Bytef*>(text.data());
  stream_->avail_in = static_cast<uInt>(text.size());
  stream_->next_out = reinterpret_cast<Bytef*>(result.data());
  stream_->avail_out = static_cast<uInt>(result.size());
  CHECK(deflate(stream_.get(), Z_FINISH) == Z_STREAM_END, "zlib needs more than its own bound");
  result.resize(stream_->total_out);
  deflateReset(stream_.get());
  if (text.size() <= kKeptBytesMax) last_text_ = std::move(text), last_result_ = result;
  return result;
}

bool accepts_gzip(std::string_view codings) {
  while (!codings.empty()) {
    const std::string_view coding = take_member(codings);
    const std::size_t weight = std::min(coding.find(';'), coding.size());
    if (equals_ignore_case(trim_spaces(coding.substr(0, weight)), "gzip")) return weight == coding.size() || coding.find_first_of("123456789", weight) != coding.npos;
  }
  return false;
}

}  // namespace mesh::net
