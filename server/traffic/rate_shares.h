// Who has which part of a rate limit that holds over all instances of a service (model/routing/rate_share.h). A core: time is an argument.
//
// Hosts tell each second how much they are asked for. Who is asked for little gets that, the others the same for each instance of theirs
// (max-min fairness); what nobody asks for is shared by instances, so that a host can grow. A host gets more only once others have been
// told that they have less: together they never have more than the limit, while one leader gives the parts.
//
// A leader that has just begun knows nobody's part: for kLearn it confirms what hosts hold.
// Limits: kHoldersMax parts, kOfHostMax of them one host's; kNameBytesMax of a service and its limit. One thread.
#pragma once

#include <cstddef>
#include <map>
#include <string>

#include "base/result.h"
#include "base/time.h"
#include "model/routing/rate_share.h"

namespace mesh::server {

class RateShares {
 public:
  static constexpr Duration kLearn = 2 * model::kRateReportEvery;
  static constexpr Duration kPlanEvery = milliseconds(200);
  static constexpr std::size_t kHoldersMax = 128 * 1024;
  static constexpr std::size_t kOfHostMax = model::kRateNeedsMax;
  static constexpr std::size_t kNameBytesMax = 1024;

  explicit RateShares(MonoTime began) : began_(began) {}

  // The host's part from now on. Errors: Invalid, Overloaded.
  [[nodiscard]] Result<double> take(const std::string& host, const model::RateNeed& need, MonoTime now);
  // Parts that are given.
  [[nodiscard]] std::size_t size() const { return holders_; }

 private:
  struct Holder {
    double wanted = 0;
    double equal = 0;
    double given = 0;    // now, since it may be less than what it was given
    MonoTime given_at{};
  };
  struct Limit {
    std::map<std::string, Holder> holders;  // by host
    double given = 0;                       // to all of them
    double reserve = 0;                     // for the others
    // As planned last: a host gets what it wants, at most `most` for an instance, and `spare` beside. An instance is 1 of Holder::equal.
    double most = 0;
    double spare = 0;
    MonoTime planned_at{};
  };

  [[nodiscard]] Status check_room(const std::string& host) const;
  void forget(const std::string& host);
  [[nodiscard]] static double counted(const Limit& limit, const Holder& holder);
  void give_back(const std::string& name, const std::string& host, MonoTime now);
  void plan(Limit& limit, MonoTime now);
  void forget_silent(MonoTime now);
  static void share_out(Limit& limit);
  [[nodiscard]] double decide(const Limit& limit, const Holder& holder, MonoTime now) const;

  MonoTime began_;
  std::map<std::string, Limit> limits_;  // by service and name
  std::size_t holders_ = 0;
  std::map<std::string, std::size_t> of_host_;  // parts
  MonoTime looked_at_{};  // for limits that nobody asks for any more
};

}  // namespace mesh::server
