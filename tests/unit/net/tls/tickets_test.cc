// Sessions that are taken up again: what that saves, and what a ticket never gets anybody.
#include "net/tls/tickets.h"

#include <mbedtls/ssl.h>

#include "base/monitor.h"
#include "net/tls/session.h"
#include "net/tls/tls_objects.h"
#include "tests/unit/net/tls/hello_bytes.h"
#include "tests/unit/net/tls/tls_fixture.h"

namespace mesh::net::tickets_test {

// Connections of one client's certificate to one server's, over a pool for each side.
struct Connections {
  Authority authority;
  TlsClientOptions client = client_options(authority.identity(kClientUri), authority.trust);
  TlsServerOptions server = server_options(authority.identity(kServerUri, {kServerName}), authority.trust);

  Connections() {
    client.host = "10.0.0.2:8303";
    client.alpn = server.alpn = {"mesh-tcp/1"};
  }
  std::unique_ptr<TlsAttempt> connect() {
    auto attempt = std::make_unique<TlsAttempt>(loop, client_pool, server_pool, client, server);
    REQUIRE(attempt->finish(loop));
    return attempt;
  }
  // Both sides are done and agree on it.
  void expect(std::uint64_t full, std::uint64_t resumed) {
    for (const HandshakePool* pool : {&client_pool, &server_pool}) {
      EXPECT_EQ(pool->full_total(), full);
      EXPECT_EQ(pool->resumed_total(), resumed);
    }
  }
  // What the client has kept, changed before it is used again.
  template <class Fn>
  void change_kept(Fn&& fn) {
    TlsTickets& tickets = *client.identity->parts().tickets;
    const std::string name = fmt::format("{} {}", client.host, client.server_name);
    auto kept = tickets.open(tickets.kept(name), wall_now());
    REQUIRE(kept.has_value());
    fn(*kept);
    tickets.keep(name, tickets.seal(*kept, wall_now()));
  }
  // The same, for the session of mbedTLS in it.
  template <class Fn>
  void change_session(Fn&& fn) {
    change_kept([&fn](TlsTicket& kept) {
      mbedtls_ssl_session session;
      mbedtls_ssl_session_init(&session);
      REQUIRE(mbedtls_ssl_session_load(&session, mbedtls_bytes(kept.session), kept.session.size()) == 0);
      fn(session);
      std::size_t size = 0;
      (void)mbedtls_ssl_session_save(&session, nullptr, 0, &size);
      kept.session.resize(size);
      REQUIRE(mbedtls_ssl_session_save(&session, reinterpret_cast<unsigned char*>(kept.session.data()), size, &size) == 0);
      mbedtls_ssl_session_free(&session);
    });
  }

  Loop loop{"test"};
  HandshakePool client_pool, server_pool;
};

TlsTicket ticket_with(const std::string& session) {
  TlsTicket ticket;
  ticket.session = session;
  ticket.root_key_hash = "root";
  return ticket;
}

TEST_CASE("a sealed ticket opens until its key ends, and for nobody else") {
  TlsTickets tickets, others;
  const WallTime start = wall_now();
  const Bytes sealed = tickets.seal(ticket_with("secret"), start);
  EXPECT_EQ(sealed.find("secret"), Bytes::npos);
  EXPECT_EQ(tickets.open(sealed, start + kTicketKeyTime - seconds(1)), ticket_with("secret"));
  EXPECT_FALSE(others.open(sealed, start).has_value());
  EXPECT_FALSE(tickets.open("", start).has_value());
  for (const std::size_t place : {std::size_t{0}, std::size_t{15}, sealed.size() - 1}) {
    Bytes changed = sealed;
    changed[place] ^= 1;
    EXPECT_FALSE(tickets.open(changed, start).has_value());
  }
  tickets.keep("web", sealed);
  EXPECT_FALSE(tickets.open(sealed, start + kTicketKeyTime).has_value());
  EXPECT(tickets.kept("web").empty());
}

TEST_CASE("a clock that is set back ends what was sealed after it") {
  TlsTickets tickets;
  const WallTime start = wall_now();
  const Bytes sealed = tickets.seal(ticket_with("secret"), start);
  EXPECT_FALSE(tickets.open(sealed, start - seconds(1)).has_value());
}

TEST_CASE("a client keeps a bounded number of sessions") {
  TlsTickets tickets;
  for (std::size_t n = 0; n <= kKeptSessionsMax; ++n) tickets.keep(std::to_string(n), "x");
  std::size_t kept = 0;
  for (std::size_t n = 0; n <= kKeptSessionsMax; ++n) kept += tickets.kept(std::to_string(n)).empty() ? 0 : 1;
  EXPECT_EQ(kept, kKeptSessionsMax);
  EXPECT_FALSE(tickets.kept(std::to_string(kKeptSessionsMax)).empty());
}

TEST_CASE("the second connection takes the session up, and both sides know each other as before") {
  Connections connections;
  SUBCASE("TLS 1.3") {}
  SUBCASE("a TLS 1.2 server") { connections.server.max_version = TlsVersion::Tls12; }
  SUBCASE("a TLS 1.2 client") { connections.client.max_version = TlsVersion::Tls12; }
  const auto first = connections.connect();
  connections.expect(1, 0);
  for (std::uint64_t again = 1; again <= 2; ++again) {
    const auto attempt = connections.connect();
    REQUIRE((attempt->a != nullptr && attempt->b != nullptr));
    connections.expect(1, again);
    EXPECT(*attempt->a->peer() == *first->a->peer());
    EXPECT(*attempt->b->peer() == *first->b->peer());
    EXPECT_EQ(attempt->b->peer()->uris.at(0), kClientUri);
    EXPECT_EQ(attempt->a->peer_root_key_hash(), first->a->peer_root_key_hash());
    EXPECT_EQ(attempt->b->peer_root_key_hash(), connections.authority.trust->roots()[0].key_hash);
    EXPECT_EQ(attempt->b->server_name(), kServerName);
    EXPECT_EQ(attempt->a->alpn(), "mesh-tcp/1");
    EXPECT_EQ(attempt->b->alpn(), "mesh-tcp/1");
    attempt->a->set_observer(&attempt->at_a);
    attempt->b->set_observer(&attempt->at_b);
    attempt->a->resume_reading();
    attempt->b->resume_reading();
    attempt->a->write("question");
    attempt->b->write("answer");
    REQUIRE(wait_for(connections.loop, [&] { return attempt->at_a.received == "answer" && attempt->at_b.received == "question"; }));
  }
}

TEST_CASE("loops take a session up themselves, and leave signatures to the pool") {
  Connections connections;
  std::atomic<int> on_loop = 0, on_pool = 0;
  connections.client.verify = connections.server.verify = [&](const CertificateInfo&) {
    ++(connections.loop.on_thread() ? on_loop : on_pool);
    return Status{};
  };
  (void)connections.connect();
  EXPECT_EQ(on_loop, 0);
  EXPECT_EQ(on_pool, 2);
  // A thread that is still awake from the step before may take the next one first.
  for (int tries = 0; tries < 100 && on_loop < 2; ++tries) {
    on_loop = 0;
    (void)connections.connect();
  }
  EXPECT_EQ(on_loop, 2);
  EXPECT_EQ(connections.server_pool.full_total(), 1);
}

TEST_CASE("while all threads of its pool are busy a loop takes no session up") {
  Connections connections;
  (void)connections.connect();
  HandshakePool busy({.threads = 1});
  Monitor<bool> held(false);
  TlsServerOptions slow = connections.server;
  slow.verify = [&](const CertificateInfo&) {
    held.change([](bool& is) { is = true; });
    connections.loop.post([] {});  // it looks again
    held.wait([](bool is, MonoTime) { return is ? std::optional(kNever) : std::nullopt; });
    return Status{};
  };
  TlsClientOptions stranger = connections.client;
  stranger.host = "10.0.0.3:8303";
  TlsAttempt full(connections.loop, connections.client_pool, busy, stranger, slow);
  EXPECT(wait_for(connections.loop, [&] { return held.read([](bool is) { return is; }); }));
  TlsAttempt resumed(connections.loop, connections.client_pool, busy, connections.client, connections.server);
  EXPECT(wait_for(connections.loop, [&] { return busy.waiting() == 1; }));
  held.change([](bool& is) { is = false; });
  REQUIRE((full.finish(connections.loop) && resumed.finish(connections.loop)));
  EXPECT_EQ(busy.full_total(), 1);
  EXPECT_EQ(busy.resumed_total(), 1);
}

TEST_CASE("a session is taken up only by the certificates, the host and the name that it was made with") {
  Connections connections;
  (void)connections.connect();
  SUBCASE("another certificate of the client") { connections.client.identity = connections.authority.identity(kClientUri); }
  SUBCASE("another certificate of the server") {
    connections.server = server_options(connections.authority.identity(kServerUri, {kServerName}), connections.authority.trust);
    connections.server.alpn = connections.client.alpn;
  }
  SUBCASE("another host") { connections.client.host = "10.0.0.3:8303"; }
  SUBCASE("another name") {
    connections.client.server_name = "db.dc1.test.mesh";
    connections.server.select = [db = connections.authority.identity(kServerUri, {"db.dc1.test.mesh"})](std::string_view) { return db; };
  }
  const auto attempt = connections.connect();
  EXPECT((attempt->a != nullptr && attempt->b != nullptr));
  connections.expect(2, 0);
  (void)connections.connect();
  connections.expect(2, 1);
}

TEST_CASE("a ticket does not get a revoked client in") {
  Connections connections;
  (void)connections.connect();
  std::string why;
  SUBCASE("the caller's check refuses it now") {
    connections.server.verify = [](const CertificateInfo&) -> Status { return error(Code::Denied, "revoked"); };
    why = "this host rejected the certificate of the client: revoked";
  }
  SUBCASE("its root is not trusted any more") {
    connections.server.trust = Authority("other root").trust;
    why = "this host rejected the certificate of the client: its issuer is not trusted";
  }
  const auto attempt = connections.connect();
  EXPECT_EQ(attempt->a, nullptr);
  REQUIRE(attempt->b_failure.has_value());
  CAPTURE(attempt->b_failure->message);
  EXPECT_NE(attempt->b_failure->message.find(why), std::string::npos);
  EXPECT_EQ(connections.server_pool.resumed_total(), 0);
}

TEST_CASE("a kept session does not make a client believe a revoked server") {
  Connections connections;
  (void)connections.connect();
  SUBCASE("the caller's check refuses it now") {
    connections.client.verify = [](const CertificateInfo&) -> Status { return error(Code::Denied, "revoked"); };
  }
  SUBCASE("its root is not trusted any more") { connections.client.trust = Authority("other root").trust; }
  const auto attempt = connections.connect();
  REQUIRE(attempt->a_failure.has_value());
  CAPTURE(attempt->a_failure->message);
  EXPECT_NE(attempt->a_failure->message.find("this host rejected the certificate of the server"), std::string::npos);
  connections.expect(1, 0);
}

TEST_CASE("a session ends with the certificates of both sides") {
  Connections connections;
  (void)connections.connect();
  const auto end = [](TlsTicket& ticket) {
    EXPECT_LE(ticket.not_after, wall_now() + kTicketKeyTime);
    ticket.not_after = wall_now() - seconds(1);
  };
  SUBCASE("as the client kept it") { connections.change_kept(end); }
  SUBCASE("as the server's ticket says") {
    connections.change_session([&](mbedtls_ssl_session& session) {
      TlsTickets& tickets = *connections.server.select(kServerName)->parts().tickets;
      auto ticket = tickets.open(ByteView(reinterpret_cast<const char*>(session.ticket), session.ticket_len), wall_now());
      REQUIRE(ticket.has_value());
      end(*ticket);
      const Bytes sealed = tickets.seal(*ticket, wall_now());
      REQUIRE_EQ(sealed.size(), session.ticket_len);
      sealed.copy(reinterpret_cast<char*>(session.ticket), sealed.size());
    });
  }
  const auto attempt = connections.connect();
  EXPECT((attempt->a != nullptr && attempt->b != nullptr));
  connections.expect(2, 0);
}

TEST_CASE("a session's time is that of the certificate that ends first") {
  Connections connections;
  const WallTime soon = wall_now() + minutes(5);
  const Validity validity{wall_now() - hours(1), soon};
  SUBCASE("the server's") {
    connections.server.select = [short_lived = connections.authority.identity(kServerUri, {kServerName}, validity)](std::string_view) {
      return short_lived;
    };
  }
  SUBCASE("the client's") { connections.client.identity = connections.authority.identity(kClientUri, {}, validity); }
  (void)connections.connect();
  connections.change_kept([&](const TlsTicket& ticket) { EXPECT_LE(ticket.not_after, soon); });
  connections.change_session([](const mbedtls_ssl_session& session) {
    EXPECT_LE(session.ticket_lifetime, 300);
    EXPECT_GT(session.ticket_lifetime, 200);
  });
}

TEST_CASE("a ticket without its secret is worth nothing") {
  Connections connections;
  SUBCASE("TLS 1.3") {}
  SUBCASE("TLS 1.2") { connections.server.max_version = TlsVersion::Tls12; }
  (void)connections.connect();
  connections.change_session([](mbedtls_ssl_session& session) {
    session.master[0] ^= 1;
    session.resumption_key[0] ^= 1;
  });
  const auto attempt = connections.connect();
  EXPECT_EQ(attempt->a, nullptr);
  EXPECT_EQ(attempt->b, nullptr);
  EXPECT_EQ(connections.server_pool.resumed_total(), 0);
  (void)connections.connect();  // and is not tried again
  connections.expect(2, 0);
}

TEST_CASE("of a hello that is full of tickets one is opened") {
  constexpr std::size_t kSessionTicket = 35;  // RFC 5077, 3.2
  Connections connections;
  SUBCASE("TLS 1.2") { connections.client.max_version = TlsVersion::Tls12; }
  SUBCASE("but a TLS 1.3 ticket is worthless in a TLS 1.2 hello") {}
  (void)connections.connect();
  Bytes extensions = name_extension(kServerName);
  connections.change_session([&](const mbedtls_ssl_session& session) {
    for (int n = 0; n < 10; ++n) extensions += extension(kSessionTicket, ByteView(reinterpret_cast<const char*>(session.ticket), session.ticket_len));
  });
  int opened = 0;
  connections.server.verify = [&opened](const CertificateInfo&) {
    ++opened;
    return Status{};
  };
  Bytes out;
  (void)HandshakeSession(connections.server).step(hello_with(extensions), out, HandshakeEffort::Light);
  EXPECT_EQ(opened, connections.client.max_version == TlsVersion::Tls12 ? 1 : 0);
}

TEST_CASE("a valid ticket that mbedTLS declines gives the client no identity") {
  Connections connections;
  connections.server.client_certificate = ClientCertificate::Optional;
  (void)connections.connect();
  connections.change_session([](mbedtls_ssl_session& session) { session.ticket_age_add += 600'000; });
  // Another client offers it.
  const auto other = connections.authority.identity(kServerUri);
  connections.change_kept([&](const TlsTicket& kept) {
    TlsTickets& tickets = *other->parts().tickets;
    tickets.keep(fmt::format("{} {}", connections.client.host, kServerName), tickets.seal(kept, wall_now()));
  });
  connections.client.identity = other;
  const auto attempt = connections.connect();
  REQUIRE(attempt->b != nullptr);
  EXPECT_EQ(attempt->b->peer()->uris.at(0), kServerUri);
  connections.expect(2, 0);
}

TEST_CASE("a damaged ticket costs a full handshake") {
  Connections connections;
  (void)connections.connect();
  connections.change_session([](mbedtls_ssl_session& session) { session.ticket[session.ticket_len / 2] ^= 1; });
  const auto attempt = connections.connect();
  EXPECT((attempt->a != nullptr && attempt->b != nullptr));
  connections.expect(2, 0);
  (void)connections.connect();
  connections.expect(2, 1);
}

TEST_CASE("a client without a certificate gets no ticket") {
  Connections connections;
  connections.client.identity = nullptr;
  connections.server.client_certificate = ClientCertificate::Optional;
  for (std::uint64_t n = 1; n <= 2; ++n) {
    const auto attempt = connections.connect();
    REQUIRE(attempt->b != nullptr);
    EXPECT_EQ(attempt->b->peer(), nullptr);
    connections.expect(n, 0);
  }
}

}  // namespace mesh::net::tickets_test
