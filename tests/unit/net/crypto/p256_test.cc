// Both codes of P-256 (net/crypto/p256.h) under mbedTLS: published vectors, what must be refused, each other, and OpenSSL.
#include "net/crypto/p256.h"

#include <mbedtls/ecdsa.h>
#include <mbedtls/sha256.h>
extern "C" {  // this header lacks the declaration
#include <mbedtls/psa_util.h>
}

#include <array>
#include <string>
#include <vector>

#include "base/rng.h"
#include "net/crypto/crypto.h"
#include "net/loop/loop.h"
#include "net/crypto/mbedtls.h"
#include "tests/unit/net/tls/openssl_process.h"

namespace mesh::net::p256_test {

constexpr const char* kPrime = "ffffffff00000001000000000000000000000000ffffffffffffffffffffffff";
constexpr const char* kOrder = "ffffffff00000000ffffffffffffffffbce6faada7179e84f3b9cac2fc632551";
constexpr const char* kBaseX = "6b17d1f2e12c4247f8bce6e563a440f277037d812deb33a0f4a13945d898c296";
constexpr const char* kBaseY = "4fe342e2fe1a7f9b8ee7eb4a7c0f9e162bce33576b315ececbb6406837bf51f5";

Bytes from_hex(std::string_view text) {
  Bytes out;
  for (std::size_t n = 0; n + 1 < text.size(); n += 2)
    out += static_cast<char>(std::stoi(std::string(text.substr(n, 2)), nullptr, 16));
  return out;
}

struct Number {
  Number() { mbedtls_mpi_init(&raw); }
  explicit Number(std::string_view hex) : Number() {
    REQUIRE(mbedtls_mpi_read_string(&raw, 16, std::string(hex).c_str()) == 0);
  }
  ~Number() { mbedtls_mpi_free(&raw); }
  Number(const Number&) = delete;
  Number& operator=(const Number&) = delete;
  [[nodiscard]] Bytes bytes(std::size_t size = 32) const {
    Bytes out(size, '\0');
    REQUIRE(mbedtls_mpi_write_binary(&raw, reinterpret_cast<unsigned char*>(out.data()), size) == 0);
    return out;
  }
  mbedtls_mpi raw;
};

struct Point {
  Point() { mbedtls_ecp_point_init(&raw); }
  Point(std::string_view x, std::string_view y) : Point() {
    REQUIRE(mbedtls_ecp_point_read_string(&raw, 16, std::string(x).c_str(), std::string(y).c_str()) == 0);
  }
  ~Point() { mbedtls_ecp_point_free(&raw); }
  Point(const Point&) = delete;
  Point& operator=(const Point&) = delete;
  [[nodiscard]] std::string hex() const {
    Bytes both;
    for (const mbedtls_mpi* one : {&raw.X, &raw.Y}) {
      Bytes part(32, '\0');
      REQUIRE(mbedtls_mpi_write_binary(one, reinterpret_cast<unsigned char*>(part.data()), part.size()) == 0);
      both += part;
    }
    return to_hex(both);
  }
  mbedtls_ecp_point raw;
};

struct Key {
  Key() {
    mbedtls_ecdsa_init(&raw);
    REQUIRE(mbedtls_ecp_group_load(&raw.grp, MBEDTLS_ECP_DP_SECP256R1) == 0);
  }
  explicit Key(std::string_view secret) : Key() {
    REQUIRE(mbedtls_mpi_read_string(&raw.d, 16, std::string(secret).c_str()) == 0);
    REQUIRE(mbedtls_ecp_mul(&raw.grp, &raw.Q, &raw.d, &raw.grp.G, mbedtls_random, nullptr) == 0);
  }
  ~Key() { mbedtls_ecdsa_free(&raw); }
  Key(const Key&) = delete;
  Key& operator=(const Key&) = delete;
  mbedtls_ecdsa_context raw;
};

// The rest of the tests use what the process began with.
struct Chosen {
  explicit Chosen(P256Code code) {
    init_mbedtls();
    REQUIRE(choose_p256(code));
  }
  ~Chosen() { (void)choose_p256(before); }
  Chosen(const Chosen&) = delete;
  Chosen& operator=(const Chosen&) = delete;
  P256Code before = p256_code();
};

std::vector<P256Code> codes_here() {
  if (p256_code() == P256Code::Nettle) return {P256Code::Nettle, P256Code::Mbedtls};
  return {P256Code::Mbedtls};
}

constexpr psa_key_type_t kPrivate = PSA_KEY_TYPE_ECC_KEY_PAIR(PSA_ECC_FAMILY_SECP_R1);
constexpr psa_key_type_t kX25519 = PSA_KEY_TYPE_ECC_KEY_PAIR(PSA_ECC_FAMILY_MONTGOMERY);
constexpr psa_algorithm_t kEcdsa = PSA_ALG_DETERMINISTIC_ECDSA(PSA_ALG_SHA_256);

// Imports a key and calls operation(id, out, capacity, &size). Returns the output in hex, or the error number.
std::string with_key(P256Code code, psa_key_type_t type, psa_algorithm_t algorithm, ByteView key, auto operation) {
  const Chosen chosen(code);
  psa_key_attributes_t attributes = psa_key_attributes_init();
  psa_set_key_type(&attributes, type);
  psa_set_key_algorithm(&attributes, algorithm);
  psa_set_key_usage_flags(&attributes, PSA_KEY_USAGE_DERIVE | PSA_KEY_USAGE_SIGN_HASH);
  mbedtls_svc_key_id_t id{};
  unsigned char out[128] = {};
  std::size_t size = 0;
  psa_status_t status = psa_import_key(&attributes, mbedtls_bytes(key), key.size(), &id);
  if (status == PSA_SUCCESS) status = operation(id, out, sizeof out, &size);
  psa_destroy_key(id);
  return status == PSA_SUCCESS ? to_hex({reinterpret_cast<const char*>(out), size}) : std::to_string(status);
}

std::string agree(P256Code code, psa_key_type_t type, ByteView secret, ByteView peer) {
  return with_key(code, type, PSA_ALG_ECDH, secret, [peer](auto id, auto... out) {
    return psa_raw_key_agreement(PSA_ALG_ECDH, id, mbedtls_bytes(peer), peer.size(), out...);
  });
}
// Only the x coordinate.
std::string multiply(P256Code code, const Number& number, const Point& point) {
  return agree(code, kPrivate, number.bytes(), from_hex("04" + point.hex()));
}
std::string multiply_base(P256Code code, const Number& number) {
  const std::string point = with_key(code, kPrivate, PSA_ALG_ECDH, number.bytes(), psa_export_public_key);
  return point.starts_with("04") ? point.substr(2) : point;
}

int verify(P256Code code, Key& key, ByteView hash, ByteView signature) {
  const Chosen chosen(code);
  Point point;
  REQUIRE(mbedtls_ecp_copy(&point.raw, &key.raw.Q) == 0);
  const Bytes info = from_hex("3059301306072a8648ce3d020106082a8648ce3d03010703420004" + point.hex());
  PkKey parsed;
  REQUIRE(mbedtls_pk_parse_public_key(parsed.get(), mbedtls_bytes(info), info.size()) == 0);
  return mbedtls_pk_verify(parsed.get(), MBEDTLS_MD_SHA256, mbedtls_bytes(hash), hash.size(), mbedtls_bytes(signature), signature.size());
}

Bytes sign(P256Code code, Key& key, ByteView hash) {
  Number secret;
  REQUIRE(mbedtls_mpi_copy(&secret.raw, &key.raw.d) == 0);
  return from_hex(with_key(code, kPrivate, kEcdsa, secret.bytes(), [hash](auto id, unsigned char* out, std::size_t room, std::size_t* size) {
    REQUIRE(psa_sign_hash(id, kEcdsa, mbedtls_bytes(hash), hash.size(), out, room, size) == PSA_SUCCESS);
    return mbedtls_ecdsa_raw_to_der(256, out, *size, out, room, size);
  }));
}

Bytes der(char tag, ByteView content) {
  REQUIRE(content.size() < 128);
  return Bytes{tag, static_cast<char>(content.size())}.append(content);
}
Bytes der_integer(ByteView number) {
  while (number.size() > 1 && number[0] == 0 && (number[1] & 0x80) == 0) number.remove_prefix(1);
  return der('\x02', number);
}
Bytes signature_of(ByteView r, ByteView s) { return der('\x30', der_integer(r) + der_integer(s)); }
// Positive, so with a zero in front where the first bit is set.
Bytes signature_of(const Number& r, const Number& s) { return signature_of(r.bytes(33), s.bytes(33)); }

std::string random_hex(Rng& rng, std::size_t size = 32) {
  Bytes bytes(size, '\0');
  for (char& c : bytes) c = static_cast<char>(rng.next());
  return to_hex(bytes);
}

TEST_CASE("multiples of points are those that NIST published") {
  for (const P256Code code : codes_here()) {
    CAPTURE(static_cast<int>(code));
    // NIST's mathematical routines: k = 2, 3 and n - 1.
    EXPECT_EQ(multiply_base(code, Number("2")), "7cf27b188d034f7e8a52380304b51ac3c08969e277f21b35a60b48fc47669978"
                                                "07775510db8ed040293d9ac69f7430dbba7dade63ce982299e04b79d227873d1");
    EXPECT_EQ(multiply_base(code, Number("3")), "5ecbe4d1a6330a44c8f7ef951d4bf165e6c6b721efada985fb41661bc6e7fd6c"
                                                "8734640c4998ff7e374b06ce1a64a2ecd82ab036384fb83d9a79b127a27d5032");
    EXPECT_EQ(multiply_base(code, Number("ffffffff00000000ffffffffffffffffbce6faada7179e84f3b9cac2fc632550")),
              std::string(kBaseX) + "b01cbd1c01e58065711814b583f061e9d431cca994cea1313449bf97c840ae0a");
    // SP 800-56A, ECC CDH primitive, P-256, count 0: the shared secret is the x coordinate.
    const Point theirs("700c48f77f56584c5cc632ca65640db91b6bacce3a4df6b42ce7cc838833d287",
                       "db71e509e3fd9b060ddb20ba5c51dcc5948d46fbf640dfe0441782cab85fa4ac");
    const Number ours("7d7dc5f71eb29ddaf80d6214632eeae03d9058af1fb6d22ed80badb62bc1a534");
    EXPECT_EQ(multiply(code, ours, theirs).substr(0, 64), "46fc62106420ff012e54a434fbdd2d25ccc5852060561e68040dd7778997bd7b");
  }
}

TEST_CASE("signatures are those that NIST and RFC 6979 published") {
  for (const P256Code code : codes_here()) {
    CAPTURE(static_cast<int>(code));
    // FIPS 186-4, SigGen, P-256 with SHA-256, the first message.
    Key nist("519b423d715f8b581f4fa8ee59f4771a5b44c8130b4e3eacca54a56dda72b464");
    const Bytes hash = from_hex("44acf6b7e36c1342c2c5897204fe09504e1e2efb1a900377dbc4e7a6a133ec56");
    const Bytes known = signature_of(Number("f3ac8061b514795b8843e3d6629527ed2afd6b1f6a555a7acabb5e6f79c8c2ac"),
                                     Number("8bf77819ca05a6b2786c76262bf7371cef97b218e96f175a3ccdda2acc058903"));
    EXPECT_EQ(verify(code, nist, hash, known), 0);
    // RFC 6979, A.2.5, "sample": mbedTLS takes the nonce from key and message, as written there.
    Key rfc("c9afa9d845ba75166b5c215767b1d6934e50c3db36e89b127b8a622b120f6721");
    EXPECT_EQ(to_hex(sign(code, rfc, sha256("sample"))),
              "3046022100efd48b2aacb6a8fd1140dd9cd45e81d69d2c877b56aaf991c34d0ea84eaf3716"
              "022100f7cb1c942d657c41d436c7a1b6e29f65f3e900dbb9aff4064dc4ab2f843acda8");
  }
}

TEST_CASE("numbers and points out of range are refused, in mbedTLS's words") {
  const std::string invalid = std::to_string(PSA_ERROR_INVALID_ARGUMENT);
  const Number one("1");
  // (0, sqrt b) is a point; p stands for 0.
  const std::string root = "66485c780e2f83d72433bd5d84a06bb6541c2af31dae871728bf856a174f93f4";
  for (const P256Code code : codes_here()) {
    CAPTURE(static_cast<int>(code));
    for (const char* number : {"0", kOrder, "ffffffff00000000ffffffffffffffffbce6faada7179e84f3b9cac2fc632552",
                               "ffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffff"}) {
      CAPTURE(std::string(number));
      EXPECT_EQ(multiply_base(code, Number(number)), invalid);
    }
    EXPECT_EQ(agree(code, kPrivate, one.bytes(), Bytes(1, '\0')), invalid);
    EXPECT(agree(code, kPrivate, one.bytes(), from_hex(fmt::format("05{}{}", kBaseX, kBaseY))).starts_with('-'));
    EXPECT_EQ(multiply(code, one, Point(kBaseX, kBaseX)), invalid);  // not on the curve
    EXPECT_EQ(multiply(code, one, Point("0", "0")), invalid);
    EXPECT_EQ(multiply(code, one, Point("0", root)), std::string(64, '0'));
    EXPECT_EQ(multiply(code, one, Point(kPrime, root)), invalid);
    EXPECT_EQ(multiply(code, one, Point(kBaseX, kPrime)), invalid);
  }
}

TEST_CASE("both codes say the same of random numbers and points") {
  if (codes_here().size() < 2) return;
  Rng rng(256);
  for (int round = 0; round < 60; ++round) {
    // Now and then short ones, whose coordinates and numbers begin with zeros.
    const Number number(random_hex(rng, round % 4 == 0 ? 1 + rng.below(32) : 31));
    const std::string at = multiply_base(P256Code::Nettle, number);
    REQUIRE_EQ(at, multiply_base(P256Code::Mbedtls, number));
    if (at.size() < 128) continue;  // a number that was zero
    const Point point(std::string_view(at).substr(0, 64), std::string_view(at).substr(64));
    const Number second(random_hex(rng, 31));
    REQUIRE_EQ(multiply(P256Code::Nettle, second, point), multiply(P256Code::Mbedtls, second, point));
  }
}

TEST_CASE("X25519 matches RFC 7748 and rejects points of small order") {
  const Bytes secret = from_hex("77076d0a7318a57d3c16c17251b26645df4c2f87ebc0992ab177fba51db92c2a");
  const Bytes peer = from_hex("de9edb7d7b7dc1b4d35b61c2ece435373f8343c85b78674dadfc7e146f882b4f");
  for (const P256Code code : codes_here()) {
    EXPECT_EQ(with_key(code, kX25519, PSA_ALG_ECDH, secret, psa_export_public_key), "8520f0098930a754748b7ddcb43ef75a0dbf3a0d26381af4eba4a98eaa9b4e6a");
    EXPECT_EQ(agree(code, kX25519, secret, peer), "4a5d9d5ba4ce2de1728e3bf480350f25e07e21c947d19e3376f09b3c1e161742");
    for (const Bytes& bad : {Bytes(32, '\0'), '\1' + Bytes(31, '\0'), peer.substr(1),
                             from_hex("e0eb7a7c3b41b8ae1656e3faf19fc46ada098deb9c32b1fd866205165f49b800")})
      EXPECT(agree(code, kX25519, secret, bad).starts_with('-'));
  }
}

TEST_CASE("signatures that are almost right are refused") {
  Key key("519b423d715f8b581f4fa8ee59f4771a5b44c8130b4e3eacca54a56dda72b464");
  const Bytes hash = sha256("a message");
  const Bytes good = sign(P256Code::Mbedtls, key, hash);
  const Number order(kOrder);
  Number r, s, other;
  const auto read = [&](Number& to, std::size_t at) {
    const auto size = static_cast<std::size_t>(good[at + 1]);
    REQUIRE(mbedtls_mpi_read_binary(&to.raw, mbedtls_bytes(good) + at + 2, size) == 0);
    return at + 2 + size;
  };
  read(s, read(r, 2));
  const auto above_order = [&](const Number& number) {
    REQUIRE(mbedtls_mpi_add_mpi(&other.raw, &number.raw, &order.raw) == 0);
    return other.bytes(33);
  };
  const auto minus = [&](const Number& number) {
    REQUIRE(mbedtls_mpi_sub_mpi(&other.raw, &order.raw, &number.raw) == 0);
    return other.bytes(33);
  };
  const Bytes zero(1, '\0');
  struct Case {
    const char* what;
    Bytes signature;
    bool good = false;
  };
  const Case cases[] = {
      {"as it is", good, true},
      {"the other root: s and n - s are both good", signature_of(r.bytes(33), minus(s)), true},
#ifdef MBEDTLS_USE_PSA_CRYPTO  // without it, mbedTLS tolerates this
      {"leading zeros", der('\x30', der('\x02', r.bytes(40)) + der('\x02', s.bytes(36)))},
#endif
      {"r is zero", signature_of(zero, s.bytes(33))},
      {"s is zero", signature_of(r.bytes(33), zero)},
      {"both are zero", signature_of(zero, zero)},
      {"both are empty", signature_of(ByteView(), ByteView())},
      {"r is n", signature_of(order.bytes(33), s.bytes(33))},
      {"s is n", signature_of(r.bytes(33), order.bytes(33))},
      {"r + n", signature_of(above_order(r), s.bytes(33))},
      {"s + n", signature_of(r.bytes(33), above_order(s))},
      {"n - r", signature_of(minus(r), s.bytes(33))},
      {"r is p", signature_of(Number(kPrime), s)},
      {"r and s exchanged", signature_of(s, r)},
      {"r and s are 1", signature_of(Number("1"), Number("1"))},
      {"a byte behind it", good + 'x'},
      {"a third number", der('\x30', der('\x02', r.bytes(33)) + der('\x02', s.bytes(33)) + der('\x02', zero))},
      {"cut", good.substr(0, good.size() - 1)},
      {"nothing", Bytes()},
      {"no sequence", der('\x31', good.substr(2))},
  };
  for (const P256Code code : codes_here()) {
    CAPTURE(static_cast<int>(code));
    for (const Case& one : cases) {
      CAPTURE(std::string(one.what));
      EXPECT_EQ(verify(code, key, hash, one.signature) == 0, one.good);
    }
    EXPECT_NE(verify(code, key, sha256("another message"), good), 0);
    Key other_key("2");
    EXPECT_NE(verify(code, other_key, hash, good), 0);
  }
}

TEST_CASE("hashes that make the two halves of a check meet let no signature through") {
  const Number secret("519b423d715f8b581f4fa8ee59f4771a5b44c8130b4e3eacca54a56dda72b464");
  Key key("519b423d715f8b581f4fa8ee59f4771a5b44c8130b4e3eacca54a56dda72b464");
  const Number order(kOrder), r("f3ac8061b514795b8843e3d6629527ed2afd6b1f6a555a7acabb5e6f79c8c2ac"), s("7");
  // The check adds (e / s) G and (r / s) Q. With e = r d they are one point; with e = -r d their sum is at infinity.
  Number same, opposite;
  REQUIRE(mbedtls_mpi_mul_mpi(&same.raw, &r.raw, &secret.raw) == 0);
  REQUIRE(mbedtls_mpi_mod_mpi(&same.raw, &same.raw, &order.raw) == 0);
  REQUIRE(mbedtls_mpi_sub_mpi(&opposite.raw, &order.raw, &same.raw) == 0);
  for (const P256Code code : codes_here()) {
    CAPTURE(static_cast<int>(code));
    EXPECT_EQ(verify(code, key, same.bytes(), signature_of(r, s)), MBEDTLS_ERR_ECP_VERIFY_FAILED);
    EXPECT_EQ(verify(code, key, opposite.bytes(), signature_of(r, s)), MBEDTLS_ERR_ECP_VERIFY_FAILED);
    EXPECT_EQ(verify(code, key, Bytes(32, '\0'), signature_of(r, s)), MBEDTLS_ERR_ECP_VERIFY_FAILED);
  }
}

TEST_CASE("both codes say the same of random signatures, whole and damaged") {
  if (codes_here().size() < 2) return;
  Rng rng(257);
  for (int round = 0; round < 40; ++round) {
    Key key(random_hex(rng, 31));
    const Bytes hash = round == 0 ? Bytes(32, '\xff') : sha256(random_hex(rng));  // the first exceeds the order
    Bytes signature = sign(P256Code::Nettle, key, hash);
    REQUIRE_EQ(signature, sign(P256Code::Mbedtls, key, hash));
    REQUIRE_EQ(verify(P256Code::Nettle, key, hash, signature), 0);
    signature[rng.below(signature.size())] ^= static_cast<char>(1 << rng.below(8));
    CAPTURE(to_hex(signature));
    REQUIRE_EQ(verify(P256Code::Nettle, key, hash, signature), verify(P256Code::Mbedtls, key, hash, signature));
  }
}

TEST_CASE("a signature that was good is so again, and for no other key or hash") {
  Rng rng(258);
  Key key(random_hex(rng, 31));
  Key other(random_hex(rng, 31));
  Key mirrored;  // the same X
  REQUIRE(mbedtls_ecp_copy(&mirrored.raw.Q, &key.raw.Q) == 0);
  REQUIRE(mbedtls_mpi_sub_mpi(&mirrored.raw.Q.Y, &key.raw.grp.P, &key.raw.Q.Y) == 0);
  const Bytes hash = sha256("a certificate");
  for (const P256Code code : codes_here()) {
    const Bytes signature = sign(code, key, hash);
    for (int round = 0; round < 2; ++round) {
      EXPECT_EQ(verify(code, key, hash, signature), 0);
      EXPECT_NE(verify(code, other, hash, signature), 0);
      EXPECT_NE(verify(code, mirrored, hash, signature), 0);
      EXPECT_NE(verify(code, key, sha256("another one"), signature), 0);
      EXPECT_NE(verify(code, key, hash, sign(code, other, hash)), 0);
    }
  }
}

TEST_CASE("SHA-256 and SHA-224 of a message are mbedTLS's own however it is cut, whichever code takes each piece") {
  Rng rng(259);
  const std::vector<P256Code> codes = codes_here();
  for (std::size_t size = 0; size < 600; ++size) {
    const Bytes message = from_hex(random_hex(rng, size));
    const int is224 = size % 7 == 0 ? 1 : 0;
    const Chosen first(codes[rng.below(codes.size())]);
    psa_hash_operation_t context = psa_hash_operation_init(), copy = psa_hash_operation_init();
    REQUIRE(psa_hash_setup(&context, is224 != 0 ? PSA_ALG_SHA_224 : PSA_ALG_SHA_256) == 0);
    for (ByteView rest = message; !rest.empty();) {
      const Chosen chosen(codes[rng.below(codes.size())]);
      const ByteView piece = rest.substr(0, rng.below(200));
      REQUIRE(psa_hash_update(&context, mbedtls_bytes(piece), piece.size()) == 0);
      rest.remove_prefix(piece.size());
    }
    std::array<unsigned char, kSha256Bytes> in_pieces{}, at_once{};
    std::size_t written = 0;
    REQUIRE(psa_hash_clone(&context, &copy) == 0);
    REQUIRE(psa_hash_abort(&context) == 0);
    REQUIRE(psa_hash_finish(&copy, in_pieces.data(), is224 != 0 ? 28 : kSha256Bytes, &written) == 0);
    REQUIRE(mbedtls_sha256(mbedtls_bytes(message), message.size(), at_once.data(), is224) == 0);  // bypasses the driver
    CAPTURE(size);
    REQUIRE(in_pieces == at_once);
  }
}

TEST_CASE("openssl makes the same secrets and takes our signatures, and we take its") {
  Loop loop("test");
  OpensslFiles files;
  const auto run = [&loop](std::vector<std::string> arguments) {
    OpensslProcess openssl(loop, std::move(arguments));
    const int status = openssl.finish(loop);
    CAPTURE(openssl.at.received);
    REQUIRE_EQ(status, 0);
  };
  for (int round = 0; round < 5; ++round) {
    const Bytes ours_pem = make_key_pem(), theirs_pem = make_key_pem();
    const auto ours = std::move(parse_private_key(ours_pem)).value(), theirs = std::move(parse_private_key(theirs_pem)).value();
    const std::string ours_path = files.put("ours.key", ours_pem), theirs_path = files.put("theirs.key", theirs_pem);
    const Bytes hash = sha256(ours_pem);
    const std::string hash_path = files.put("hash", hash), secret_path = files.dir.path() + "/secret";
    run({"pkey", "-in", theirs_path, "-pubout", "-out", files.dir.path() + "/theirs.pub"});
    run({"pkeyutl", "-derive", "-inkey", ours_path, "-peerkey", files.dir.path() + "/theirs.pub", "-out", secret_path});
    Point peer;
    Number secret;
    REQUIRE(mbedtls_ecp_copy(&peer.raw, &mbedtls_pk_ec(*theirs->get())->Q) == 0);
    REQUIRE(mbedtls_mpi_copy(&secret.raw, &mbedtls_pk_ec(*ours->get())->d) == 0);
    Key mine(to_hex(secret.bytes()));
    EXPECT_EQ(multiply(p256_code(), secret, peer), to_hex(*read_file(secret_path, ByteCount(64))));
    const std::string signature_path = files.dir.path() + "/signature";
    run({"pkeyutl", "-sign", "-inkey", ours_path, "-in", hash_path, "-out", signature_path});
    const Bytes signature = *read_file(signature_path, ByteCount(128));
    EXPECT_EQ(verify(p256_code(), mine, hash, signature), 0);
    const std::string own_path = files.put("own", sign(p256_code(), mine, hash));
    run({"pkeyutl", "-verify", "-inkey", ours_path, "-in", hash_path, "-sigfile", own_path});
  }
}

}  // namespace mesh::net::p256_test
