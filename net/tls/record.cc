#include "net/tls/record.h"

#include <array>
#include <cstring>

#include "base/check.h"

namespace mesh::net {

namespace {

constexpr char kVersionMajor = 3;
constexpr char kVersionMinor = 3;
constexpr std::size_t kSequenceBytes = 8;
constexpr std::size_t kAdditionalBytes = kSequenceBytes + kRecordHeaderBytes;

void put_be64(char* out, std::uint64_t value) {
  for (std::size_t n = 0; n < kSequenceBytes; ++n) out[n] = static_cast<char>(value >> (56 - 8 * n));
}

void put_header(char* out, RecordType type, std::size_t length) {
  out[0] = static_cast<char>(type);
  out[1] = kVersionMajor;
  out[2] = kVersionMinor;
  store_be16(out + 3, length);
}

// RFC 5246, 6.2.3.3: additional_data = seq_num + TLSCompressed.type + version + length.
struct Additional {
  Additional(std::uint64_t sequence, RecordType type, std::size_t length) {
    put_be64(bytes, sequence);
    put_header(bytes + kSequenceBytes, type, length);
  }
  [[nodiscard]] ByteView view() const { return {bytes, kAdditionalBytes}; }
  char bytes[kAdditionalBytes];
};

// RFC 5288, 3: GCMNonce = salt + nonce_explicit.
struct Nonce {
  Nonce(const char* salt, const char* explicit_part) {
    std::memcpy(bytes, salt, kTrafficSaltBytes);
    std::memcpy(bytes + kTrafficSaltBytes, explicit_part, kRecordNonceBytes);
  }
  [[nodiscard]] ByteView view() const { return {bytes, kGcmNonceBytes}; }
  char bytes[kGcmNonceBytes];
};

}  // namespace

// ---- the key ----

RecordKey::RecordKey(const TrafficKey& key) : sequence_(key.sequence) {
  CHECK(key.key.size() == kTrafficKeyBytes && key.salt.size() == kTrafficSaltBytes && key.sequence != 0);
  std::memcpy(raw_, key.key.data(), kTrafficKeyBytes);
  std::memcpy(salt_, key.salt.data(), kTrafficSaltBytes);
}

RecordKey::~RecordKey() {
  if (expanded_ != nullptr) *place_ = nullptr;
  explicit_bzero(raw_, sizeof raw_);
}

// First in, first out: a key that is in use costs no bookkeeping, and one expansion for kExpandedKeysMax of others.
const GcmKey& RecordKey::expand() {
  thread_local const auto table = std::make_shared<std::array<RecordKey*, kExpandedKeysMax>>();  // keys may outlive the thread
  thread_local std::size_t next = 0;
  place_ = std::shared_ptr<RecordKey*>(table, &(*table)[next++ % kExpandedKeysMax]);
  if (*place_ != nullptr) (*place_)->expanded_.reset();
  *place_ = this;
  expanded_ = make_gcm_key(ByteView(raw_, sizeof raw_));
  return *expanded_;
}

TrafficKey RecordKey::key() const { return {Bytes(raw_, sizeof raw_), Bytes(salt_, sizeof salt_), sequence_}; }

// ---- writing ----

std::size_t RecordWriter::write(RecordType type, ByteView plain, char* out) {
  CHECK(plain.size() <= kRecordPlainBytesMax);
  put_header(out, type, kRecordNonceBytes + plain.size() + kGcmTagBytes);
  put_be64(out + kRecordHeaderBytes, sequence_);
  const Nonce nonce(salt_, out + kRecordHeaderBytes);
  const Additional additional(sequence_, type, plain.size());
  char* encrypted = out + kRecordPrefixBytes;
  gcm().seal({nonce.view(), additional.view()}, plain, encrypted, encrypted + plain.size());
  ++sequence_;
  return plain.size() + kRecordOverheadBytes;
}

std::size_t RecordWriter::write_alert(std::uint8_t level, Alert alert, char* out) {
  const char plain[2] = {static_cast<char>(level), static_cast<char>(alert)};
  return write(RecordType::Alert, ByteView(plain, sizeof plain), out);
}

// ---- reading ----

RecordReader::Step RecordReader::next(ByteView input, char* out) {
  CHECK(failure_ == nullptr);
  if (input.size() < kRecordHeaderBytes) return {.whole = kRecordHeaderBytes};
  const auto type = static_cast<RecordType>(input[0]);
  if (input[1] != kVersionMajor || input[2] != kVersionMinor)
    return fail(Alert::ProtocolVersion, error(Code::Corrupt, "not a TLS 1.2 record"));
  const std::size_t length = read_be16(input.substr(3));
  if (length > kRecordBytesMax - kRecordHeaderBytes)
    return fail(Alert::RecordOverflow, error(Code::Corrupt, "invalid record size of {} bytes", length));
  if (length < kRecordNonceBytes + kGcmTagBytes)
    return fail(Alert::BadRecordMac, error(Code::Corrupt, "a record of {} bytes, too short for its tag", length));
  const std::size_t whole = kRecordHeaderBytes + length;
  if (input.size() < whole) return {.whole = whole};
  if (sequence_ >= kRecordSequenceMax)
    return fail(Alert::InternalError, error(Code::Overloaded, "too many records under one key"));

  const std::size_t plain_size = length - kRecordNonceBytes - kGcmTagBytes;
  const Nonce nonce(salt_, input.data() + kRecordHeaderBytes);
  const Additional additional(sequence_, type, plain_size);
  const ByteView encrypted = input.substr(kRecordPrefixBytes, plain_size);
  const ByteView tag = input.substr(kRecordPrefixBytes + plain_size, kGcmTagBytes);
  if (!gcm().open({nonce.view(), additional.view()}, encrypted, tag, out))
    return fail(Alert::BadRecordMac, error(Code::Corrupt, "a TLS record failed authentication"));
  ++sequence_;
  return take(type, ByteView(out, plain_size), whole);
}

RecordReader::Step RecordReader::take(RecordType type, ByteView plain, std::size_t used) {
  switch (type) {
    case RecordType::Data:
      if (plain.empty()) return idle(used);
      idle_records_ = 0;
      return {.what = What::Data, .used = used, .plain = plain.size()};
    case RecordType::Alert: return take_alert(plain, used);
    case RecordType::Handshake:
      // HelloRequest or ClientHello: the keys of a connection are never made anew.
      return fail(Alert::UnexpectedMessage, error(Code::Corrupt, "the peer requested renegotiation, which is not supported"));
    case RecordType::ChangeCipherSpec: break;
  }
  return fail(Alert::UnexpectedMessage,
              error(Code::Corrupt, "unexpected record type {} after the handshake", static_cast<unsigned>(type)));
}

RecordReader::Step RecordReader::take_alert(ByteView plain, std::size_t used) {
  if (plain.size() != 2)
    return fail(Alert::DecodeError, error(Code::Corrupt, "invalid alert size of {} bytes", plain.size()));
  const auto level = static_cast<std::uint8_t>(plain[0]);
  const auto alert = static_cast<std::uint8_t>(plain[1]);
  if (level != kAlertWarning && level != kAlertFatal)
    return fail(Alert::IllegalParameter, error(Code::Corrupt, "invalid alert level {}", level));
  if (static_cast<Alert>(alert) == Alert::CloseNotify) return {.what = What::End, .used = used};
  if (level == kAlertWarning) return idle(used);
  Step step = fail(Alert::CloseNotify, error(Code::Unavailable, "the peer aborted the TLS session: {}", alert_text(alert)));
  alert_.reset();  // a fatal alert is not answered
  return step;
}

RecordReader::Step RecordReader::idle(std::size_t used) {
  if (++idle_records_ > kIdleRecordsMax)
    return fail(Alert::UnexpectedMessage, error(Code::Corrupt, "{} records without data", kIdleRecordsMax));
  return {.what = What::Nothing, .used = used};
}

RecordReader::Step RecordReader::fail(Alert alert, Error failure) {
  alert_ = alert;
  failure_ = std::make_unique<Error>(std::move(failure));
  return {.what = What::Failed};
}

}  // namespace mesh::net
