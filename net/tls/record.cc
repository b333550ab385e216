#include "net/tls/record.h"

#include <endian.h>

#include <array>
#include <cstring>

#include "base/check.h"

namespace mesh::net {

namespace {

constexpr char kVersionMajor = 3;
constexpr char kVersionMinor = 3;
constexpr std::size_t kSequenceBytes = 8;
constexpr std::size_t kAdditionalBytes = kSequenceBytes + kRecordHeaderBytes;
constexpr char kNewSessionTicketMessage = 4;
constexpr char kKeyUpdateMessage = 24;
// The range that the structure in RFC 8446, section 4.6.1, allows.
constexpr std::size_t kShortestTicketMessage = 4 + 4 + 1 + 3 + 2;
constexpr std::size_t kLongestTicketMessage = 4 + 4 + 256 + 65'537 + 65'536;

void put_be64(char* out, std::uint64_t value) {
  value = htobe64(value);
  std::memcpy(out, &value, sizeof value);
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

}  // namespace

// ---- the key ----

RecordKey::RecordKey(const TrafficKey& key) : format_(static_cast<RecordFormat>(key.format)) { install(key); }

RecordKey::~RecordKey() {
  drop_expanded();
  explicit_bzero(raw_, sizeof raw_);
  explicit_bzero(secret_, sizeof secret_);
}

void RecordKey::install(const TrafficKey& key) {
  CHECK(is_valid(key));
  drop_expanded();
  key.key.copy(raw_, sizeof raw_);
  key.salt.copy(salt_.data(), salt_.size());
  key.secret.copy(secret_, sizeof secret_);
  sequence_ = key.sequence;
}

void RecordKey::drop_expanded() {
  if (expanded_ != nullptr) *place_ = nullptr;
  expanded_.reset();
}

void RecordKey::advance_key() {
  TrafficKey next = derive_next_traffic_key(format_, {secret_, layout_of(format_).secret_bytes});
  install(next);
  wipe(next);
}

RecordKey::Nonce RecordKey::next_nonce() const {
  Nonce nonce = salt_;
  std::uint64_t low = 0;
  std::memcpy(&low, &salt_[kTrafficSaltBytes], sizeof low);
  put_be64(&nonce[kTrafficSaltBytes], be64toh(low) ^ sequence_);
  return nonce;
}

// First in, first out: a key that is in use costs no bookkeeping, and one expansion for kExpandedKeysMax of others.
const GcmKey& RecordKey::expand() {
  thread_local const auto table = std::make_shared<std::array<RecordKey*, kExpandedKeysMax>>();  // keys may outlive the thread
  thread_local std::size_t next = 0;
  place_ = std::shared_ptr<RecordKey*>(table, &(*table)[next++ % kExpandedKeysMax]);
  if (*place_ != nullptr) (*place_)->expanded_.reset();
  *place_ = this;
  const RecordLayout& layout = layout_of(format_);
  const ByteView raw(raw_, layout.key_bytes);
  expanded_ = layout.chacha20 ? make_chacha20_key(raw) : make_gcm_key(raw);
  return *expanded_;
}

TrafficKey RecordKey::export_key() const {
  const RecordLayout& layout = layout_of(format_);
  return {Bytes(raw_, layout.key_bytes), Bytes(salt_.data(), layout.salt_bytes), sequence_,
          static_cast<std::uint32_t>(format_), Bytes(secret_, layout.secret_bytes)};
}

// ---- writing ----

TrafficKey RecordWriter::key() const {
  TrafficKey state = export_key();
  state.update_requested = update_requested_;
  return state;
}

std::size_t RecordWriter::write(RecordType type, ByteView plain, char* out) {
  CHECK(plain.size() <= kRecordPlainBytesMax);
  const Nonce nonce = next_nonce();
  const ByteView nonce_view(nonce.data(), nonce.size());
  char* const encrypted = out + prefix_bytes();
  const std::size_t size = prefix_bytes() + plain.size() + (tls13() ? 1 : 0) + kGcmTagBytes;
  put_header(out, tls13() ? RecordType::Data : type, size - kRecordHeaderBytes);
  if (tls13()) {
    gcm().seal_with_trailer({nonce_view, {out, kRecordHeaderBytes}}, plain, static_cast<char>(type), encrypted);
  } else {
    if (explicit_nonce()) put_be64(out + kRecordHeaderBytes, sequence_);
    const Additional additional(sequence_, type, plain.size());
    gcm().seal({nonce_view, additional.view()}, plain, encrypted, encrypted + plain.size());
  }
  ++sequence_;
  return size;
}

std::size_t RecordWriter::write_key_update(char* out) {
  constexpr std::array<char, 5> kUpdateNotRequested{kKeyUpdateMessage, 0, 0, 1, 0};
  const std::size_t size = write(RecordType::Handshake, {kUpdateNotRequested.data(), kUpdateNotRequested.size()}, out);
  advance_key();
  update_requested_ = false;
  return size;
}

std::size_t RecordWriter::write_alert(std::uint8_t level, Alert alert, char* out) {
  const char plain[2] = {static_cast<char>(level), static_cast<char>(alert)};
  return write(RecordType::Alert, ByteView(plain, sizeof plain), out);
}

// ---- reading ----

RecordReader::RecordReader(const TrafficKey& key)
    : RecordKey(key),
      ticket_bytes_left_(key.ticket_bytes_left),
      header_size_(static_cast<std::uint8_t>(key.message_header.copy(header_.data(), header_.size()))),
      from_server_(key.from_server) {}

TrafficKey RecordReader::key() const {
  TrafficKey state = export_key();
  state.from_server = from_server_;
  state.message_header.assign(header_.data(), header_size_);
  state.ticket_bytes_left = ticket_bytes_left_;
  return state;
}

RecordReader::Step RecordReader::next(ByteView input, char* out) {
  CHECK(failure_ == nullptr);
  if (input.size() < kRecordHeaderBytes) return {.whole = kRecordHeaderBytes};
  if (input[1] != kVersionMajor || input[2] != kVersionMinor)
    return fail(Alert::ProtocolVersion, error(Code::Corrupt, "not a TLS record"));
  if (tls13() && static_cast<RecordType>(input[0]) != RecordType::Data)
    return fail(Alert::UnexpectedMessage, error(Code::Corrupt, "an unencrypted record after the handshake"));
  const std::size_t overhead = prefix_bytes() - kRecordHeaderBytes + kGcmTagBytes;
  const std::size_t length = read_be16(input.substr(3));
  if (length > overhead + (tls13() ? kRecordOpenBytes : kRecordPlainBytesMax))
    return fail(Alert::RecordOverflow, error(Code::Corrupt, "invalid record size of {} bytes", length));
  if (length < overhead)
    return fail(Alert::BadRecordMac, error(Code::Corrupt, "a record of {} bytes, too short for its tag", length));
  const std::size_t whole = kRecordHeaderBytes + length;
  if (input.size() < whole) return {.whole = whole};
  if (sequence_ >= kRecordSequenceMax)
    return fail(Alert::InternalError, error(Code::Overloaded, "too many records under one key"));
  return open(input.substr(0, whole), out);
}

RecordReader::Step RecordReader::open(ByteView record, char* out) {
  const auto type = static_cast<RecordType>(record[0]);
  const ByteView encrypted = record.substr(prefix_bytes(), record.size() - prefix_bytes() - kGcmTagBytes);
  Nonce nonce = next_nonce();
  if (explicit_nonce()) std::memcpy(&nonce[kTrafficSaltBytes], &record[kRecordHeaderBytes], kRecordNonceBytes);
  const Additional additional(sequence_, type, encrypted.size());
  const GcmKey::Context context{{nonce.data(), nonce.size()}, tls13() ? record.substr(0, kRecordHeaderBytes) : additional.view()};
  if (!gcm().open(context, encrypted, record.substr(record.size() - kGcmTagBytes), out))
    return fail(Alert::BadRecordMac, error(Code::Corrupt, "a TLS record failed authentication"));
  ++sequence_;
  const ByteView plain(out, encrypted.size());
  if (!tls13()) return take(type, plain, record.size());
  const std::size_t type_at = plain.find_last_not_of('\0');
  if (type_at == ByteView::npos) return fail(Alert::UnexpectedMessage, error(Code::Corrupt, "a TLS record has no content type"));
  return take(static_cast<RecordType>(plain[type_at]), plain.substr(0, type_at), record.size());
}

RecordReader::Step RecordReader::take(RecordType type, ByteView plain, std::size_t used) {
  if (within_message() && type != RecordType::Handshake)
    return fail(Alert::UnexpectedMessage, error(Code::Corrupt, "another record interrupts a handshake message"));
  switch (type) {
    case RecordType::Data:
      if (plain.empty()) {
        Step step = idle(used);
        step.empty_data = step.what == What::Nothing;
        return step;
      }
      idle_records_ = 0;
      return {.what = What::Data, .used = used, .plain = plain.size()};
    case RecordType::Alert: return take_alert(plain, used);
    case RecordType::Handshake:
      if (tls13()) return take_messages(plain, used);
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
  if (tls13() ? static_cast<Alert>(alert) == Alert::UserCanceled : level == kAlertWarning) return idle(used);
  const bool rejects_handshake = from_server_ && sequence_ == 1 && !key_was_updated_;
  Step step = fail(Alert::CloseNotify, rejects_handshake ? refused_by_peer("the server", alert)
                                                         : error(Code::Unavailable, "the peer aborted the TLS session: {}", alert_text(alert)));
  alert_.reset();  // a fatal alert is not answered
  return step;
}

// A record may hold several messages, and a message may span records. Tickets are skipped: the handshake has
// already stored the first, if it wanted one.
RecordReader::Step RecordReader::take_messages(ByteView plain, std::size_t used) {
  if (plain.empty()) return fail(Alert::UnexpectedMessage, error(Code::Corrupt, "an empty handshake record"));
  Step step{.what = What::Nothing, .used = used};
  while (step.what == What::Nothing) {
    const auto skipped = static_cast<std::uint32_t>(std::min<std::size_t>(ticket_bytes_left_, plain.size()));
    ticket_bytes_left_ -= skipped;
    plain.remove_prefix(skipped);
    if (plain.empty()) break;
    if (header_size_ == header_.size()) return take_key_update(plain, used);
    header_[header_size_++] = plain[0];
    plain.remove_prefix(1);
    if (header_size_ == header_.size()) step = begin_message(used);
  }
  return step;
}

// Only a KeyUpdate's header stays in header_.
RecordReader::Step RecordReader::begin_message(std::size_t used) {
  const bool ticket = header_[0] == kNewSessionTicketMessage && from_server_;
  if (!ticket && header_[0] != kKeyUpdateMessage)
    return fail(Alert::UnexpectedMessage,
                error(Code::Corrupt, "unexpected message type {} after the handshake", static_cast<std::uint8_t>(header_[0])));
  const std::size_t length = std::size_t{static_cast<std::uint8_t>(header_[1])} << 16 | read_be16({&header_[2], 2});
  if (ticket ? length < kShortestTicketMessage || length > kLongestTicketMessage : length != 1)
    return fail(Alert::DecodeError, error(Code::Corrupt, "invalid handshake message size of {} bytes", length));
  if (ticket) {
    ticket_bytes_left_ = static_cast<std::uint32_t>(length);
    header_size_ = 0;
  }
  return idle(used);
}

RecordReader::Step RecordReader::take_key_update(ByteView body, std::size_t used) {
  if (body.size() != 1) return fail(Alert::UnexpectedMessage, error(Code::Corrupt, "a KeyUpdate does not end its record"));
  if (body[0] != 0 && body[0] != 1) return fail(Alert::IllegalParameter, error(Code::Corrupt, "a KeyUpdate has an invalid request"));
  header_size_ = 0;
  advance_key();
  key_was_updated_ = true;
  return {.what = What::Nothing, .used = used, .update_requested = body[0] == 1};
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
