#include "agent/checks/delegated_run.h"

#include <sys/socket.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <optional>

#include "agent/checks/docker_run.h"
#include "base/os/file.h"
#include "base/schema/message_json.h"
#include "net/loop/loop.h"

namespace mesh::agent {
namespace {

constexpr Duration kLastWordsTime = seconds(1);  // beyond the deadline: it tells what a script wrote before it was killed
constexpr std::size_t kDelegatedBytesMax = 2 << 20;  // of a request: a check, as JSON may spell it
constexpr std::size_t kDelegatedAnswerBytesMax = 2 * model::kCheckOutputMax;

Duration reporting_time(const model::CheckDefinition& check) { return kLastWordsTime + (check.container.empty() ? Duration{} : kDockerKillTimeout); }

Result<model::CheckDefinition> read_delegated_check() {
  std::string line;
  std::array<char, 4096> buffer;
  while (!line.ends_with('\n')) {
    const ssize_t size = recv(STDIN_FILENO, buffer.data(), buffer.size(), 0);
    if (size <= 0 || line.size() > kDelegatedBytesMax) return error(Code::Invalid, "standard input is not a connection from an agent; this command is started by meshd-check.socket");
    line.append(buffer.data(), static_cast<std::size_t>(size));
  }
  MESH_TRY(json, parse_json(line, {.size_max = line.size()}));
  MESH_TRY(check, from_json<model::CheckDefinition>(json));
  if (check.args.empty()) return error(Code::Invalid, "the check has no command");
  return check;
}

}  // namespace

DelegatedRun::DelegatedRun(const RunParts& parts, const std::string& socket_path, OnDone on_done)
    : request_(to_json(model::CheckDefinition{.timeout = parts.deadline - parts.loop.now(), .args = parts.check.args, .container = parts.check.container}) + '\n'),
      on_done_(std::move(on_done)),
      timer_(parts.loop, [this] { fail("timed out"); }),
      connect_(std::make_unique<net::StreamConnect>(parts.loop, net::Endpoint(net::UnixPath{socket_path}), net::ConnectOptions{.deadline = parts.deadline},
                                                    [this](Result<std::unique_ptr<net::Stream>> stream) { connected(std::move(stream)); })) {
  timer_.start_at(parts.deadline + reporting_time(parts.check));
}

void DelegatedRun::connected(Result<std::unique_ptr<net::Stream>> stream) {
  if (!stream.ok()) return fail(stream.error().message);
  stream_ = std::move(*stream);
  stream_->set_observer(this);
  stream_->write(request_);
  stream_->resume_reading();
}

void DelegatedRun::on_data(ByteView data) {
  answer_.append(data);
  if (answer_.size() > kDelegatedAnswerBytesMax) fail("the response is too large");
}

void DelegatedRun::on_end() {
  const std::size_t end = answer_.find('\n');
  const auto status = end == answer_.npos ? std::nullopt : enum_from_text<model::CheckStatus>(answer_.substr(0, end));
  status ? finish({*status, answer_.substr(end + 1)}) : fail("the script runner exited without a result");
}

void DelegatedRun::fail(std::string_view why) {
  finish({model::CheckStatus::Critical, fmt::format("script_socket: {}; try: systemctl enable --now meshd-check.socket; journalctl -u 'meshd-check@*'", why)});
}

void DelegatedRun::finish(CheckResult result) {
  timer_.stop();
  stream_.reset();
  on_done_(std::move(result));
}

Status serve_delegated_run() {
  MESH_TRY(check, read_delegated_check());
  net::Loop loop("check");
  std::optional<CheckResult> result;
  bool given_up = false;
  Killed killed;
  MESH_TRY(closed, net::Readable::watch(loop, STDIN_FILENO, [&given_up] { given_up = true; }));
  const auto run = start_script(loop, check, loop.now() + check.timeout, killed, {}, [&result](CheckResult found) { result = std::move(found); });
  loop.run_until([&] { return result || given_up; }, check.timeout + reporting_time(check));
  if (!result) return {};
  const std::string answer = fmt::format("{}\n{}", enum_text(result->status), result->output);
  return send(STDIN_FILENO, answer.data(), answer.size(), MSG_NOSIGNAL) >= 0 ? Status() : io_error("while responding to the agent", errno);
}

}  // namespace mesh::agent
