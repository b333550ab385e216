// A saved state in the wrapping that Consul's programs verify: gzip of a ustar archive (POSIX.1-1988) with meta.json, state.bin and SHA256SUMS
// (docs/internals/formats/snapshot.md). Both ways in pieces, with no I/O; one thread.
#pragma once

#include <cstdint>

#include "base/bytes.h"
#include "base/result.h"
#include "net/crypto/digest.h"
#include "net/http/gunzip.h"
#include "net/http/gzip.h"

namespace mesh::agent {

// What begin(), any number of add(), and end() return is the archive. The size of the state is not known ahead, so each piece is a
// state.bin of its own: Consul reads them as one.
class ArchiveWriter {
 public:
  [[nodiscard]] Bytes begin(std::uint64_t index);
  [[nodiscard]] Bytes add(ByteView state);
  [[nodiscard]] Bytes end();

 private:
  net::Gzip gzip_;
  net::Sha256Digest state_digest_;
  Bytes meta_;
};

[[nodiscard]] inline bool begins_archive(ByteView file) { return file.starts_with('\x1f'); }

// Gives the state, which has checksums and an end of its own; gzip's are checked, too, SHA256SUMS is not.
class ArchiveReader {
 public:
  void feed(ByteView bytes) { gunzip_.feed(bytes); }
  // At most 64 KiB; empty: more must be fed. Invalid: it is damaged, or has much else than a state.
  [[nodiscard]] Result<Bytes> next();
  // When all was fed and next() gives no more. Invalid: the archive is cut off.
  [[nodiscard]] Status finish() const;

 private:
  [[nodiscard]] Status enter(ByteView header);

  net::Gunzip gunzip_;
  std::uint64_t state_left_ = 0;  // of this member
  std::uint64_t skip_ = 0;        // behind that, up to the next header
  Bytes header_;                  // what has come of that
  std::uint64_t state_bytes_ = 0;
  std::uint64_t members_ = 0;
  bool ended_ = false;  // the last header was a block of zeros
};

}  // namespace mesh::agent
