// The record layer of TLS 1.2 with AES-128-GCM (RFC 5246, 6.2; RFC 5288): bytes in, bytes out, no I/O. A handshake gives the
// keys; from then on these two classes are TLS.
//
// Record: type (1), version 3.3 (2), length (2), explicit nonce (8), encrypted bytes, tag (16).
// Nonce: 4 bytes of salt from the handshake, 8 explicit bytes. We send the sequence number, so no nonce repeats under a key;
// what a peer sends may be anything. Additional data: sequence number (8), type, version, length of the plain bytes.
//
// Memory: the key schedule of AES-GCM is a hundred times the key's size, and most connections are idle. So a thread keeps those of
// the kExpandedKeysMax keys that it expanded last; another key is expanded again when it is used, in under a microsecond.
//
// Thread: the one that reads or writes the first record; once that thread has ended, any may destroy the object.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>

#include "base/bytes.h"
#include "base/result.h"
#include "net/crypto/gcm.h"
#include "net/socket/handed_stream.h"
#include "net/tls/alert.h"

namespace mesh::net {

enum class RecordType : std::uint8_t { ChangeCipherSpec = 20, Alert = 21, Handshake = 22, Data = 23 };

inline constexpr std::size_t kRecordHeaderBytes = 5;
inline constexpr std::size_t kRecordNonceBytes = 8;  // the explicit part
inline constexpr std::size_t kRecordPrefixBytes = kRecordHeaderBytes + kRecordNonceBytes;
inline constexpr std::size_t kRecordOverheadBytes = kRecordPrefixBytes + kGcmTagBytes;
inline constexpr std::size_t kRecordPlainBytesMax = 16 * 1024;
inline constexpr std::size_t kRecordBytesMax = kRecordOverheadBytes + kRecordPlainBytesMax;
inline constexpr std::size_t kSmallRecordPlainBytes = 1360;  // with its overhead, TCP's and IPv6's below an MTU of 1,500
inline constexpr std::uint64_t kSmallRecords = 10;           // TCP's initial window, RFC 6928
inline constexpr int kIdleRecordsMax = 32;  // empty records and warnings without data between them; more: failure
inline constexpr std::uint64_t kRecordSequenceMax = std::uint64_t{1} << 48;  // records under one key; then failure

inline constexpr std::size_t kExpandedKeysMax = 1024;  // of a thread; a connection has two

// What both directions hold. Wipes the key when it goes.
class RecordKey {
 public:
  // REQUIRES a key and a salt of their lengths, and a sequence that is not 0.
  explicit RecordKey(const TrafficKey& key);
  ~RecordKey();
  RecordKey(const RecordKey&) = delete;
  RecordKey& operator=(const RecordKey&) = delete;

  // As it is now: for a process that goes on with the connection.
  [[nodiscard]] TrafficKey key() const;

 protected:
  // Valid until the next call for any key of this thread.
  [[nodiscard]] const GcmKey& gcm() { return expanded_ != nullptr ? *expanded_ : expand(); }

  char salt_[kTrafficSaltBytes];
  std::uint64_t sequence_;

 private:
  const GcmKey& expand();

  char raw_[kTrafficKeyBytes];
  std::unique_ptr<const GcmKey> expanded_;
  std::shared_ptr<RecordKey*> place_;  // in the thread's table, while expanded_ is set
};

class RecordWriter : public RecordKey {
 public:
  using RecordKey::RecordKey;

  // Writes a record to out, which has room for plain.size() + kRecordOverheadBytes, and returns its size. plain may be
  // out + kRecordPrefixBytes (encrypted in place), but not overlap otherwise. REQUIRES plain.size() <= kRecordPlainBytesMax.
  std::size_t write(RecordType type, ByteView plain, char* out);
  std::size_t write_alert(std::uint8_t level, Alert alert, char* out);
  // What the next record should hold at most. A record is of no use to the peer until its last byte is there, so while TCP's
  // first window is being filled each fits a segment: none of what has arrived waits a round trip for the rest.
  [[nodiscard]] std::size_t plain_bytes_max() const { return sequence_ <= kSmallRecords ? kSmallRecordPlainBytes : kRecordPlainBytesMax; }
  // The connection is to be given up: so many records under one key are no longer safe.
  [[nodiscard]] bool exhausted() const { return sequence_ >= kRecordSequenceMax; }
};

class RecordReader : public RecordKey {
 public:
  enum class What : std::uint8_t {
    More,     // input ends within the record
    Data,     // plain bytes are in out
    Nothing,  // a record that carries nothing for the reader
    End,      // close_notify
    Failed,   // failure() says why, alert() what to tell the peer; nothing more may be read
  };
  struct Step {
    What what = What::More;
    std::size_t used = 0;   // bytes of input that the record took
    std::size_t plain = 0;  // bytes written to out
    std::size_t whole = 0;  // More: size of the record, as far as input tells (kRecordHeaderBytes: not yet)
  };

  using RecordKey::RecordKey;

  // Takes the record at the front of input. out has room for kRecordPlainBytesMax and does not overlap input.
  Step next(ByteView input, char* out);

  [[nodiscard]] const Error& failure() const { return *failure_; }
  [[nodiscard]] std::optional<Alert> alert() const { return alert_; }

 private:
  Step fail(Alert alert, Error failure);
  Step take(RecordType type, ByteView plain, std::size_t used);
  Step take_alert(ByteView plain, std::size_t used);
  Step idle(std::size_t used);

  int idle_records_ = 0;
  std::optional<Alert> alert_;
  std::unique_ptr<Error> failure_;
};

}  // namespace mesh::net
