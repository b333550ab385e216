#include "agent/http_api/shared_reads.h"

#include <fmt/format.h>

#include <algorithm>

#include "agent/http_api/call.h"
#include "agent/http_api/read_headers.h"
#include "agent/http_api/reading.h"
#include "agent/http_api/v1/shapes.h"
#include "base/mutant.h"
#include "net/loop/loop.h"

namespace mesh::agent {
namespace {

constexpr std::size_t kKeptOverheadBytes = 128;
constexpr std::int64_t kWaitJitterDivisor = 16;  // Consul's: up to a sixteenth of the wait is added

// What makes two queries the same: everything but how long and from when they wait. A client may put any byte into a part, so each
// has its length before it: nobody is to wait for, or get, what another one asked for.
std::string group_of(const Route& route, const Target& target) {
  std::string key(route.path);
  const auto add = [&key](std::string_view part) { key.append(":").append(std::to_string(part.size())).append(":").append(part); };
  add(target.bearer.may_do_all ? "all" : target.bearer.accessor);
  for (const std::string& argument : target.arguments) add(argument);
  for (const auto& [name, value] : target.query.items()) {
    if (name == "index" || name == "wait" || name == "stale" || name == "consistent" || name == "cached" ||
        name == "hash")
      continue;
    add(name);
    add(value);
  }
  return key;
}

Error no_catalog() {
  return error(Code::Unavailable,
               "No cluster leader: this agent has not received the catalog yet; is a server running?");
}

}  // namespace

SharedReads::SharedReads(net::Loop& loop, ServerClient& servers, Rng rng, MetricRegistry* metrics)
    : loop_(loop), servers_(servers), rng_(std::move(rng)), timer_(loop, [this] { work(); }) {
  if (metrics == nullptr) return;
  waiting_ = metrics->gauge({.name = "meshd_http_waiting_reads", .help = "API reads that wait for a change or a server."});
  woken_ = metrics->counter({.name = "meshd_http_woken_reads_total", .help = "Blocking API reads completed by a change."});
}

std::optional<SharedReads::ReadId> SharedReads::start(const Route& route, Target target, AgentViewPtr view, Answer answer) {
  view_ = std::move(view);
  const auto refuse = [&answer](const Error& why) {
    answer(error_response(why));
    return std::nullopt;
  };
  const Status known = check_datacenter(target.query.get("dc").value_or(""), view_->datacenter);
  if (!known.ok()) return refuse(known.error());
  auto options = read_options(target);
  if (!options.ok()) return refuse(options.error());
  if (const auto selection = Selection::of(target); !selection.ok()) return refuse(selection.error());  // now, not when something changes
  if (route.scope == Scope::Content) options->min_index = content_hash_of(target.query.get("hash").value_or(""));
  if (reads_.size() >= kWaitingReadsMax) return refuse(error(Code::Overloaded, "too many pending reads ({}); retry later", reads_.size()));
  Read read;
  read.id = next_id_++;
  read.route = &route;
  read.group = group_of(route, target);
  read.target = std::move(target);
  read.options = *options;
  read.deadline = loop_.now() + kReadTime;
  read.answer = std::move(answer);
  const ReadId id = read.id;
  admit(std::move(read));
  return reads_.contains(id) ? std::optional(id) : std::nullopt;
}

void SharedReads::admit(Read read) {
  const ReadId id = read.id;
  const bool stale = !is_shared(read) || read.options.mode == model::ReadMode::Stale || read.options.cached;
  if (stale && is_shared(read) && !view_->replica_ready) return read.answer(error_response(no_catalog()));
  read.barrier_done = stale;
  deadlines_.emplace(read.deadline, id);
  const model::ReadMode mode = read.options.mode;
  const MonoTime deadline = read.deadline;
  reads_.emplace(id, std::move(read));
  if (stale) {
    advance(id);
  } else {
    servers_.barrier(mode, deadline, [this, id](const Result<std::uint64_t>& index) { on_barrier(id, index); });
  }
  waiting_.set(static_cast<double>(reads_.size()));
  arm();
}

void SharedReads::on_barrier(ReadId id, const Result<std::uint64_t>& index) {
  const auto found = reads_.find(id);
  if (found == reads_.end()) return;  // the client has gone
  if (!index.ok()) {
    return fail(id, error(index.error().code, "No cluster leader: {}; use ?stale to read this agent's cached catalog",
                          index.error().message));
  }
  found->second.barrier_done = true;
  found->second.fresh_from = *index;
  due_.push(id);
  arm();
}

// The second and third stage.
void SharedReads::advance(ReadId id) {
  Read& read = reads_.at(id);
  const bool behind = view_->catalog.index() < read.fresh_from && !MESH_MUTANT(QueryNotAwaitingCopy);
  if (is_shared(read) && (!view_->replica_ready || behind)) {
    behind_.insert(id);
    return;
  }
  behind_.erase(id);
  if (is_shared(read))
    read.options.min_index = model::without_offset(read.options.min_index, index_offset(view_->catalog.cluster()));
  answer(id, read.options.min_index);
}

// Answers unless the client has seen that already.
void SharedReads::answer(ReadId id, std::uint64_t min_index) {
  Read& read = reads_.at(id);
  if (kept_of_ != view_) kept_.clear(), kept_bytes_ = 0, kept_of_ = view_;
  if (const auto kept = min_index == 0 ? kept_.find(read.group) : kept_.end(); kept != kept_.end()) return reply(take(id), kept->second);
  Reading reading(*view_, read.target, min_index);
  const Status status = read.route->read(reading);
  if (!status.ok()) return fail(id, status.error());
  if (!reading.wanted()) return wait_for_change(read);
  const Rendered rendered{reading.take_body(), reading.index(), reading.filtered()};
  const std::size_t bytes = read.group.size() + rendered.body.size() + kKeptOverheadBytes;
  if (min_index == 0 && reading.repeats() && kept_bytes_ + bytes <= kKeptAnswersBytesMax) kept_.emplace(read.group, rendered), kept_bytes_ += bytes;
  reply(take(id), rendered);
}

void SharedReads::wait_for_change(Read& read) {
  const std::int64_t jitter_max = std::max<std::int64_t>(read.options.wait.count() / kWaitJitterDivisor, 1);
  const auto jitter = Duration(static_cast<std::int64_t>(rng_.below(static_cast<std::uint64_t>(jitter_max))));
  const auto [first, last] = deadlines_.equal_range(read.deadline);
  const auto own = std::find_if(first, last, [&](const auto& entry) { return entry.second == read.id; });
  if (own != last) deadlines_.erase(own);
  read.deadline = loop_.now() + read.options.wait + jitter;
  deadlines_.emplace(read.deadline, read.id);
  groups_[read.group].insert(read.id);
}

void SharedReads::reply(Read read, const Rendered& rendered) {
  net::HttpResponse response = json_response(rendered.body, read.target);
  add_headers(read, rendered.index, response);
  add_filtered_header(response, rendered.filtered, read.target.bearer);
  add_policy_header(response, view_->catalog);
  read.answer(std::move(response));
}

void SharedReads::add_headers(const Read& read, std::uint64_t index, net::HttpResponse& response) const {
  if (read.route->scope == Scope::Content) return response.headers.add("X-Consul-ContentHash", content_hash_text(index));
  const bool stale = read.options.mode == model::ReadMode::Stale || read.options.cached;
  const Duration age = loop_.now() - view_->fresh_at;
  ReadHeaders headers{.index = index,
                      .known_leader = view_->connected && !view_->leader.empty(),
                      .last_contact = stale ? age : Duration{0}};
  if (is_shared(read)) headers.index += index_offset(view_->catalog.cluster());
  if (is_shared(read)) headers.mode = stale ? model::ReadMode::Stale : read.options.mode;
  add_read_headers(response, headers);
  if (!read.options.cached) return;
  // Agents hold all of it at any time; while they are connected it is of this moment.
  response.headers.add("X-Cache", "HIT");
  response.headers.add("Age", std::to_string(view_->connected ? 0 : duration_cast<seconds>(age).count()));
}

void SharedReads::fail(ReadId id, const Error& error) {
  Read read = take(id);
  read.answer(error_response(error));
}

void SharedReads::on_view(const AgentViewPtr& view) {
  view_ = view;
  for (const ReadId id : std::exchange(behind_, {})) due_.push(id);
  view_is_new_ = true;
  work();
}

void SharedReads::work() {
  const MonoTime until = loop_.now() + kSliceTimeMax;
  for (std::size_t steps = 0; steps < kSliceStepsMax && (steps == 0 || loop_.now() < until); ++steps) {
    const bool advanced = step_due(), woke = step_wake(), ended = step_deadline();
    if (!advanced && !woke && !ended) break;
  }
  arm();
}

bool SharedReads::step_due() {
  if (due_.empty()) return false;
  const ReadId id = due_.front();
  due_.pop();
  if (reads_.contains(id)) advance(id);
  return true;
}

// A round through the groups is finished before the next begins: however fast views come, each group has its turn.
bool SharedReads::step_wake() {
  if (!woken_reads_.empty()) {
    answer_woken();
    return true;
  }
  if (!asked_up_to_ && !std::exchange(view_is_new_, false)) return false;
  const auto next = asked_up_to_ ? groups_.upper_bound(*asked_up_to_) : groups_.begin();
  if (next == groups_.end() || (asked_up_to_ && MESH_MUTANT(QueryWakesOneGroup))) {
    asked_up_to_.reset();
  } else {
    asked_up_to_ = next->first;
    ask_group(next->second);
  }
  return true;
}

void SharedReads::ask_group(const std::unordered_set<ReadId>& ids) {
  std::uint64_t oldest = UINT64_MAX;
  for (ReadId id : ids) oldest = std::min(oldest, reads_.at(id).options.min_index);
  const Read& any = reads_.at(*ids.begin());
  Reading reading(*view_, any.target, oldest);
  const Status status = any.route->read(reading);
  if (status.ok() && !reading.wanted()) return;
  if (status.ok()) woken_answer_ = Rendered{reading.take_body(), reading.index(), reading.filtered()};
  else woken_answer_ = status.error();
  for (ReadId id : ids)
    if (!status.ok() || reading.is_news_to(reads_.at(id).options.min_index)) woken_reads_.push_back(id);
}

void SharedReads::answer_woken() {
  const ReadId id = woken_reads_.back();
  woken_reads_.pop_back();
  if (reads_.contains(id)) {  // else the client has gone, or its wait is over
    woken_.add();
    woken_answer_.ok() ? reply(take(id), *woken_answer_) : fail(id, woken_answer_.error());
  }
  if (woken_reads_.empty()) (void)std::exchange(woken_answer_, Rendered{});  // lets a large body go
}

// The read leaves every list.
SharedReads::Read SharedReads::take(ReadId id) {
  auto node = reads_.extract(id);
  if (node.empty()) return {};
  Read read = std::move(node.mapped());
  behind_.erase(id);
  if (const auto group = groups_.find(read.group); group != groups_.end()) {
    group->second.erase(id);
    if (group->second.empty()) groups_.erase(group);
  }
  const auto [first, last] = deadlines_.equal_range(read.deadline);
  const auto own = std::find_if(first, last, [&](const auto& entry) { return entry.second == id; });
  if (own != last) deadlines_.erase(own);
  waiting_.set(static_cast<double>(reads_.size()));
  return read;
}

bool SharedReads::waits_for_change(const Read& read) const {
  const auto group = groups_.find(read.group);
  return group != groups_.end() && group->second.contains(read.id);
}

void SharedReads::finish_all(std::string_view reason) {
  while (!deadlines_.empty()) {
    const ReadId id = deadlines_.begin()->second;
    if (waits_for_change(reads_.at(id))) {
      answer(id, 0);
    } else {
      fail(id, error(Code::Unavailable, "{}", reason));
    }
  }
  arm();
}

bool SharedReads::step_deadline() {
  if (deadlines_.empty() || deadlines_.begin()->first > loop_.now()) return false;
  const ReadId id = deadlines_.begin()->second;
  const Read& read = reads_.at(id);
  if (waits_for_change(read)) {
    answer(id, 0);
  } else if (!read.barrier_done || !view_->replica_ready) {
    fail(id, no_catalog());
  } else {
    fail(id, error(Code::Timeout, "this agent's catalog is behind the servers (at {}, wanted {}); use ?stale to read it anyway",
                   view_->catalog.index(), read.fresh_from));
  }
  return true;
}

void SharedReads::arm() {
  if (!due_.empty() || asked_up_to_ || view_is_new_) {
    timer_.start_at(loop_.now());
  } else if (deadlines_.empty()) {
    timer_.stop();
  } else {
    timer_.start_at(deadlines_.begin()->first);
  }
}

}  // namespace mesh::agent
