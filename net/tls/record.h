// The record layer of TLS 1.3 (RFC 8446, section 5) and TLS 1.2 (RFC 5246, 5288 and 7905), without I/O. A handshake
// supplies the keys. The two classes seal and open records, handle post-handshake messages and export their state,
// so callers need not know the version or cipher.
//
// TLS 1.3: header (5), encrypted content, type and padding, tag (16). The header is the additional data.
// TLS 1.2: header (5), explicit nonce (8; AES-GCM only), encrypted content, tag (16).
// Every nonce that we send is the salt XOR the sequence number, so none repeats under a key.
//
// Memory: the key schedule of AES-GCM is a hundred times the key's size, and most connections are idle. So a thread keeps those of
// the kExpandedKeysMax keys that it expanded last; another key is expanded again when it is used, in under a microsecond.
//
// Thread: the one that reads or writes the first record; once that thread has ended, any may destroy the object.
#pragma once

#include <array>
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
#include "net/tls/key_schedule.h"

namespace mesh::net {

enum class RecordType : std::uint8_t { ChangeCipherSpec = 20, Alert = 21, Handshake = 22, Data = 23 };

inline constexpr std::size_t kRecordHeaderBytes = 5;
inline constexpr std::size_t kRecordNonceBytes = 8;  // the explicit part
inline constexpr std::size_t kRecordOverheadBytes = kRecordHeaderBytes + kRecordNonceBytes + kGcmTagBytes;  // at most
inline constexpr std::size_t kRecordPlainBytesMax = 16 * 1024;
inline constexpr std::size_t kRecordBytesMax = kRecordOverheadBytes + kRecordPlainBytesMax;
inline constexpr std::size_t kRecordOpenBytes = kRecordPlainBytesMax + 1;  // TLS 1.3 decrypts the type too
inline constexpr std::size_t kKeyUpdateRecordBytes = kRecordOverheadBytes + kMessageHeaderBytes + 1;  // at most
inline constexpr std::size_t kSmallRecordPlainBytes = 1360;  // with its overhead, TCP's and IPv6's below an MTU of 1,500
inline constexpr std::uint64_t kSmallRecords = 10;           // TCP's initial window, RFC 6928
inline constexpr int kIdleRecordsMax = 32;  // empty records, warnings and handshake messages without data between them; more: failure
inline constexpr std::uint64_t kRecordsPerKeyMax = std::uint64_t{1} << 24;  // below the 2^24.5 of RFC 8446, section 5.5
inline constexpr std::uint64_t kRecordSequenceMax = std::uint64_t{1} << 48;  // records under one key; then failure

inline constexpr std::size_t kExpandedKeysMax = 1024;  // of a thread; a connection has two

// What both directions hold. Wipes the key when it goes.
class RecordKey {
 public:
  // REQUIRES is_valid(key).
  explicit RecordKey(const TrafficKey& key);
  ~RecordKey();
  RecordKey(const RecordKey&) = delete;
  RecordKey& operator=(const RecordKey&) = delete;

  [[nodiscard]] TlsVersion version() const { return tls13() ? TlsVersion::Tls13 : TlsVersion::Tls12; }
  // The offset of the content in a record.
  [[nodiscard]] std::size_t prefix_bytes() const { return kRecordHeaderBytes + (explicit_nonce() ? kRecordNonceBytes : 0); }
  // TLS 1.2 cannot update keys, so the connection should be replaced when that is possible.
  [[nodiscard]] bool at_record_limit() const { return sequence_ >= kRecordsPerKeyMax && explicit_nonce(); }

 protected:
  using Nonce = std::array<char, kGcmNonceBytes>;

  [[nodiscard]] bool tls13() const { return format_ >= RecordFormat::Tls13Aes128; }
  [[nodiscard]] bool explicit_nonce() const { return format_ <= RecordFormat::Tls12Aes256; }
  [[nodiscard]] Nonce next_nonce() const;
  [[nodiscard]] TrafficKey export_key() const;
  void advance_key();
  // Valid until the next call for any key of this thread.
  [[nodiscard]] const GcmKey& gcm() { return expanded_ != nullptr ? *expanded_ : expand(); }

  std::uint64_t sequence_ = 0;

 private:
  void install(const TrafficKey& key);
  void drop_expanded();
  const GcmKey& expand();

  const RecordFormat format_;
  Nonce salt_{};  // padded with zeros
  char raw_[2 * kTrafficKeyBytes];
  char secret_[kTrafficSecretBytes];
  std::unique_ptr<const GcmKey> expanded_;
  std::shared_ptr<RecordKey*> place_;  // in the thread's table, while expanded_ is set
};

class RecordWriter : public RecordKey {
 public:
  explicit RecordWriter(const TrafficKey& key) : RecordKey(key), update_requested_(key.update_requested) {}

  // The current state, for a process that takes over the connection. This object must not write afterwards.
  [[nodiscard]] TrafficKey key() const;

  // Call before each data record. If a KeyUpdate is due, writes it (kKeyUpdateRecordBytes) and switches keys.
  // Returns the number of bytes written.
  std::size_t update_key_if_due(char* out) {
    return (update_requested_ || sequence_ >= kRecordsPerKeyMax - 1) && tls13() ? write_key_update(out) : 0;
  }
  void request_update() { update_requested_ = true; }

  // Writes a record to out, which has room for plain.size() + kRecordOverheadBytes, and returns its size. plain may be
  // out + prefix_bytes() (encrypted in place), but not overlap otherwise. REQUIRES plain.size() <= kRecordPlainBytesMax.
  std::size_t write(RecordType type, ByteView plain, char* out);
  std::size_t write_alert(std::uint8_t level, Alert alert, char* out);
  // What the next record should hold at most. A record is of no use to the peer until its last byte is there, so while TCP's
  // first window is being filled each fits a segment: none of what has arrived waits a round trip for the rest.
  [[nodiscard]] std::size_t plain_bytes_max() const {
    return sequence_ < kSmallRecords + (tls13() ? 0 : 1) ? kSmallRecordPlainBytes : kRecordPlainBytesMax;
  }
  // The connection is to be given up: so many records under one key are no longer safe.
  [[nodiscard]] bool exhausted() const { return sequence_ >= kRecordSequenceMax; }

 private:
  std::size_t write_key_update(char* out);

  bool update_requested_;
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
    bool update_requested = false;  // Nothing: the caller must call RecordWriter::request_update()
    bool empty_data = false;        // Nothing: a data record without content
  };

  explicit RecordReader(const TrafficKey& key);

  // The current state, for a process that takes over the connection.
  [[nodiscard]] TrafficKey key() const;
  // The last record ended in the middle of a handshake message.
  [[nodiscard]] bool within_message() const { return header_size_ != 0 || ticket_bytes_left_ != 0; }

  // Takes the record at the front of input. out has room for kRecordOpenBytes and does not overlap input.
  Step next(ByteView input, char* out);

  [[nodiscard]] const Error& failure() const { return *failure_; }
  [[nodiscard]] std::optional<Alert> alert() const { return alert_; }

 private:
  Step fail(Alert alert, Error failure);
  Step open(ByteView record, char* out);
  Step take(RecordType type, ByteView plain, std::size_t used);
  Step take_alert(ByteView plain, std::size_t used);
  Step take_messages(ByteView plain, std::size_t used);
  Step begin_message(std::size_t used);
  Step take_key_update(ByteView body, std::size_t used);
  Step idle(std::size_t used);

  // Handshake messages are parsed as they arrive, so they need no buffer.
  std::array<char, kMessageHeaderBytes> header_{};
  std::uint32_t ticket_bytes_left_;
  std::uint8_t header_size_;
  const bool from_server_;
  bool key_was_updated_ = false;
  int idle_records_ = 0;
  std::optional<Alert> alert_;
  std::unique_ptr<Error> failure_;
};

}  // namespace mesh::net
