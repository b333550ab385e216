// The TLS 1.3 record layer: published vectors, post-handshake messages and nonces.
#include "net/tls/record.h"

#include <numeric>
#include <set>

#include "net/tls/session.h"
#include "tests/unit/net/tls/hello_bytes.h"
#include "tests/unit/net/tls/tls_fixture.h"

namespace mesh::net::record_test {

using What = RecordReader::What;
constexpr RecordFormat kFormat = RecordFormat::Tls13Aes128;

Bytes unhex(const std::string& text) {
  Bytes out;
  for (std::size_t n = 0; n < text.size(); n += 2)
    out += static_cast<char>(std::stoi(text.substr(n, 2), nullptr, 16));
  return out;
}

TrafficKey server_key(ByteView secret = "thirty-two bytes of shared state") {
  TrafficKey key = derive_traffic_key(kFormat, secret);
  key.from_server = true;
  return key;
}

Bytes sealed(RecordWriter& writer, RecordType type, ByteView plain) {
  Bytes out(kRecordBytesMax, '\0');
  out.resize(writer.write(type, plain, out.data()));
  return out;
}

// The nonce and framing of RFC 8446, written independently of the record layer.
Bytes nonce_of(const TrafficKey& key) {
  Bytes nonce = key.salt;
  for (std::size_t n = 0; n < 8; ++n)
    nonce[11 - n] = static_cast<char>(nonce[11 - n] ^ static_cast<char>(key.sequence >> (8 * n)));
  return nonce;
}

Bytes sealed_inner(const TrafficKey& key, const Bytes& inner) {
  const Bytes header = Bytes{23, 3, 3} + with_length(2, Bytes(inner.size() + kGcmTagBytes, 'x')).substr(0, 2);
  return header + Aead::make(key.key)->seal({nonce_of(key), header}, inner);
}

TEST_CASE("the keys and records of RFC 8448, section 3") {
  Bytes payload(50, '\0'), out(kRecordOpenBytes, '\0');
  std::iota(payload.begin(), payload.end(), '\0');
  const TrafficKey client =
      derive_traffic_key(kFormat, unhex("9e40646ce79a7f9dc05af8889bce6552875afa0b06df0087f792ebb7c17504a5"));
  EXPECT_EQ(to_hex(client.key), "17422dda596ed5d9acd890e3c63f5051");
  EXPECT_EQ(to_hex(client.salt), "5b78923dee08579033e523d9");
  const auto expect_data_and_end = [&](const TrafficKey& key, const std::string& data,
                                       const std::string& end) {
    RecordWriter writer(key);
    EXPECT_EQ(to_hex(sealed(writer, RecordType::Data, payload)), data);
    EXPECT_EQ(to_hex(sealed(writer, RecordType::Alert, Bytes{1, 0})), end);
    RecordReader reader(key);
    EXPECT_EQ(reader.next(unhex(data), out.data()).plain, payload.size());
    EXPECT(out.starts_with(payload));
    EXPECT(reader.next(unhex(end), out.data()).what == What::End);
  };
  expect_data_and_end(client,
                      "1703030043a23f7054b62c94d0affafe8228ba55cbefacea42f914aa66bcab3f2b9819a8a5b46b395bd54a"
                      "9a20441e2b62974e1f5a6292a2977014bd1e3deae63aeebb21694915e4",
                      "1703030013c9872760655666b74d7ff1153efd6db6d0b0e3");

  RecordReader reader(server_key(unhex("a11af9f05531f856ad47116b45a950328204b4f44bfb6b3a4b4f1f3fcb631643")));
  const Bytes ticket = unhex(
      "17030300de3a6b8f90414a97d6959c3487680de5134a2b240e6cffac116e95d41d6af8f6b580dcf3d11d63c758db289a"
      "015940252f55713e061dc13e078891a38efbcf5753ad8ef170ad3c7353d16d9da773b9ca7f2b9fa1b6c0d4a3d03f75e0"
      "9c30ba1e62972ac46f75f7b981be63439b2999ce13064615139891d5e4c5b406f16e3fc181a77ca475840025db2f0a77"
      "f81b5ab05b94c01346755f69232c86519d86cbeeac87aac347d143f9605d64f650db4d023e70e952ca49fe5137121c74"
      "bc2697687e248746d6df353005f3bce18696129c8153556b3b6c6779b37bf15985684f");
  REQUIRE(reader.next(ticket, out.data()).what == What::Nothing);
  expect_data_and_end(reader.key(),
                      "17030300432e937e11ef4ac740e538ad36005fc4a46932fc3225d05f82aa1b36e30efaf97d90e6dffc602d"
                      "cb501a59a8fcc49c4bf2e5f0a21c0047c2abf332540dd032e167c2955d",
                      "1703030013b58fd67166ebf599d24720cfbe7efa7a8864a9");
}

TEST_CASE("sealing with a trailer equals sealing the concatenation, with every cipher library") {
  const Bytes small(16, 'k'), large(32, 'k');
  const GcmKey::Context context{"twelve bytes", "header"};
  for (const auto& key : {make_gcm_key(small), make_gcm_key(large), make_gcm_key(small, GcmCode::Nettle),
                          make_chacha20_key(large)}) {
    for (const std::size_t size : {0, 1, 2047, 2048, 2049, 2111, 9000, 16383, 16384}) {
      const Bytes plain = random_bytes(size);
      Bytes expected(size + 1 + kGcmTagBytes, '\0'), apart = expected,
                                                     in_place = plain + Bytes(1 + kGcmTagBytes, '\0');
      key->seal(context, plain + 't', expected.data(), &expected[size + 1]);
      key->seal_with_trailer(context, plain, 't', apart.data());
      key->seal_with_trailer(context, {in_place.data(), size}, 't', in_place.data());
      EXPECT((apart == expected && in_place == expected));
    }
  }
}

TEST_CASE("tickets and a KeyUpdate may be split anywhere, with a restart between any two records") {
  const Bytes ticket = '\4' + with_length(3, Bytes(40, 't'));
  const Bytes messages = ticket + ticket + Bytes{24, 0, 0, 1, 1};
  Bytes out(kRecordOpenBytes, '\0');
  for (std::size_t piece = 1; piece <= messages.size(); ++piece) {
    RecordWriter writer(server_key());
    TrafficKey state = server_key();
    for (std::size_t at = 0; at < messages.size(); at += piece) {
      RecordReader reader(*decode<TrafficKey>(encode(state)));
      const auto step =
          reader.next(sealed(writer, RecordType::Handshake, messages.substr(at, piece)), out.data());
      REQUIRE(step.what == What::Nothing);
      EXPECT_EQ(step.update_requested, at + piece >= messages.size());
      state = reader.key();
    }
    const Bytes padded =
        sealed_inner(derive_next_traffic_key(kFormat, server_key().secret), "text\x17" + Bytes(99, '\0'));
    EXPECT_EQ(RecordReader(state).next(padded, out.data()).plain, 4);
  }
}

TEST_CASE("invalid TLS 1.3 records fail with the right alert") {
  const Bytes ticket = '\4' + with_length(3, Bytes(40, 't')) + '\x16';
  struct Case {
    const char* what;
    std::vector<Bytes> records;  // content and type
    Alert alert = Alert::UnexpectedMessage;
    bool from_server = true;
  };
  const Case cases[] = {
      {"only padding", {Bytes(9, '\0')}},
      {"no content at all", {Bytes()}},
      {"too long", {Bytes(kRecordOpenBytes + 1, '\x17')}, Alert::RecordOverflow},
      {"ChangeCipherSpec", {Bytes{1, 20}}},
      {"an empty handshake record", {Bytes{22}}},
      {"CertificateRequest", {Bytes{13, 0, 0, 1, 0, 22}}},
      {"a long KeyUpdate", {Bytes{24, 0, 0, 2, 0, 0, 22}}, Alert::DecodeError},
      {"an unknown request", {Bytes{24, 0, 0, 1, 2, 22}}, Alert::IllegalParameter},
      {"a message after KeyUpdate", {Bytes{24, 0, 0, 1, 0} + ticket}},
      {"data within a message", {Bytes{24, 0, 22}, "text\x17"}},
      {"a huge ticket", {Bytes{4, 9, 0, 0, 22}}, Alert::DecodeError},
      {"a ticket from a client", {ticket}, Alert::UnexpectedMessage, false},
      {"endless tickets", std::vector<Bytes>(kIdleRecordsMax + 1, ticket)},
  };
  Bytes out(kRecordOpenBytes, '\0');
  for (const Case& one : cases) {
    INFO(std::string(one.what));
    TrafficKey key = server_key();
    key.from_server = one.from_server;
    RecordReader reader(key);
    for (const Bytes& inner : one.records) {
      const What expected = &inner == &one.records.back() ? What::Failed : What::Nothing;
      REQUIRE(reader.next(sealed_inner(key, inner), out.data()).what == expected);
      ++key.sequence;
    }
    EXPECT(reader.alert() == one.alert);
  }
}

// Finds the key and nonce of each record on the wire by trial decryption, and fails if a pair occurs twice.
struct NonceAudit {
  void add_secret(const Bytes& secret) {
    TrafficKey key = derive_traffic_key(kFormat, secret);
    for (int generation = 0; generation < 3; ++generation, key = derive_next_traffic_key(kFormat, key.secret))
      for (const std::uint64_t first : {std::uint64_t{0}, kRecordsPerKeyMax - 8})
        for (key.sequence = first; key.sequence < first + 8; ++key.sequence)
          candidates.emplace(key.key, nonce_of(key));
  }
  // The number of records that were sealed with an application key.
  int inspect(ByteView wire) {
    int opened = 0;
    while (!wire.empty()) {
      const ByteView header = wire.substr(0, kRecordHeaderBytes),
                     body = wire.substr(kRecordHeaderBytes, read_be16(wire.substr(3)));
      wire.remove_prefix(header.size() + body.size());
      for (const auto& pair : candidates) {
        if (!Aead::make(pair.first)->open({pair.second, header}, body).ok()) continue;
        EXPECT(used.insert(pair).second);
        ++opened;
      }
    }
    return opened;
  }
  std::set<std::pair<Bytes, Bytes>> candidates, used;
};

// Writes six data records, two KeyUpdates and close_notify, with a restart after each write.
Bytes written_across_restarts(Loop& loop, TlsSession session) {
  StreamPair pair(loop);
  pair.a->resume_reading();
  std::unique_ptr<ByteStream> stream =
      std::make_unique<TlsStream>(std::move(pair.b), std::move(session), Bytes());
  for (int n = 0; n < 6; ++n) {
    stream->write("data");
    HandedStream handed = stream->hand_over();
    stream->write("the old process must not send this");
    if (n == 1) handed.state.tls->write.update_requested = true;
    if (n == 2) handed.state.tls->write.sequence = kRecordsPerKeyMax - 2;
    handed.state = *decode<HandedState>(encode(handed.state));
    stream = take_over(loop, std::move(handed)).value();
  }
  stream->shutdown_write();
  REQUIRE(wait_for(loop, [&] { return pair.at_a.ended; }));
  return pair.at_a.received;
}

TEST_CASE("no nonce repeats across tickets, resumption, key updates and restarts") {
  using Progress = HandshakeSession::Progress;
  Loop loop("test");
  const Authority authority;
  const auto identity = authority.identity(kServerUri, {kServerName});
  TlsServerOptions accepting = server_options(identity, authority.trust);
  accepting.client_certificate = ClientCertificate::Optional;
  NonceAudit audit;
  for (const std::string_view kind : {"full", "resumed", "resumed", "anonymous"}) {
    INFO(std::string(kind));
    HandshakeSession client(client_options(kind == "anonymous" ? nullptr : identity, authority.trust)),
        server(accepting);
    Bytes wire, flight;
    std::set<HandshakeSession*> done;
    for (HandshakeSession* side : {&client, &server, &client, &server, &client}) {
      if (done.contains(side)) continue;
      if (side->step(std::exchange(flight, {}), flight) == Progress::Done) done.insert(side);
      wire += flight;
    }
    REQUIRE_EQ(done.size(), 2);
    EXPECT_EQ(server.resumed(), kind == "resumed");
    for (HandshakeSession* side : done) {
      TlsSession session = side->take_session();
      audit.add_secret(session.write.secret);
      EXPECT_EQ(audit.inspect(written_across_restarts(loop, std::move(session))), 9);
    }
    EXPECT_EQ(audit.inspect(wire), kind == "resumed" ? 0 : 1);  // the ticket
  }
}

}  // namespace mesh::net::record_test
