#include "agent/http_api/v1/snapshot_archive.h"

#include <fmt/core.h>

#include <algorithm>
#include <charconv>

#include "net/crypto/crypto.h"
#include "net/tar.h"

namespace mesh::agent {
namespace {

using net::kTarBlock, net::kTarSizeAt, net::kTarTimeAt, net::tar_member, net::tar_padding;

constexpr std::string_view kStateMember = "state.bin";
constexpr std::size_t kStatePieceBytes = 64 * 1024;
constexpr std::size_t kOtherMemberBytesMax = 4096;
// So many members, and one more for each kStateBytesOfMember: the work stays in proportion to the state. Each block of zeros counts,
// of which tar writes up to 21.
constexpr std::uint64_t kMembersMax = 64;
constexpr std::uint64_t kStateBytesOfMember = 16 * 1024;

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
    MESH_TRY(more, gunzip_.read(skip_ != 0 ? skip_ : kTarBlock - header_.size()));
    if (more.empty()) return more;
    if (skip_ != 0) skip_ -= more.size();
    else header_ += more;
    if (header_.size() == kTarBlock) MESH_TRY_STATUS(enter(std::exchange(header_, {})));
  }
  MESH_TRY(piece, gunzip_.read(std::min<std::uint64_t>(state_left_, kStatePieceBytes)));
  state_left_ -= piece.size();
  state_bytes_ += piece.size();
  return piece;
}

Status ArchiveReader::finish() const {
  return ended_ && header_.empty() && gunzip_.is_whole() ? Status() : error(Code::Invalid, "the archive is truncated or has trailing data");
}

Status ArchiveReader::enter(ByteView header) {
  std::uint64_t size = 0;
  std::from_chars(header.data() + kTarSizeAt, header.data() + kTarTimeAt, size, 8);  // none in a block of zeros
  const bool of_state = header.substr(0, header.find('\0')) == kStateMember;
  if (++members_ > kMembersMax + state_bytes_ / kStateBytesOfMember || (!of_state && size > kOtherMemberBytesMax))
    return error(Code::Invalid, "the archive is not a snapshot; it must contain only meta.json, state.bin and SHA256SUMS");
  ended_ = header.find_first_not_of('\0') == ByteView::npos;
  state_left_ = of_state ? size : 0;
  skip_ = (of_state ? 0 : size) + tar_padding(size);
  return {};
}

}  // namespace mesh::agent
