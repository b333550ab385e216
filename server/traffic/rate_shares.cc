#include "server/traffic/rate_shares.h"

#include <algorithm>
#include <cmath>
#include <limits>
#include <vector>

#include "model/names.h"

namespace mesh::server {

namespace {

constexpr double kEqualMin = 1e-6;
constexpr double kWantedMax = 1e9;

bool is_good(const model::RateNeed& need) {
  const auto within = [](double value, double max) { return value >= 0 && value <= max; };  // not for NaN
  return within(need.wanted, kWantedMax) && within(need.held, 1) && within(need.equal, 1);
}

}  // namespace

Result<double> RateShares::take(const std::string& host, const model::RateNeed& need, MonoTime now) {
  if (need.service.size() + need.limit.size() > kNameBytesMax) return error(Code::Invalid, "the rate limit name is longer than {} bytes", kNameBytesMax);
  if (!is_good(need)) return error(Code::Invalid, "rate limit {} of {}: shares must be from 0 to 1", need.limit.substr(0, 64), need.service.substr(0, 64));
  forget_silent(now);
  const std::string name = model::fold_name(need.service) + ' ' + need.limit;
  if (need.wanted == 0) {
    give_back(name, host, now);
    return model::kRateReserve * need.equal;
  }
  const auto known = limits_.find(name);
  if (known == limits_.end() || !known->second.holders.contains(host)) MESH_TRY_STATUS(check_room(host));
  Limit& limit = known == limits_.end() ? limits_[name] : known->second;
  const auto [place, fresh] = limit.holders.try_emplace(host);
  Holder& holder = place->second;
  if (fresh) ++of_host_[host], ++holders_;
  limit.given += need.held - counted(limit, holder);
  holder = {need.wanted, std::max(need.equal, kEqualMin), need.held, now};
  if (now - limit.planned_at >= kPlanEvery) plan(limit, now);
  const double part = decide(limit, holder, now);
  limit.given += part - holder.given;
  return holder.given = part;
}

Status RateShares::check_room(const std::string& host) const {
  if (holders_ >= kHoldersMax) return error(Code::Overloaded, "the leader has reached its limit of {} rate limit shares", holders_);
  const auto known = of_host_.find(host);
  if (known == of_host_.end() || known->second < kOfHostMax) return {};
  return error(Code::Overloaded, "the host has reached its limit of {} rate limit shares", known->second);
}

double RateShares::decide(const Limit& limit, const Holder& holder, MonoTime now) const {
  if (now - began_ < kLearn) return holder.given;
  const double due = std::min(holder.wanted, limit.most * holder.equal) + limit.spare * holder.equal;
  const double free = 1 - limit.reserve - (limit.given - holder.given);
  return std::min(1.0, std::max(std::min(due, free), model::kRateReserve * holder.equal));
}

void RateShares::give_back(const std::string& name, const std::string& host, MonoTime now) {
  const auto limit = limits_.find(name);
  if (limit == limits_.end()) return;
  const auto holder = limit->second.holders.find(host);
  if (holder == limit->second.holders.end()) return;
  limit->second.given -= counted(limit->second, holder->second);
  limit->second.holders.erase(holder);
  forget(host);
  if (limit->second.holders.empty()) limits_.erase(limit);
  else if (now - limit->second.planned_at >= kPlanEvery) plan(limit->second, now);
}

void RateShares::forget(const std::string& host) {
  --holders_;
  const auto count = of_host_.find(host);
  if (--count->second == 0) of_host_.erase(count);
}

// What of it is in Limit::given: that was added up when the limit was planned.
double RateShares::counted(const Limit& limit, const Holder& holder) { return model::part_in_force(holder.given, holder.equal, limit.planned_at - holder.given_at); }

void RateShares::forget_silent(MonoTime now) {
  if (now - looked_at_ < model::kRatePartEnds) return;
  looked_at_ = now;
  for (auto& [name, limit] : limits_) plan(limit, now);
  std::erase_if(limits_, [](const auto& entry) { return entry.second.holders.empty(); });
}

// Who was not heard of for so long has an equal part, or is gone.
void RateShares::plan(Limit& limit, MonoTime now) {
  std::erase_if(limit.holders, [this, now](const auto& entry) {
    const bool silent = now - entry.second.given_at >= model::kRatePartEnds;
    if (silent) forget(entry.first);
    return silent;
  });
  limit.planned_at = now;
  limit.given = 0;
  double known = 0;
  for (auto& [host, holder] : limit.holders) {
    limit.given += model::part_in_force(holder.given, holder.equal, now - holder.given_at);
    known += holder.equal;
  }
  limit.reserve = model::kRateReserve * std::max(0.0, 1 - known);
  share_out(limit);
}

void RateShares::share_out(Limit& limit) {
  std::vector<const Holder*> by_need;
  double instances = 0;
  for (const auto& [host, holder] : limit.holders) {
    by_need.push_back(&holder);
    instances += holder.equal;
  }
  std::sort(by_need.begin(), by_need.end(), [](const Holder* a, const Holder* b) { return a->wanted * b->equal < b->wanted * a->equal; });
  double left = 1 - limit.reserve;
  const double all = instances;
  limit.spare = 0;
  for (const Holder* holder : by_need) {
    limit.most = left / instances;
    if (holder->wanted > limit.most * holder->equal) return;
    left -= holder->wanted;
    instances -= holder->equal;
  }
  limit.most = std::numeric_limits<double>::max();
  limit.spare = all == 0 ? 0 : left / all;
}

}  // namespace mesh::server
