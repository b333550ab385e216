#include "cli/login/saved_address.h"

#include <fmt/ranges.h>

#include <filesystem>
#include <set>

#include "base/clock.h"
#include "cli/invocation.h"
#include "cli/login/saved_login.h"
#include "cli/output.h"

namespace mesh::cli {
namespace {

constexpr std::string_view kSavedScheme = "https://";

struct SavedAddresses {
  std::set<std::string> all;
  std::set<std::string> live;  // not known to have expired
};

// A file's name is its escaped address. Reading it under that address checks its owner.
SavedAddresses saved_https_addresses() {
  SavedAddresses addresses;
  const auto folder = saved_login_path("");
  if (!folder.ok()) return addresses;
  std::error_code failure;
  for (std::filesystem::directory_iterator file(*folder, failure), end; !failure && file != end;
       file.increment(failure)) {
    const auto address = net::percent_decode(file->path().filename().string());
    if (!address.ok() || !address->starts_with(kSavedScheme) || address->ends_with(".tmp")) continue;
    const auto login = read_saved_login(*address);
    if (login.ok() && !*login) continue;
    addresses.all.insert(*address);
    if (!login.ok() || wall_now() < (*login)->expires_at) addresses.live.insert(*address);
  }
  return addresses;
}

}  // namespace

bool has_https_login() { return !saved_https_addresses().all.empty(); }

std::string given_address(const Invocation& run) {
  return run.flag("address", environment_value("MESHD_HTTP_ADDR"));
}

MapOf<std::string> connection_flags(const Invocation& run, const std::string& agent) {
  MapOf<std::string> flags;
  if (!agent.starts_with(kSavedScheme)) return flags;
  for (const HttpsFlag& flag : kHttpsFlags) {
    const std::string value = run.flag(flag.name, environment_value(flag.variable));
    if (value.empty()) continue;
    std::error_code failure;
    const bool is_file = flag.setting != &HttpsSettings::server_name;
    flags.emplace(flag.name, is_file ? std::filesystem::absolute(value, failure).string() : value);
  }
  return flags;
}

Status use_saved_address(Invocation& run) {
  if (given_address(run).empty()) {
    const SavedAddresses saved = saved_https_addresses();
    const std::set<std::string>& addresses = saved.live.empty() ? saved.all : saved.live;
    if (addresses.empty()) return {};
    if (addresses.size() > 1)
      return error(Code::Invalid, "you are signed in at several addresses; select one with --address: {}",
                   printable(fmt::to_string(fmt::join(addresses, ", "))));
    if (saved.all.size() > 1)
      print_warnings({fmt::format("using {}, because your other logins have expired", *addresses.begin())});
    run.set_flag("address", *addresses.begin());
  }
  const auto url = net::HttpUrl::parse(given_address(run), net::HttpUrl::Schemes::HttpAndHttps);
  if (!url.ok() || !url->tls) return {};
  const auto login = read_saved_login(url->origin());
  if (!login.ok() || !*login) return {};
  for (const HttpsFlag& flag : kHttpsFlags) {
    const auto saved = (*login)->flags.find(std::string(flag.name));
    if (saved != (*login)->flags.end() && !run.has(flag.name) && environment_value(flag.variable).empty())
      run.set_flag(flag.name, saved->second);
  }
  return {};
}

}  // namespace mesh::cli
