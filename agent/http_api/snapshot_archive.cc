#include "agent/http_api/snapshot_archive.h"

#include <fmt/core.h>

#include <algorithm>
#include <charconv>
#include <numeric>

#include "net/crypto.h"

namespace mesh::agent {
namespace {

constexpr std::string_view kStateMember = "state.bin";
constexpr std::size_t kTarBlock = 512;
// Places of fields in a header; the name is first.
constexpr std::size_t kTarModeAt = 100, kTarSizeAt = 124, kTarTimeAt = 136, kTarSumAt = 148, kTarTypeAt = 156, kTarMagicAt = 257;
constexpr std::size_t kStatePieceBytes = 64 * 1024;
constexpr std::size_t kOtherMemberBytesMax = 4096;
constexpr int kOtherMembersMax = 32;  // each block of zeros counts, of which tar writes up to 21

std::size_t tar_padding(std::uint64_t size) { return (kTarBlock - size % kTarBlock) % kTarBlock; }

Bytes tar_member(std::string_view name, ByteView content) {
  Bytes header(kTarBlock, '\0');
  const auto put = [&header](std::size_t at, std::string_view text) { header.replace(at, text.size(), text); };
  put(0, name);
  put(kTarModeAt, "0000600");
  put(kTarSizeAt, fmt::format("{:011o}", content.size()));
  put(kTarSumAt, "        ");
  put(kTarTypeAt, "0");
  put(kTarMagicAt, {"ustar\0" "00", 8});
  put(kTarSumAt, fmt::format("{:06o}{}", std::accumulate(header.begin(), header.end(), 0), '\0'));
  return header.append(content).append(tar_padding(content.size()), '\0');
}

}  // namespace

Bytes ArchiveWriter::begin(std::uint64_t index) {
  meta_ = fmt::format(R"({{"Version":1,"ID":"mesh-{0}","Index":{0}}})", index);
  return gzip_.compress(tar_member("meta.json", meta_));
}

Bytes ArchiveWriter::add(ByteView state) {
  state_digest_.add(state);
  return gzip_.compress(tar_member(kStateMember, state));
}

Bytes ArchiveWriter::end() {
  const Bytes sums = fmt::format("{}  meta.json\n{}  {}\n", to_hex(net::sha256(meta_)), to_hex(state_digest_.finish()), kStateMember);
  return gzip_.compress(tar_member("SHA256SUMS", sums).append(2 * kTarBlock, '\0'));
}

Result<Bytes> ArchiveReader::next() {
  while (state_left_ == 0) {
    MESH_TRY(more, gunzip_.read(skip_ + kTarBlock - between_.size()));
    if (more.empty()) return more;
    between_ += more;
    if (between_.size() == skip_ + kTarBlock) MESH_TRY_STATUS(enter(std::exchange(between_, {}).substr(skip_)));
  }
  MESH_TRY(piece, gunzip_.read(std::min<std::uint64_t>(state_left_, kStatePieceBytes)));
  state_left_ -= piece.size();
  return piece;
}

Status ArchiveReader::enter(ByteView header) {
  std::uint64_t size = 0;
  std::from_chars(header.data() + kTarSizeAt, header.data() + kTarTimeAt, size, 8);  // none in a block of zeros
  state_left_ = header.substr(0, header.find('\0')) == kStateMember ? size : 0;
  skip_ = size - state_left_ + tar_padding(size);
  if (state_left_ != 0 || (size <= kOtherMemberBytesMax && ++other_members_ <= kOtherMembersMax)) return {};
  return error(Code::Invalid, "this archive is no saved state: it has other things than meta.json, state.bin and SHA256SUMS");
}

}  // namespace mesh::agent
