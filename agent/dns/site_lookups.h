// Reverse lookups of addresses that both the catalog and the site's DNS may name. Kerberos and host-based
// access rules depend on the site's record, so it wins. The catalog's response is the fallback.
//
// The wait is shorter than a client's timeout. After a lookup has waited in vain, further ones for that name
// wait only briefly, which limits the cost of a dead recursor and of one that forwards the query back.
// Loop thread.
#pragma once

#include <map>
#include <string>
#include <utility>

#include "agent/dns/forwarder.h"
#include "agent/dns/settings.h"

namespace mesh::dns {

inline constexpr std::size_t kSiteLookupsMax = 1024;  // also the number of remembered failures
inline constexpr Duration kSiteWait = seconds(3);     // enough to pass over one dead recursor
inline constexpr Duration kSiteRetryWait = milliseconds(250);
inline constexpr Duration kSiteFailureMemory = minutes(1);

class SiteLookups {
 public:
  struct Request {
    Bytes query;  // well-formed
    bool over_tcp = false;
    Bytes catalog_reply;
    Counter catalog_replies;  // counts that reply if it is sent
    std::shared_ptr<const Settings> settings;
    UniqueFunction<void(Bytes)> on_reply;  // never called from inside ask()
  };

  explicit SiteLookups(net::Loop& loop) : loop_(loop) {}

  [[nodiscard]] bool full() const { return pending_.size() >= kSiteLookupsMax; }
  // Responds even if the forwarder is destroyed meanwhile. The forwarder must not run after this object.
  void ask(Forwarder& forwarder, Request request);

 private:
  using Key = std::pair<MonoTime, std::uint64_t>;  // deadline and serial number
  struct Pending {
    Request request;
    MonoTime started;
    std::optional<Bytes> stale;  // the site's last response
  };

  void on_forwarded(const Key& key, const Result<Bytes>& reply);
  void finish(const Key& key, std::optional<Bytes> site_reply);
  void remember_failure(const Pending& pending);
  void expire();

  net::Loop& loop_;
  std::uint64_t serial_ = 0;
  std::map<Key, Pending> pending_;
  std::map<std::string, MonoTime> failed_at_;  // by name, in lower case
  net::Timer timer_{loop_, [this] { expire(); }};
};

}  // namespace mesh::dns
