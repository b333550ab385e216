#include "net/http/gunzip.h"

#include <zlib.h>

#include "base/check.h"

namespace mesh::net {

Gunzip::Gunzip() : stream_(std::make_unique<z_stream>()) {
  constexpr int kWindowWithGzipHead = 15 + 16;
  CHECK(inflateInit2(stream_.get(), kWindowWithGzipHead) == Z_OK, "no memory for zlib");
}

Gunzip::~Gunzip() { inflateEnd(stream_.get()); }

Result<Bytes> Gunzip::read(std::size_t max) {
  Bytes text(max, '\0');
  stream_->next_out = reinterpret_cast<Bytef*>(text.data());
  stream_->avail_out = static_cast<uInt>(max);
  stream_->next_in = reinterpret_cast<Bytef*>(fed_.data() + used_);
  stream_->avail_in = static_cast<uInt>(fed_.size() - used_);
  int code = Z_OK;
  while ((code = inflate(stream_.get(), Z_NO_FLUSH)) == Z_STREAM_END) inflateReset(stream_.get());
  if (code != Z_OK && code != Z_BUF_ERROR) return error(Code::Invalid, "gzip: {}", stream_->msg != nullptr ? stream_->msg : zError(code));
  used_ = fed_.size() - stream_->avail_in;
  if (used_ == fed_.size()) fed_.clear(), used_ = 0;
  text.resize(max - stream_->avail_out);
  return text;
}

bool Gunzip::is_whole() const { return fed_.empty() && stream_->total_in == 0; }

}  // namespace mesh::net
