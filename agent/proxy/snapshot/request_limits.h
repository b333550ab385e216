// The compiled RateLimits of a service-defaults entry. limits/request_rates.h enforces them.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "model/routing/config_entry.h"
#include "model/routing/http_match.h"

namespace mesh::proxy {

struct RequestRate {
  double per_second = 0;    // more than 0
  std::uint32_t burst = 0;  // at least 1: of one caller, at once
};

// The limits of one service. Immutable; any thread.
class RequestLimits {
 public:
  struct Limit {
    std::string paths;  // for people: "/search*"
    RequestRate rate;
    bool per_caller = false;  // each has so many
    // Whose requests count together.
    [[nodiscard]] std::string name(const std::string& caller) const {
      return per_caller ? paths + " from " + caller : paths;
    }
  };
  explicit RequestLimits(const model::RateLimitLevel& declared);

  // Null: there is none. path: as model::normal_path() gives it.
  [[nodiscard]] const Limit* find(std::string_view path) const;
  [[nodiscard]] bool has_routes() const { return !routes_.empty(); }
  // Of requests with any path.
  [[nodiscard]] std::vector<const Limit*> all() const;

  friend bool operator==(const RequestLimits& a, const RequestLimits& b) {
    return a.declared_ == b.declared_;
  }

 private:
  model::RateLimitLevel declared_;
  std::vector<std::pair<model::HttpMatcher, Limit>> routes_;
  std::optional<Limit> others_;
};

// "10 requests a second, 20 at once, with the path /search*".
[[nodiscard]] std::string describe(const RequestLimits::Limit& limit);

}  // namespace mesh::proxy
