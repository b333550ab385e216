#include "server/acme/attempt.h"

#include "base/clock.h"
#include "base/telemetry/log.h"
#include "net/tls/system_roots.h"

namespace mesh::server {

AcmeAttempt::AcmeAttempt(Parts parts, AcmeClient::Options options)
    : parts_(std::move(parts)),
      client_(std::move(options)),
      timer_(parts_.loop, [this] { (this->*next_)(); }),
      disk_(parts_.loop.ref(), net::WorkerPool::blocking()) {
  auto load = [pem = client_.options().issuer.ca_certificates] {
    return pem.empty() ? net::load_system_roots() : net::TrustBundle::from_pem({pem}, net::TlsWorld::Outside);
  };
  disk_.run(std::move(load), [this](const Result<std::shared_ptr<const net::TrustBundle>>& roots) {
    if (!roots.ok())
      return finish(AcmeClient::Failed{"cannot load CA certificates: " + roots.error().message, true});
    roots_ = *roots;
    proceed();
  });
}

void AcmeAttempt::perform(AcmeClient::Action action) {
  if (auto* send = std::get_if<AcmeClient::Send>(&action)) {
    auto options =
        net::provider_call(send->url, roots_, parts_.loop.now() + kRequestTimeout, kAcmeResponseBytesMax);
    fetch_ = http_.send(std::move(send->request), std::move(options),
                        [this](const Result<net::HttpResponse>& response) {
                          perform(client_.on_response(response, wall_now()));
                        });
    return;
  }
  fetch_.reset();
  if (const auto* sleep = std::get_if<AcmeClient::Sleep>(&action))
    return after(sleep->time, &AcmeAttempt::proceed);
  publishing_ = std::holds_alternative<AcmeClient::PublishChallenge>(action);
  if (publishing_ || std::holds_alternative<AcmeClient::SaveOrder>(action)) return parts_.save();
  finish(action);
}

void AcmeAttempt::after(Duration time, void (AcmeAttempt::*step)()) {
  next_ = step;
  timer_.start_after(time);
}

void AcmeAttempt::saved() {
  if (!publishing_) return after({}, &AcmeAttempt::proceed);
  replication_deadline_ = parts_.loop.now() + kReplicationTimeout;
  const bool by_dns = client_.order().challenge == model::AcmeChallengeType::Dns;
  after({}, by_dns ? &AcmeAttempt::present_record : &AcmeAttempt::await_gateways);
}

void AcmeAttempt::await_gateways() {
  if (parts_.replicated()) return after(kPublishTime, &AcmeAttempt::proceed);
  if (parts_.loop.now() < replication_deadline_)
    return after(milliseconds(100), &AcmeAttempt::await_gateways);
  LOG_WARN("a gateway has not confirmed an ACME challenge; see 'meshctl rollout'",
           {"host", client_.options().host});
  proceed();
}

void AcmeAttempt::present_record() {
  run_hook("present", [this](const Status& status) {
    if (status.ok()) return proceed();
    finish(AcmeClient::Failed{
        fmt::format("acme.dns_hook {} failed: {}", parts_.dns_hook, status.error().message), true});
  });
}

void AcmeAttempt::run_hook(std::string action, UniqueFunction<void(Status)> then) {
  const DnsHookRun::Options options{parts_.dns_hook, std::move(action), client_.options().host,
                                    client_.order().key_authorization};
  hook_ = std::make_unique<DnsHookRun>(parts_.loop, options, std::move(then));
}

void AcmeAttempt::finish(const AcmeClient::Action& outcome) {
  has_outcome_ = true;
  finished_ = client_.order().challenge != model::AcmeChallengeType::Dns;
  parts_.on_done(outcome);
  if (finished_) return;
  run_hook("cleanup", [this](const Status& status) {
    if (!status.ok())
      LOG_WARN("acme.dns_hook cannot remove a record", {"host", client_.options().host},
               {"why", status.error()});
    finished_ = true;
  });
}

}  // namespace mesh::server
