// The destination agent's side of a probe: checks policy and the application, then exchanges the payload.
// The application's connection is closed before any payload is read.
//
// Worker loop only. on_done is called once, within kProbeTimeout, and may destroy the object.
#pragma once

#include <memory>

#include "agent/proxy/probe/application_check.h"

namespace mesh::proxy {

class ProbeResponder final : net::StreamObserver {
 public:
  using OnDone = UniqueFunction<void(model::ReasonCode)>;

  // REQUIRES a paused stream, and a source that its certificate proves.
  ProbeResponder(WorkerContext& worker, std::unique_ptr<net::ByteStream> stream,
                 ApplicationCheck::Options options, OnDone on_done);

 private:
  void on_checked(PrefaceStatus status);
  void on_data(ByteView data) override;
  void on_end() override { finish(); }
  void on_failed(const Error& /*error*/) override { finish(); }
  void finish();

  std::unique_ptr<net::ByteStream> stream_;
  OnDone on_done_;
  ApplicationCheck check_;
  net::Timer timeout_;
  model::ReasonCode reason_ = model::ReasonCode::Connected;
  std::size_t received_ = 0;
};

}  // namespace mesh::proxy
