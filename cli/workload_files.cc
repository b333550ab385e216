// Writes a service's certificate to files, for libraries that cannot call the Workload API. The command runs
// as the service, so the files belong to the service and the agent needs no privilege.
#include <unistd.h>

#include <array>
#include <cstdio>
#include <cstdlib>
#include <filesystem>

#include "base/os/file.h"
#include "cli/commands/commands.h"
#include "cli/invocation.h"
#include "model/identity/grpc_bootstrap.h"
#include "model/identity/spiffe.h"
#include "model/identity/workload_messages.h"
#include "net/loop/loop.h"
#include "net/rpc/rpc_grpc.h"
#include "net/socket/tcp.h"
#include "net/tls/key_export.h"

namespace mesh::cli {
namespace {

constexpr std::size_t kSvidResponseBytesMax = std::size_t{4} * 1024 * 1024;
constexpr Duration kSvidRetryDelay = milliseconds(500);
constexpr Duration kSvidRewriteDelay = seconds(12);  // two of gRPC's refresh intervals

// A symbolic link to one of two directories, so that one rename replaces all the files that gRPC reads.
constexpr std::string_view kTlsLink = "grpc-tls";
constexpr std::array<std::string_view, 2> kTlsVersions = {".grpc-tls-0", ".grpc-tls-1"};

// One FetchX509SVID call, which runs only during next().
class SvidStream final : private net::Http2SessionObserver, private net::Http2StreamObserver {
 public:
  SvidStream(net::Loop& loop, const net::Endpoint& agent)
      : loop_(loop),
        connect_(
            loop, agent, {.deadline = loop.now() + seconds(10)},
            [this](Result<std::unique_ptr<net::Stream>> connected) { on_connected(std::move(connected)); }) {}

  // Whether next() would return without waiting, now or within the timeout.
  bool wait(Duration timeout) {
    return loop_.run_until([this] { return latest_ || failure_; }, timeout);
  }

  // The latest state that has not been returned yet.
  Result<model::X509Svid> next(Duration timeout) {
    if (!wait(timeout)) return error(Code::Timeout, "the agent sent no certificate");
    if (failure_) return *failure_;
    return model::decode_x509_svid_response(*std::exchange(latest_, std::nullopt));
  }

 private:
  void on_connected(Result<std::unique_ptr<net::Stream>> connected) {
    if (!connected.ok())
      return fail(error(Code::Unavailable, "{}; is library_mode.enabled set?", connected.error().message));
    net::Http2Options options;
    options.keepalive_interval = minutes(1);
    options.keepalive_time_max = minutes(1);
    net::Http2SessionObserver& observer = *this;
    session_ = std::make_unique<net::Http2Session>(std::move(*connected), net::Http2Session::Role::Client,
                                                   options, observer);
    const net::Http2Header head[] = {{":method", "POST"},
                                     {":scheme", "http"},
                                     {":authority", "localhost"},
                                     {":path", model::kFetchX509SvidPath},
                                     {"content-type", "application/grpc"},
                                     {"te", "trailers"},
                                     {model::kWorkloadApiHeader, "true"}};
    stream_ = session_->request(head, *this, false);
    stream_->send(net::grpc_prefix(0));
    stream_->end();
  }

  void fail(Error why) {
    if (!failure_) failure_ = std::move(why);
  }

  void on_headers(net::Http2Headers headers, Headers /*kind*/) override {
    const auto status = net::parse_grpc_status(headers.get("grpc-status").value_or(""));
    if (!status.ok() || *status == 0) return;
    fail(error(net::code_of_grpc_status(*status), "{}",
               net::decode_grpc_message(headers.get("grpc-message").value_or(""))));
  }

  void on_data(ByteView data) override {
    stream_->consume(data.size());
    while (!failure_) {
      const Result<bool> complete = reader_.next(data);
      if (!complete.ok()) return fail(complete.error());
      if (!*complete) return;
      latest_ = Bytes(reader_.message());
    }
  }

  void on_end() override { fail(error(Code::Unavailable, "the agent closed the Workload API stream")); }
  void on_reset(net::Http2Error /*code*/, const Error& /*why*/) override { on_end(); }
  void on_closed(const Status& /*why*/) override { on_end(); }

  net::Loop& loop_;
  net::GrpcReader reader_{kSvidResponseBytesMax};
  std::optional<Bytes> latest_;
  std::optional<Error> failure_;
  std::unique_ptr<net::Http2Session> session_;
  std::unique_ptr<net::Http2Stream> stream_;
  net::StreamConnect connect_;
};

Result<net::Endpoint> workload_endpoint(const Invocation& run) {
  const char* from_environment = std::getenv("SPIFFE_ENDPOINT_SOCKET");  // NOLINT(concurrency-mt-unsafe)
  std::string text =
      run.flag("socket", from_environment != nullptr ? from_environment : "/run/meshd/workload.sock");
  if (text.starts_with("unix://")) text.erase(0, std::string_view("unix://").size());
  if (text.starts_with("tcp://")) text.erase(0, std::string_view("tcp://").size());
  return net::Endpoint::parse(text.starts_with('/') ? "unix:" + text : text)
      .context("while reading --socket");
}

struct SvidPem {
  std::string chain;
  std::string key;
  std::string roots;
};

Result<SvidPem> to_pem(const model::X509Svid& svid) {
  MESH_TRY(chain, net::der_to_pem("CERTIFICATE", svid.chain));
  MESH_TRY(key, net::der_to_pem("PRIVATE KEY", svid.key));
  MESH_TRY(roots, net::der_to_pem("CERTIFICATE", svid.roots));
  return SvidPem{std::move(chain), std::move(key), std::move(roots)};
}

// Java rejects a certificate file that contains a key, and applies a certificate only together with new
// roots. The previous directory stays until the next change, because a reader may just have entered it.
Status switch_tls_files(const std::filesystem::path& folder, const SvidPem& pem) {
  std::error_code failure;
  const bool first_in_use = std::filesystem::read_symlink(folder / kTlsLink, failure) == kTlsVersions[0];
  const std::string_view version = kTlsVersions[first_in_use ? 1 : 0];
  MESH_TRY_STATUS(make_dirs(folder / version, 0700));
  MESH_TRY_STATUS(write_file_atomic(folder / version / "chain.pem", pem.chain, {.mode = 0600}));
  MESH_TRY_STATUS(write_file_atomic(folder / version / "key.pem", pem.key, {.mode = 0600}));
  MESH_TRY_STATUS(write_file_atomic(folder / version / "bundle.pem", pem.roots, {.mode = 0600}));
  const std::filesystem::path next = folder / ".grpc-tls.tmp";
  MESH_TRY_STATUS(remove_tree(next));
  std::filesystem::create_symlink(version, next, failure);
  if (!failure) std::filesystem::rename(next, folder / kTlsLink, failure);
  if (!failure) return {};
  return error(Code::Io, "cannot create the symbolic link {}: {}", (folder / kTlsLink).string(),
               failure.message());
}

void remove_keys(const std::filesystem::path& folder) {
  unlink((folder / "svid.pem").c_str());
  for (const std::string_view version : kTlsVersions) unlink((folder / version / "key.pem").c_str());
}

// In svid.pem, the key shares a file with its chain, so a reader never sees a mismatched pair. The roots are
// written first, because the new certificate may depend on them.
Status write_svid_files(const std::string& folder, const model::X509Svid& svid, const net::Endpoint& agent) {
  MESH_TRY(id, model::SpiffeId::parse(svid.id));
  MESH_TRY(pem, to_pem(svid));
  const std::string tls = fmt::format("{}/{}", folder, kTlsLink);
  const std::string server = agent.is_unix() ? "unix://" + agent.unix_path() : agent.to_string();
  const std::string bootstrap = model::grpc_bootstrap({.server_uri = server,
                                                       .service = id.name,
                                                       .certificate_file = tls + "/chain.pem",
                                                       .key_file = tls + "/key.pem",
                                                       .roots_file = tls + "/bundle.pem"});
  MESH_TRY_STATUS(make_dirs(folder, 0700));
  MESH_TRY_STATUS(write_file_atomic(folder + "/bundle.pem", pem.roots, {.mode = 0600}));
  MESH_TRY_STATUS(write_file_atomic(folder + "/svid.pem", pem.chain + pem.key, {.mode = 0600}));
  MESH_TRY_STATUS(switch_tls_files(folder, pem));
  return write_file_atomic(folder + "/grpc-bootstrap.json", bootstrap, {.mode = 0600});
}

Status fetch_svid_files(Invocation& run, net::Loop& loop, const net::Endpoint& agent,
                        const std::string& folder) {
  MESH_TRY(timeout, run.timeout(seconds(30)));
  const MonoTime deadline = loop.now() + timeout;
  while (true) {
    const auto svid = SvidStream(loop, agent).next(std::max(deadline - loop.now(), kSvidRetryDelay));
    if (svid.ok()) {
      MESH_TRY_STATUS(write_svid_files(folder, *svid, agent));
      run.show(JsonValue(JsonMembers{{"SPIFFEID", JsonValue(svid->id)}, {"Directory", JsonValue(folder)}}),
               fmt::format("wrote the certificate of {} to {}\n", svid->id, folder));
      return {};
    }
    if (svid.error().code != Code::Unavailable || loop.now() >= deadline) return svid.error();
    loop.run_until([] { return false; }, kSvidRetryDelay);
  }
}

// Returns only if the files cannot be written.
Status watch_svid_files(net::Loop& loop, const net::Endpoint& agent, const std::string& folder) {
  std::string reported;
  while (true) {
    SvidStream stream(loop, agent);
    auto svid = stream.next(minutes(1));
    for (; svid.ok(); svid = stream.next(hours(365 * 24))) {
      MESH_TRY_STATUS(write_svid_files(folder, *svid, agent));
      reported.clear();
      // After two changes in quick succession, Java may have used the new roots with the older certificate.
      // It then ignores the newer certificate until the roots' modification time changes again.
      if (stream.wait(kSvidRewriteDelay)) continue;
      MESH_TRY(pem, to_pem(*svid));
      MESH_TRY_STATUS(switch_tls_files(folder, pem));
    }
    if (svid.error().code == Code::Denied) remove_keys(folder);
    if (std::exchange(reported, svid.error().message) != svid.error().message)
      fmt::print(stderr, "warning: {}; retrying\n", reported);
    loop.run_until([] { return false; }, kSvidRetryDelay);
  }
}

Status workload_files(Invocation& run) {
  MESH_TRY(agent, workload_endpoint(run));
  std::error_code failure;
  const std::string folder = std::filesystem::absolute(run.argument(0), failure).string();
  if (failure) return error(Code::Invalid, "\"{}\" is not a valid directory", run.argument(0));
  MESH_TRY(loop, net::Loop::create("workload"));
  return run.has("watch") ? watch_svid_files(*loop, agent, folder)
                          : fetch_svid_files(run, *loop, agent, folder);
}

}  // namespace

std::vector<Command> workload_commands() {
  return {
      {.path = "workload files",
       .summary = "Write the calling service's certificate and gRPC bootstrap file",
       .details = "Run it as the service, which must set library_mode. It writes svid.pem (chain and key),\n"
                  "bundle.pem (CA roots), grpc-bootstrap.json and grpc-tls/ (chain, key and roots as\n"
                  "separate files), readable only by the calling user.",
       .arguments = {{.name = "DIRECTORY", .help = "where to write the files"}},
       .flags = {{.name = "watch", .help = "keep running, and replace the files after each renewal"},
                 {.name = "socket",
                  .value = "PATH",
                  .help = "Workload API (env: SPIFFE_ENDPOINT_SOCKET; default: /run/meshd/workload.sock)"}},
       .examples = {{"meshctl workload files /run/web --watch", "keep the files in /run/web current"}},
       .run = workload_files}};
}

}  // namespace mesh::cli
