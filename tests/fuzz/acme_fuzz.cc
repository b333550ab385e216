// A CA's responses, one per line: STATUS, RETRY-AFTER and BODY, separated by tabs. A tilde in a body is a
// line break.
#include <algorithm>

#include "base/check.h"
#include "base/text/integer.h"
#include "base/text/scan.h"
#include "net/crypto/crypto.h"
#include "server/acme/schedule.h"

namespace acme_fuzz {

using namespace mesh;
using namespace mesh::server;

constexpr WallTime kNow(hours(500'000));

net::HttpResponse response_of(std::string_view line) {
  net::HttpResponse response;
  response.status = parse_integer<std::uint16_t>(take_until(line, '\t')).value_or(200);
  response.headers.add("retry-after", take_until(line, '\t'));
  response.headers.add("location", "https://ca/object");
  if (response.status != 204) response.headers.add("replay-nonce", "nonce");
  response.body = line;
  std::ranges::replace(response.body, '~', '\n');
  return response;
}

void check_outcome(const AcmeClient::Action& action) {
  model::AcmeState state{.issued = model::AcmeIssued{.obtained_at = kNow, .not_after = kNow + hours(90)}};
  if (const auto* failed = std::get_if<AcmeClient::Failed>(&action)) {
    record_acme_failure(state, *failed, kNow);
    CHECK(state.retry_at > kNow && state.retry_at <= kNow + kAcmeRetryAfterMax && !state.error.empty());
  } else if (const auto* advice = std::get_if<AcmeClient::Advised>(&action);
             advice != nullptr && advice->window) {
    const WallTime time = advised_renewal(*state.issued, *advice->window);
    CHECK(time > kNow && time < state.issued->not_after);
  }
}

void converse(std::string_view text, bool advice_only) {
  static const AcmeAccountKey kAccount = AcmeAccountKey::derive("fuzz").value();
  static const Bytes kKey = net::make_key_pem();
  AcmeClient client({.host = "shop.test",
                     .issuer = {.directory = "https://ca/dir"},
                     .account = kAccount,
                     .challenges = {model::AcmeChallengeType::Http},
                     .key_pem = kKey,
                     .certificate_id = "a.b",
                     .advice_only = advice_only});
  AcmeClient::Action action = client.proceed();
  for (;;) {
    if (const auto* send = std::get_if<AcmeClient::Send>(&action)) {
      CHECK(send->url.tls && send->url.target.find_first_of(" \r\n") == std::string::npos);
      if (text.empty()) return;
      action = client.on_response(response_of(take_until(text, '\n')), kNow);
    } else if (std::holds_alternative<AcmeClient::Sleep>(action) ||
               std::holds_alternative<AcmeClient::SaveOrder>(action) ||
               std::holds_alternative<AcmeClient::PublishChallenge>(action)) {
      CHECK(client.order().key_authorization.find_first_of("/ \r\n") == std::string::npos);
      action = client.proceed();
    } else {
      return check_outcome(action);
    }
  }
}

}  // namespace acme_fuzz

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  const std::string_view text(reinterpret_cast<const char*>(data), size);
  for (const bool advice_only : {false, true}) acme_fuzz::converse(text, advice_only);
  return 0;
}
