// A program that runs while a lock is held, and the sessions that locks are held by. Key and flags are those of 'consul lock'
// and of Consul's client library, so that theirs and ours exclude each other.
#include <csignal>
#include <cstdio>
#include <cstdlib>

#include "base/text/time_text.h"
#include "base/text/utf8.h"
#include "cli/child.h"
#include "cli/commands/commands.h"
#include "cli/guard.h"
#include "cli/invocation.h"
#include "cli/output.h"
#include "net/http/client.h"
#include "net/loop/loop.h"
#include "net/loop/signal.h"
#include "net/loop/timer.h"

namespace mesh::cli {
namespace {

constexpr std::string_view kLockKey = "/.lock";                     // below the key that is given
constexpr std::string_view kLockFlags = "3304740253564472344";      // "this key is a lock"
constexpr Duration kTtl = seconds(15);
// Whatever invalidates the session does so after the last successful renewal was sent, and the lock delay begins
// then. Counted from that renewal, the command gets SIGTERM at kLease and SIGKILL before kLockDelay, so no server
// setting matters. The lease covers the renewal interval, a gap of 10 s and the agent's reconnection.
constexpr Duration kRenewEvery = seconds(2);
constexpr Duration kLease = seconds(18);
constexpr Duration kLockDelay = seconds(25);
static_assert(kLease >= kRenewEvery + seconds(10) + seconds(5));
static_assert(kLease + kKillAfter + seconds(2) <= kLockDelay);
static_assert(kLease < 2 * kTtl);  // a session lasts for twice its TTL
constexpr Duration kRenewTimeout = seconds(5);
constexpr Duration kAskAgain = seconds(1);                          // after no answer
constexpr Duration kDelayed = seconds(1);                             // between two tries while nobody has the lock: a lock-delay is on it
constexpr Duration kWaitSlice = seconds(4);                         // so that the session is renewed meanwhile
constexpr Duration kWatchFor = seconds(60);
constexpr std::size_t kSessionNameMax = 200;

void tell_holder(std::string_view text) { std::fputs(fmt::format("meshctl: {}\n", text).c_str(), stderr); }

std::string lock_path(std::string_view key) { return "/v1/kv/" + url_escape(key, "/"); }

// Who holds a key: of the answer to a read of it. Empty: nobody.
Result<std::string> holder_in(const Result<net::HttpResponse>& answer) {
  if (!answer.ok() && answer.error().code == Code::NotFound) return std::string();
  if (!answer.ok()) return answer.error();
  MESH_TRY(entries, parse_json(answer->body).context("while reading the lock holder"));
  if (!entries.is_list() || entries.items().empty()) return std::string();
  return cell(entries.items().front(), "Session");
}

std::string index_of(const net::HttpResponse& answer) { return std::string(answer.headers.get("X-Consul-Index").value_or("1")); }

struct Lock {
  std::string key;
  std::string session;
  MonoTime sure_until;  // the command may run until then, whatever becomes of the servers
  std::string fencing_token{};
};

// --- getting it

Result<std::string> make_session(Client& client, std::string_view key, const std::string& command) {
  const std::string name(cut_text(printable(fmt::format("meshctl lock {}: {}", key, command)), kSessionNameMax));
  const JsonValue body(JsonMembers{{"Name", JsonValue(name)}, {"TTL", JsonValue(format_duration(kTtl))},
                                   {"LockDelay", JsonValue(format_duration(kLockDelay))}});
  MESH_TRY(answer, client.call(net::HttpMethod::Put, "/v1/session/create", json_text(body)));
  MESH_TRY(made, parse_json(answer.body));
  return cell(made, "ID");
}

// Returns when somebody gave it up, or after a while; `longest` at most.
Status wait_for_change(Client& client, const std::string& key, Duration longest) {
  const auto now = client.call(net::HttpMethod::Get, lock_path(key));
  MESH_TRY(holder, holder_in(now));
  if (holder.empty()) {
    client.pause(std::min(kDelayed, longest));
    return {};
  }
  if (now->body.find(kLockFlags) == std::string::npos)
    return error(Code::Precondition, "'{}' is held by session {}, but is not a compatible lock", key, holder);
  const auto later = client.call(net::HttpMethod::Get, fmt::format("{}?index={}&wait={}", lock_path(key), index_of(*now), format_duration(longest)));
  return later.ok() || later.error().code == Code::NotFound ? Status() : Status(later.error());
}

// Asking again will not help.
bool is_final(const Error& error) {
  return error.code == Code::Denied || error.code == Code::Invalid || error.code == Code::NotFound || error.code == Code::Precondition;
}

// An agent that starts anew, or servers without a leader, end no waiting.
Status acquire(Client& client, Lock& lock, std::optional<Duration> patience) {
  const MonoTime begun = client.loop().now();
  const std::string take = fmt::format("{}?acquire={}&flags={}", lock_path(lock.key), lock.session, kLockFlags);
  for (;;) {
    const MonoTime asked = client.loop().now();
    auto answer = client.call(net::HttpMethod::Put, "/v1/session/renew/" + lock.session);
    if (answer.ok()) {
      lock.sure_until = asked + kLease;
      answer = client.call(net::HttpMethod::Put, take);
    }
    if (answer.ok() && answer->body.starts_with("true")) {
      answer = client.call(net::HttpMethod::Get, lock_path(lock.key) + "?consistent");
      if (const auto holder = holder_in(answer); holder.ok() && *holder == lock.session) {
        if (client.loop().now() + kRenewTimeout > lock.sure_until) continue;  // a gap used up the lease
        MESH_TRY(entries, parse_json(answer->body));
        lock.fencing_token = cell(entries.items().front(), "ModifyIndex");
        return {};
      }
    }
    const bool key_too_long = client.last_status() == 414 || client.last_status() == 501;  // 501: for older hosts
    if (!answer.ok() && (key_too_long || is_final(answer.error()))) return answer.error();
    const Duration left = patience ? *patience - (client.loop().now() - begun) : kWaitSlice;
    if (left <= Duration::zero()) return error(Code::Timeout, "could not acquire the lock on '{}' within {}", lock.key, format_duration(*patience));
    const Status waited = answer.ok() ? wait_for_change(client, lock.key, std::min(kWaitSlice, left)) : Status(answer.error());
    if (waited.ok()) continue;
    if (is_final(waited.error())) return waited;
    client.pause(std::min(kAskAgain, left));
  }
}

// --- keeping it

// Renews the session, watches the key, and ends the program when the lock is not surely ours any more.
class Keeper {
 public:
  Keeper(Client& client, Lock lock, const Guard& guard, const Child& child)
      : client_(client), lock_(std::move(lock)), guard_(guard), child_(child),
        renew_(client.loop(), [this] { renew(); }), watch_(client.loop(), [this] { watch("1"); }),
        doubt_(client.loop(), [this] { lose("no server responded in time, so another client may hold it"); }) {
    renew_.start_after(Duration::zero());  // getting the lock may have taken much of the session's time
    watch_.start_after(Duration::zero());
    hold_until(lock_.sure_until);
  }

  [[nodiscard]] bool lost() const { return lost_; }

 private:
  void hold_until(MonoTime end) {
    lock_.sure_until = end;
    doubt_.start_at(end);
    guard_.set_lease_end(end);
    child_.signal(SIGCONT);  // a guard that was stopped ends nothing
  }

  void renew() {
    const MonoTime asked = client_.loop().now();
    renewal_ = client_.begin(net::HttpMethod::Put, "/v1/session/renew/" + lock_.session, kRenewTimeout, [this, asked](const Result<net::HttpResponse>& answer) {
      if (!answer.ok() && answer.error().code == Code::NotFound) return lose("its session was invalidated");
      renew_.start_at(asked + (answer.ok() ? kRenewEvery : kAskAgain));
      if (answer.ok() && !lost_) hold_until(asked + kLease);
    });
  }

  void watch(const std::string& index) {
    const std::string path = fmt::format("{}?consistent&index={}&wait={}", lock_path(lock_.key), index, format_duration(kWatchFor));
    look_ = client_.begin(net::HttpMethod::Get, path, 2 * kWatchFor, [this](const Result<net::HttpResponse>& answer) {
      const Result<std::string> holder = holder_in(answer);
      if (!holder.ok()) return watch_.start_after(kAskAgain);
      if (*holder == lock_.session) return watch(index_of(*answer));
      lose(holder->empty() ? "it was released" : fmt::format("session {} holds it", *holder));
    });
  }

  void lose(std::string_view why) {
    if (std::exchange(lost_, true)) return;
    hold_until(std::min(client_.loop().now(), lock_.sure_until));  // first: a terminal may not take the message
    tell_holder(fmt::format("the lock on '{}' is lost: {}; terminating the command", lock_.key, why));
  }

  Client& client_;
  Lock lock_;
  const Guard& guard_;
  const Child& child_;  // its process
  bool lost_ = false;
  net::Timer renew_, watch_, doubt_;
  std::unique_ptr<net::Http1Call> renewal_, look_;
};

// Runs it to its end. Who asks this process to end means the program; a terminal tells both.
Result<int> run_under(Client& client, const Lock& lock, const std::vector<std::string>& words, bool& lost) {
  const net::SignalWatcher interrupt(client.loop(), SIGINT, [] {});
  const net::SignalWatcher quit(client.loop(), SIGQUIT, [] {});
  setenv("CONSUL_LOCK_HELD", "true", 1);
  setenv("MESHD_FENCING_TOKEN", lock.fencing_token.c_str(), 1);
  MESH_TRY(guard, Guard::start(words, lock.sure_until));
  Child child(client.loop(), guard.pid());
  const net::SignalWatcher terminate(client.loop(), SIGTERM, [&child] { child.signal(SIGTERM); });
  const net::SignalWatcher hang_up(client.loop(), SIGHUP, [&child] { child.signal(SIGHUP); });
  Keeper keeper(client, lock, guard, child);
  while (!child.exit_status()) client.loop().run_until([&child] { return child.exit_status().has_value(); }, hours(1));
  if (child.killed()) guard.kill_orphans();
  lost = keeper.lost() || child.killed();  // the lock-delay is for what may have escaped
  return lost && child.exit_status() == 0 ? static_cast<int>(Exit::Error) : *child.exit_status();
}

// --- giving it up

// Released first: no lock-delay is on what nobody holds when the session ends. The key goes unless somebody has it already.
Status give_up(Client& client, const Lock& lock, bool lost) {
  if (!lost) MESH_TRY_STATUS(client.call(net::HttpMethod::Put, fmt::format("{}?release={}&flags={}", lock_path(lock.key), lock.session, kLockFlags)));
  MESH_TRY_STATUS(client.call(net::HttpMethod::Put, "/v1/session/destroy/" + lock.session));
  const auto entry = client.call(net::HttpMethod::Get, lock_path(lock.key));
  MESH_TRY(holder, holder_in(entry));
  if (lost || !entry.ok() || !holder.empty()) return {};
  MESH_TRY_STATUS(client.call(net::HttpMethod::Delete, fmt::format("{}?cas={}", lock_path(lock.key), index_of(*entry))));
  return {};
}

Status run_with_lock(Invocation& run) {
  std::optional<Duration> patience;
  if (run.has("wait")) patience = parse_duration(run.flag("wait"));
  if (run.has("wait") && !patience) return error(Code::Invalid, "--wait: '{}' is not a duration such as 30s", run.flag("wait"));
  std::vector<std::string> words;
  for (std::size_t i = 1; i < run.argument_count(); ++i) words.push_back(run.argument(i));
  MESH_TRY(client, run.client());
  Lock lock{run.argument(0) + std::string(kLockKey), {}, {}};
  MESH_TRY(session, make_session(*client, run.argument(0), words.front()));
  lock.session = std::move(session);
  bool lost = false;
  const Status taken = acquire(*client, lock, patience);
  Result<int> ended = taken.ok() ? run_under(*client, lock, words, lost) : Result<int>(taken.error());
  const Status given_up = give_up(*client, lock, lost || !taken.ok());
  if (!ended.ok()) return std::move(ended).error();
  if (!given_up.ok()) tell_holder(fmt::format("cannot release the lock on '{}'; it will be released when its session expires: {}", lock.key, given_up.error().message));
  run.set_exit(static_cast<Exit>(*ended));
  return {};
}

// --- sessions

Status list_sessions(Invocation& run) {
  MESH_TRY(sessions, run.get_json(run.has("node") ? "/v1/session/node/" + url_escape(run.flag("node")) : "/v1/session/list"));
  Table table({"ID", "NODE", "TTL", "BEHAVIOR", "NAME"});
  for (const JsonValue& each : sessions.items()) table.add({cell(each, "ID"), cell(each, "Node"), cell(each, "TTL"), cell(each, "Behavior"), cell(each, "Name")});
  run.show(sessions, table.text());
  return {};
}

Status destroy_session(Invocation& run) {
  MESH_TRY_STATUS(run.call(net::HttpMethod::Put, "/v1/session/destroy/" + url_escape(run.argument(0))));
  if (run.json()) run.print_json(JsonValue(true));
  return {};
}

}  // namespace

std::vector<Command> lock_commands() {
  return {{.path = "lock",
           .summary = "Run a command while holding a distributed lock",
           .details = "Acquires the lock, runs the command and releases the lock. It is compatible with\n"
                      "'consul lock' and Consul's client library: the key is KEY/.lock, and\n"
                      "$CONSUL_LOCK_HELD is true. $MESHD_FENCING_TOKEN increases with each holder.\n\n"
                      "The lock is lost if no renewal succeeds for 18 s, the agent stops, the\n"
                      "session is destroyed, or meshctl is stopped or killed. The command and all its\n"
                      "descendants then receive SIGTERM, and SIGKILL 5 s later. No other client can\n"
                      "acquire the lock for 25 s, unless the key was deleted or released manually.\n"
                      "Processes left by a failed command are terminated in the same way; those left by\n"
                      "a successful command keep running without the lock.\n\n"
                      "The exit status is that of the command, 128+N if signal N killed it, or 127 if\n"
                      "it could not start. Status 0 becomes 1 if the lock was lost.",
           .arguments = {{.name = "KEY", .help = "KV prefix that identifies the lock"},
                         {.name = "COMMAND", .help = "command and arguments to run, after --", .rest = true}},
           .flags = {{.name = "wait", .value = "TIME", .help = "maximum time to wait for the lock (default: unlimited)"}},
           .examples = {{"meshctl lock jobs/backup -- /usr/local/bin/backup --full", "run the backup on only one host at a time"},
                        {"meshctl lock jobs/report --wait 1s -- make report", "exits with status 6 if another client holds the lock"}},
           .run = run_with_lock}};
}

std::vector<Command> sessions_commands() {
  return {{.path = "sessions list",
           .summary = "List sessions",
           .flags = {{.name = "node", .value = "NODE", .help = "filter by node"}},
           .examples = {{"meshctl sessions list", "print one line per session"}},
           .run = list_sessions},
          {.path = "sessions destroy",
           .summary = "Destroy a session and release its locks",
           .arguments = {{.name = "SESSION", .help = "session ID"}},
           .examples = {{"meshctl sessions destroy 6e3b1c9c-5d0e-4a39-9d6f-2b7d7d1c6a10", "the locks become available after the session's lock-delay"}},
           .run = destroy_session}};
}

}  // namespace mesh::cli
