// Carries out the actions of one AcmeClient: requests, pauses, writes and the DNS hook. Raft loop.
// No callback is called from the constructor or from saved(). Destroying the object cancels it.
#pragma once

#include <memory>
#include <optional>

#include "net/http/client.h"
#include "net/loop/work_queue.h"
#include "server/acme/client.h"
#include "server/acme/dns_hook.h"

namespace mesh::server {

class AcmeAttempt {
 public:
  static constexpr Duration kRequestTimeout = seconds(30);
  static constexpr Duration kReplicationTimeout = seconds(15);  // then the challenge is announced anyway
  static constexpr Duration kPublishTime = seconds(1);          // from a gateway's catalog to its workers

  struct Parts {
    net::Loop& loop;
    std::string dns_hook;               // may be empty
    UniqueFunction<void()> save;        // stores client().order(), then calls saved()
    UniqueFunction<bool()> replicated;  // whether every live gateway has the stored order
    // Gets Certified, Advised or Failed. It must not destroy the attempt.
    UniqueFunction<void(const AcmeClient::Action&)> on_done;
  };
  AcmeAttempt(Parts parts, AcmeClient::Options options);

  void saved();
  [[nodiscard]] const AcmeClient& client() const { return client_; }
  [[nodiscard]] bool has_outcome() const { return has_outcome_; }  // on_done was called
  // Includes the DNS cleanup, which follows on_done.
  [[nodiscard]] bool finished() const { return finished_; }

 private:
  void perform(AcmeClient::Action action);
  void after(Duration time, void (AcmeAttempt::*step)());
  void proceed() { perform(client_.proceed()); }
  void await_gateways();
  void present_record();
  void run_hook(std::string action, UniqueFunction<void(Status)> then);
  void finish(const AcmeClient::Action& outcome);

  Parts parts_;
  AcmeClient client_;
  std::shared_ptr<const net::TrustBundle> roots_;
  bool publishing_ = false;
  bool has_outcome_ = false;
  bool finished_ = false;
  MonoTime replication_deadline_{};
  net::Http1Client http_{parts_.loop};
  std::unique_ptr<net::Http1Call> fetch_;
  std::unique_ptr<DnsHookRun> hook_;
  void (AcmeAttempt::*next_)() = nullptr;
  net::Timer timer_;
  net::WorkQueue disk_;
};

}  // namespace mesh::server
