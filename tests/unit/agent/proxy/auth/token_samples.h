// Tokens as identity providers make them: signed by OpenSSL 3.0 (python3-cryptography), with the public halves of the keys. More are made
// here, by an Ed25519 key, with whatever header and claims a test wants.
#pragma once

#include <nettle/eddsa.h>

#include <string>
#include <string_view>

#include "base/text/base64.h"
#include "base/bytes.h"

namespace mesh::proxy::tokens {

struct Sample {
  const char* algorithm;
  const char* token;
};

// Their claims.
inline constexpr std::string_view kClaims =
    R"({"iss":"https://issuer.test","aud":["db","other"],"sub":"ann","exp":4102444800,"roles":["admin","writer"],"realm":{"team":"blue"}})";

inline constexpr Sample kSamples[] = {
    {"RS256",
     "eyJhbGciOiJSUzI1NiIsImtpZCI6InJzYSIsInR5cCI6IkpXVCJ9.eyJpc3MiOiJodHRwczovL2lzc3Vlci50ZXN0IiwiYXVkIjpbImRiIiwib3RoZXIiXSw"
     "ic3ViIjoiYW5uIiwiZXhwIjo0MTAyNDQ0ODAwLCJyb2xlcyI6WyJhZG1pbiIsIndyaXRlciJdLCJyZWFsbSI6eyJ0ZWFtIjoiYmx1ZSJ9fQ.BK2syQ1exe8Q"
     "M0uK3LlF7pzHkO0TQyUQ3I1WvN-UVjNMH_ShKORZrmlQMeldttwoCMpeO0iA2-8wlKnqQsQYPPav6Yrl43b7axxAhvEVIpD_Mo9s5FAEKeF4jw-Ibk1S4dl0"
     "DdckZ6oaPu7tlTAKJqa4YuJfLd-a8zJhvH-1TK6ghFJ2Suz1BwF1kyc2e9hYEMOGRZKuC-FOYHL_7J1BbcIZNsaPb8aD340IFr_48fs6MJ4XBaJZUd0tG9z0"
     "lMhfwdUXAu7Szkp7akM4pnJkL-NZ_hzD2XfbBlH6M-ZldPgndSqWl-QGWy9qA2zgqMIuzDHgl6zT0KuvxYSFm7Aa7g"},
    {"RS384",
     "eyJhbGciOiJSUzM4NCIsImtpZCI6InJzYSIsInR5cCI6IkpXVCJ9.eyJpc3MiOiJodHRwczovL2lzc3Vlci50ZXN0IiwiYXVkIjpbImRiIiwib3RoZXIiXSw"
     "ic3ViIjoiYW5uIiwiZXhwIjo0MTAyNDQ0ODAwLCJyb2xlcyI6WyJhZG1pbiIsIndyaXRlciJdLCJyZWFsbSI6eyJ0ZWFtIjoiYmx1ZSJ9fQ.OZS8inlxneGp"
     "Hahln6dSbEs8JPMJRZB3JO5wwkppvugQUxPBp4vLeGzK7Au82f3-mrLeplpcqw8oQwIw-6ELUo5lJqfODFzcMUGKOoRV6q3wVVEsMFjRRa3egoAl6uU9_-ME"
     "qsJP7qjtFpKMbO8lv1aQBIWQeB9_1xE5hRja_bhlUAFCBYeOdzsgPZYthW6tPq4oaTVEjP3xJJ6T9Bt5ckFydYrj-I4DDH8--Oq3JkoGbI50pr98NHwiqAPn"
     "eEt2a4gKpBx9PqRKgINrik2f8ZmPRS6d3XOLvssvPA8zECZaTrq82pVh04WEFB9SFpim3MovE9kNheFVLLVkXT9ulQ"},
    {"RS512",
     "eyJhbGciOiJSUzUxMiIsImtpZCI6InJzYSIsInR5cCI6IkpXVCJ9.eyJpc3MiOiJodHRwczovL2lzc3Vlci50ZXN0IiwiYXVkIjpbImRiIiwib3RoZXIiXSw"
     "ic3ViIjoiYW5uIiwiZXhwIjo0MTAyNDQ0ODAwLCJyb2xlcyI6WyJhZG1pbiIsIndyaXRlciJdLCJyZWFsbSI6eyJ0ZWFtIjoiYmx1ZSJ9fQ.OPlTueX-Q9iZ"
     "FzX4CEk1Xhihrkmx-cYIsbFK7QrZHmlvfxgGihm3p7r8hFQ2cT7_jf-uL-IrGT_qfI4yKcUImc6uYbsq5dDWJ-K1p_VOhLXS4uId3222hjVeH4Mc8xMHv93Y"
     "K2dzqrQhE7Q2FNaUeGIKPqRx9sd1H5hR5hrXdwazV0XrbFpQ4RlXNklpJWV1m66hk29FwhXqsmLqYNqL-P6H6TrM2jJuUVI2ueVYJ_3V50lMZ1u0C8wFv-H9"
     "iNb9KgdnghpWpgkuRdQhdtEL1qNPr7KG27xx9Xr-fLi6Kbu0uWS2fE9l6oqc_PFk_Pz4OQtDIRZIBhj0N8gPIdANeA"},
    {"PS256",
     "eyJhbGciOiJQUzI1NiIsImtpZCI6InJzYSIsInR5cCI6IkpXVCJ9.eyJpc3MiOiJodHRwczovL2lzc3Vlci50ZXN0IiwiYXVkIjpbImRiIiwib3RoZXIiXSw"
     "ic3ViIjoiYW5uIiwiZXhwIjo0MTAyNDQ0ODAwLCJyb2xlcyI6WyJhZG1pbiIsIndyaXRlciJdLCJyZWFsbSI6eyJ0ZWFtIjoiYmx1ZSJ9fQ.NyXwMCQBmA8u"
     "ft-vpAqHh8_A3BT3pVkhA2tYvoeUoHjLrYE4ZOWLXQEkOMAOkuFZ25Mun3e8KPBErcL9PVsleTuvbtBgdPMbTGnoMJK9dwXctFdP_ENe8Xa8TewlcTZXnCir"
     "6s8Bx79ILtBTuCbVoAkex3ewzn5bZgxgK0syQZ4O2Jh9tMtbGRI2yWQ3wMwBaoMGkqmGK1tXaKyxNOCYW-uanINl3xX7mKePOu4APaZMoNA443G6Uf2gmXC2"
     "VKCIqD3i0XG87sL93yR90yGuWmmMeUceqxUa2NuqEsLEWPnH73buQ1NrXPQADedYDwaPKDgn-Uyuualv-TaAP-ISqg"},
    {"ES256",
     "eyJhbGciOiJFUzI1NiIsImtpZCI6InAyNTYiLCJ0eXAiOiJKV1QifQ.eyJpc3MiOiJodHRwczovL2lzc3Vlci50ZXN0IiwiYXVkIjpbImRiIiwib3RoZXIiX"
     "Swic3ViIjoiYW5uIiwiZXhwIjo0MTAyNDQ0ODAwLCJyb2xlcyI6WyJhZG1pbiIsIndyaXRlciJdLCJyZWFsbSI6eyJ0ZWFtIjoiYmx1ZSJ9fQ.ZdUcyjaJ6A"
     "qqsrebqXyi-uCuWH8n6qmv94nrHkbhj4mI9KP3lovuvVwGn8879nFusQUaLqon3F6LnzTxeF5sSQ"},
    {"ES384",
     "eyJhbGciOiJFUzM4NCIsImtpZCI6InAzODQiLCJ0eXAiOiJKV1QifQ.eyJpc3MiOiJodHRwczovL2lzc3Vlci50ZXN0IiwiYXVkIjpbImRiIiwib3RoZXIiX"
     "Swic3ViIjoiYW5uIiwiZXhwIjo0MTAyNDQ0ODAwLCJyb2xlcyI6WyJhZG1pbiIsIndyaXRlciJdLCJyZWFsbSI6eyJ0ZWFtIjoiYmx1ZSJ9fQ.9t9AlXSNoO"
     "UkaEKdPl57f1s_HojJ00BE7EVy-byHOAOpMBM7yirHoku_mIIUHuBzXDs9F8ih9wPTdYJnttOqFlDPdGJ3uDaIpRRltcBbi6An0pReF74MNmjPbWlY1xzs"},
};

// The keys of kSamples, as members of a list.
inline constexpr std::string_view kKeys =
    R"({"kty":"RSA","kid":"rsa","use":"sig","n":"lv4WsJzdzCXehEi8wRKOHUqzWKYzWQTE6UkqaTw7GVkHnMqblU7N1ibs-8zbtnFEDHpi)"
    R"(ANXTI0BwGECOXxY_s_J1oFwGlhEjp3FWCkGTc00nG2eddDU5wkkWiRo2q3vreqz-Vidk19b7nxVBPlUOo02JzEiTMo3MuWeWeJzZlZBMVRfH1s)"
    R"(QIwT0tcvxqd--aOTfuJd5IbNH3cgZJcWKcLR9a1WhdQyYifplUXTNeBbFlw6697JJXqcTiDRN4TgrFAuv81bVm8xyd3bgHec1ZZtU2iZTOyW3m)"
    R"(lxoT6qOSx6HuN3KCGIGOHjURS5-PdSpfsuh72_fwx-PruoZ3wzvGRw","e":"AQAB"},{"kty":"EC","kid":"p256","crv":"P-256","x")"
    R"(:"8Xwpu1kPg1IwuMbDhFtHsRaZgJfoPCYa6h9B3NgO7XA","y":"nQf3d7ukPFy1J6nrrKjnBtj1i-T_d9skAnHYrcabiMM"},{"kty":"EC",)"
    R"("kid":"p384","crv":"P-384","x":"MaKvL8MhtSKkfG39k02_BX5crzl3eqRDYx2p_LnYhGORX6QZoD8HmXqqhrTw2WzT","y":"iPoNv8a)"
    R"(blcv6zkNC300lsU48QVgmWA02AEUDuBYqVcpjtgNb8QMdyuW1B73gWrxx"})";

inline constexpr std::string_view kSeed = "thirty-two bytes that are secret";

// The public half of the key of signed_token(), as a member of `keys`.
inline std::string ed25519_key(std::string_view id = "ed") {
  std::uint8_t point[ED25519_KEY_SIZE];
  ed25519_sha512_public_key(point, reinterpret_cast<const std::uint8_t*>(kSeed.data()));
  return R"({"kty":"OKP","crv":"Ed25519","kid":")" + std::string(id) + R"(","x":")" + base64url_encode({reinterpret_cast<const char*>(point), sizeof point}) + "\"}";
}

inline std::string key_set() { return R"({"keys":[)" + std::string(kKeys) + "," + ed25519_key() + "]}"; }

inline std::string signed_token(std::string_view claims = kClaims, std::string_view header = R"({"alg":"EdDSA","kid":"ed"})") {
  const std::string text = base64url_encode(header) + "." + base64url_encode(claims);
  const auto* const seed = reinterpret_cast<const std::uint8_t*>(kSeed.data());
  std::uint8_t point[ED25519_KEY_SIZE], signature[ED25519_SIGNATURE_SIZE];
  ed25519_sha512_public_key(point, seed);
  ed25519_sha512_sign(point, seed, text.size(), reinterpret_cast<const std::uint8_t*>(text.data()), signature);
  return text + "." + base64url_encode({reinterpret_cast<const char*>(signature), sizeof signature});
}

}  // namespace mesh::proxy::tokens
