# When the alerts of packaging/monitoring fire, for `promtool test rules`.
rule_files: [../../packaging/monitoring/meshd.rules.yaml]
evaluation_interval: 30s
tests:
  - interval: 30s
    input_series:
      - {series: 'meshd_raft_leader{job="meshd",instance="a"}', values: "1x10 0x20"}
      - {series: 'meshd_raft_leader{job="meshd",instance="b"}', values: "0x30"}
    alert_rule_test:
      - {eval_time: 5m, alertname: MeshNoLeader}
      - eval_time: 7m
        alertname: MeshNoLeader
        exp_alerts:
          - exp_labels: {severity: critical, job: meshd}
            exp_annotations:
              summary: "The cluster has no leader, so writes fail"
              action: "Service traffic is not affected. Run `meshctl cluster status` on a server to find the missing servers. Restore a majority, or see `meshctl cluster recover --help`."
  - interval: 1m
    input_series:  # a is always busy, and b has one long turn
      - {series: 'meshd_raft_loop_busy_seconds_total{job="meshd",instance="a"}', values: "0+50x20"}
      - {series: 'meshd_raft_loop_busy_seconds_total{job="meshd",instance="b"}', values: "0+5x20"}
      - {series: 'meshd_raft_loop_longest_turn_seconds{job="meshd",instance="b"}', values: "0.01x11 0.3x2 0.01x6"}
    alert_rule_test:
      - eval_time: 14m
        alertname: MeshRaftThreadBusy
        exp_alerts:
          - exp_labels: {severity: warning, job: meshd, instance: a}
            exp_annotations:
              summary: "a: the Raft thread is close to its limit, which can cause elections"
              action: "Check the write rate in meshd_raft_applied_index, and `meshctl history` for frequent changes. Reduce them or use faster CPUs. More servers do not help."
  - interval: 1m
    input_series:  # the leader changes
      - {series: 'meshd_reaping_paused{job="meshd",instance="a"}', values: "1x9 0x10"}
      - {series: 'meshd_reaping_paused{job="meshd",instance="b"}', values: "0x9 1x10"}
      - {series: 'meshd_join_tokens_ending{job="meshd",instance="a"}', values: "0x9 2x10"}
    alert_rule_test:
      - {eval_time: 14m, alertname: MeshReapingPaused}
      - {eval_time: 14m, alertname: MeshJoinTokenEnds}
      - eval_time: 16m
        alertname: MeshReapingPaused
        exp_alerts:
          - exp_labels: {severity: warning, job: meshd}
            exp_annotations:
              summary: "Most hosts are unreachable, so the leader does not reap them"
              action: "Run `meshctl members`. Restore the network of the failed hosts, or run `meshctl cluster remove NODE` for those that are permanently gone."
      - eval_time: 16m
        alertname: MeshJoinTokenEnds
        exp_alerts:
          - exp_labels: {severity: warning, job: meshd}
            exp_annotations:
              summary: "2 join token(s) in use are at or near their expiry or last use"
              action: "Run `meshctl problems` as root on a server to see each token and the command that replaces it."
  - interval: 1m
    input_series:  # both expire in 4 days and 5 minutes; one is renewed
      - {series: 'meshd_certificate_expires_seconds{job="meshd",instance="a",service="web"}', values: "345900x3 604800x7"}
      - {series: 'meshd_certificate_expires_seconds{job="meshd",instance="b",service=""}', values: "345900x10"}
    alert_rule_test:
      - {eval_time: 4m, alertname: MeshCertificateEnds}
      - eval_time: 10m
        alertname: MeshCertificateEnds
        exp_alerts:
          - exp_labels: {severity: warning, job: meshd, instance: b}
            exp_annotations:
              summary: "b: the certificate of the node expires in 4.0 days and is not being renewed"
              action: "Renewal requires a reachable server. Run `meshctl doctor` on the host to find the cause."
      - {eval_time: 10m, alertname: MeshCertificateEndsSoon}
  - interval: 1m
    input_series:  # issued for one hour, and not renewed
      - {series: 'meshd_certificate_valid_from_seconds{job="meshd",instance="a",service="web"}', values: "-600x60"}
      - {series: 'meshd_certificate_expires_seconds{job="meshd",instance="a",service="web"}', values: "3600x60"}
    alert_rule_test:
      - {eval_time: 15m, alertname: MeshCertificateEnds}
      - {eval_time: 45m, alertname: MeshCertificateEndsSoon}
      - eval_time: 55m
        alertname: MeshCertificateEndsSoon
        exp_alerts:
          - exp_labels: {severity: critical, job: meshd, instance: a, service: web}
            exp_annotations:
              summary: "a: the certificate of web expires in 0 hours"
              action: "Connections to other hosts will fail when it expires. Run `meshctl doctor` on the host now."
  - interval: 1m
    input_series:  # it ends in 30 days and 5 minutes
      - {series: 'meshd_ca_expires_seconds{job="meshd",instance="a"}', values: "2592300x10"}
    alert_rule_test:
      - {eval_time: 4m, alertname: MeshAuthorityEnds}
      - eval_time: 10m
        alertname: MeshAuthorityEnds
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations:
              summary: "The mesh CA expires in 30 days, and all certificates with it"
              action: "Rotate the CA; see `meshctl ca rotate --help`."
  - interval: 1m
    input_series:
      - {series: 'meshd_proxy_http_requests_total{job="meshd",instance="a",direction="outbound",source="web",destination="api",code="200"}', values: "0+540x30"}
      - {series: 'meshd_proxy_http_requests_total{job="meshd",instance="a",direction="outbound",source="web",destination="api",code="503"}', values: "0+60x30"}
      - {series: 'meshd_proxy_http_requests_total{job="meshd",instance="a",direction="outbound",source="web",destination="db",code="200"}', values: "0+600x30"}
      - {series: 'meshd_proxy_http_requests_total{job="meshd",instance="a",direction="outbound",source="web",destination="db",code="500"}', values: "0+6x30"}
    alert_rule_test:
      - {eval_time: 4m, alertname: MeshRequestsFail}
      - eval_time: 15m
        alertname: MeshRequestsFail
        exp_alerts:
          - exp_labels: {severity: critical, job: meshd, source: web, destination: api}
            exp_annotations:
              summary: "10% of calls from web to api are failing"
              action: "Run `meshctl problems` to see the cause. On a host of web, `meshctl explain web api` shows the route."
  - interval: 1m
    input_series:  # a TCP-only failure; an agent with the calls metric is judged by it alone
      - {series: 'meshd_proxy_calls_total{job="meshd",instance="a",direction="outbound",source="web",destination="db",result="succeeded"}', values: "0+45x30"}
      - {series: 'meshd_proxy_calls_total{job="meshd",instance="a",direction="outbound",source="web",destination="db",result="failed"}', values: "0+15x30"}
      - {series: 'meshd_proxy_http_requests_total{job="meshd",instance="a",direction="outbound",source="web",destination="api",code="0"}', values: "0+60x30"}
      - {series: 'meshd_problems{job="meshd",instance="a",severity="critical",kind="errors"}', values: "1x30"}
      - {series: 'meshd_problems{job="meshd",instance="a",severity="warning",kind="slow"}', values: "2x30"}
      - {series: 'meshd_problems_silenced{job="meshd",instance="a",severity="warning",kind="slow"}', values: "2x30"}
      - {series: 'meshd_problems{job="meshd",instance="a",severity="warning",kind="errors"}', values: "0x30"}
    alert_rule_test:
      - eval_time: 15m
        alertname: MeshRequestsFail
        exp_alerts:
          - exp_labels: {severity: critical, job: meshd, source: web, destination: db}
            exp_annotations:
              summary: "25% of calls from web to db are failing"
              action: "Run `meshctl problems` to see the cause. On a host of web, `meshctl explain web db` shows the route."
      - eval_time: 15m
        alertname: MeshProblem
        exp_alerts:
          - exp_labels: {severity: critical, job: meshd, kind: errors}
            exp_annotations:
              summary: "Calls are failing"
              action: "Run `meshctl problems` to see the cause, the evidence and the next step."
  - interval: 1m
    input_series:  # of a port without HTTP, and of one with it
      - {series: 'meshd_proxy_closed_total{job="meshd",instance="a",direction="inbound",source="web",destination="db",reason="DENIED_BY_INTENTION"}', values: "0+1x40"}
      - {series: 'meshd_proxy_http_failures_total{job="meshd",instance="a",direction="inbound",source="web",destination="api",reason="DENIED_BY_DEFAULT"}', values: "0+1x40"}
      - {series: 'meshd_proxy_http_failures_total{job="meshd",instance="a",direction="inbound",source="web",destination="shop",reason="ANSWER_TIMEOUT"}', values: "0+1x40"}
    alert_rule_test:
      - eval_time: 30m
        alertname: MeshCallsDenied
        exp_alerts:
          - exp_labels: {severity: warning, job: meshd, source: web, destination: db}
            exp_annotations:
              summary: "Calls from web to db are repeatedly denied"
              action: "If the calls are legitimate, run `meshctl intentions allow web db`. Otherwise contact the owner of web."
          - exp_labels: {severity: warning, job: meshd, source: web, destination: api}
            exp_annotations:
              summary: "Calls from web to api are repeatedly denied"
              action: "If the calls are legitimate, run `meshctl intentions allow web api`. Otherwise contact the owner of web."
  - interval: 1m
    input_series:
      - {series: 'meshd_raft_disk_full{job="meshd",instance="a"}', values: "0 1"}
      - {series: 'meshd_proxy_closed_total{job="meshd",instance="a",reason="OVERLOADED"}', values: "0+0x10 0+5x20"}
      - {series: 'meshd_log_dropped_total{job="meshd",instance="a"}', values: "0x30"}
      - {series: 'meshd_mesh_tls_handshakes_dropped_total{job="meshd",instance="a"}', values: "0x30"}
    alert_rule_test:
      - {eval_time: 0m, alertname: MeshDiskFull}
      - eval_time: 1m
        alertname: MeshDiskFull
        exp_alerts:
          - exp_labels: {severity: critical, job: meshd, instance: a}
            exp_annotations:
              summary: "a: the disk is full, so writes are rejected"
              action: "Free space on the file system of /var/lib/meshd. Writes resume within a second."
      - {eval_time: 9m, alertname: MeshWorkDropped}
      - eval_time: 20m
        alertname: MeshWorkDropped
        exp_alerts:
          - exp_labels: {severity: warning, job: meshd, instance: a}
            exp_annotations:
              summary: "a: connections, handshakes or log lines are being dropped"
              action: "Look up the metric's limit in docs/reference/limits.md. The agent log names the service; other services are not affected."
  - name: a failing peering alerts across a server replacement
    interval: 1m
    input_series:
      - {series: 'meshd_peering_failing{job="meshd",instance="a",peer="west"}', values: "0 1 1 1 stale"}
      - {series: 'meshd_peering_failing{job="meshd",instance="b",peer="west"}', values: "_x4 1x4 0"}
      - {series: 'meshd_peering_failing{job="meshd",instance="b",peer="north"}', values: "_x4 0x5"}
    alert_rule_test:
      - {eval_time: 5m, alertname: MeshPeeringFailing}
      - eval_time: 6m
        alertname: MeshPeeringFailing
        exp_alerts:
          - exp_labels: {severity: warning, job: meshd, peer: west}
            exp_annotations:
              summary: "The services imported from west are not being updated"
              action: "Run `meshctl doctor` in both clusters. The link may be down, or the peer may have no leader or exceed its quota."
      - {eval_time: 9m, alertname: MeshPeeringFailing}
  - interval: 1m
    input_series:
      - {series: 'meshd_last_crash_seconds{job="meshd",instance="a"}', values: "0x4 300x70"}
    alert_rule_test:
      - {eval_time: 4m, alertname: MeshDaemonCrashed}
      - eval_time: 6m
        alertname: MeshDaemonCrashed
        exp_alerts:
          - exp_labels: {severity: warning, job: meshd, instance: a}
            exp_annotations:
              summary: "a: the daemon crashed, which reset the host's connections"
              action: "Run `meshctl debug` on the host to collect the crash report and the log."
      - {eval_time: 70m, alertname: MeshDaemonCrashed}
  - interval: 1m
    input_series:  # every server is down; another cluster has only agents as targets
      - {series: 'up{job="meshd",instance="a",role="server"}', values: "1x4 0x120"}
      - {series: 'meshd_raft_leader{job="meshd",instance="a",role="server"}', values: "1x4 stale"}
      - {series: 'meshd_raft_leader{job="static",instance="s"}', values: "1x4 stale"}
      - {series: 'up{job="agents",instance="b"}', values: "1x125"}
    alert_rule_test:
      - {eval_time: 4m, alertname: MeshNoLeader}
      - eval_time: 7m
        alertname: MeshNoLeader
        exp_alerts:
          - exp_labels: {severity: critical, job: meshd}
            exp_annotations: &no_leader
              summary: "The cluster has no leader, so writes fail"
              action: "Service traffic is not affected. Run `meshctl cluster status` on a server to find the missing servers. Restore a majority, or see `meshctl cluster recover --help`."
          - {exp_labels: {severity: critical, job: static}, exp_annotations: *no_leader}
      - eval_time: 2h
        alertname: MeshNoLeader
        exp_alerts: [{exp_labels: {severity: critical, job: meshd}, exp_annotations: *no_leader}]
  - interval: 1m
    input_series:  # server 4 has no name, as with servers up to 0.4.0
      - {series: 'meshd_raft_peer_connected{job="meshd",instance="a",peer="3",lane="urgent"}', values: "0x20"}
      - {series: 'meshd_raft_peer_connected{job="meshd",instance="a",peer="4",lane="urgent"}', values: "0x20"}
      - {series: 'meshd_raft_server_info{job="meshd",instance="a",peer="3",node="host-c"}', values: "1x20"}
      - {series: 'meshd_problems{job="meshd",instance="a",severity="critical",kind="slow"}', values: "4x20"}
      - {series: 'meshd_problems_info{job="meshd",instance="a",severity="critical",kind="slow",service="pay"}', values: "1x20"}
      - {series: 'meshd_problems_info{job="meshd",instance="a",severity="critical",kind="slow",service="db",node="host-d"}', values: "1x20"}
      - {series: 'meshd_problems_info{job="meshd",instance="a",severity="critical",kind="slow",node="host-e"}', values: "1x20"}
      - {series: 'meshd_problems_info{job="meshd",instance="a",severity="critical",kind="slow"}', values: "1x20"}
      - {series: 'meshd_problems_info{job="meshd",instance="a",severity="critical",kind="slow",service="recovered"}', values: "1x5 0x15"}
    alert_rule_test:
      - eval_time: 10m
        alertname: MeshServerLost
        exp_alerts:
          - exp_labels: {severity: critical, job: meshd, peer: "3"}
            exp_annotations:
              summary: "Server host-c is unreachable from the other servers"
              action: &replace "Start meshd-server on it, or see `meshctl cluster replace --help`. Another failure may cause quorum loss."
          - exp_labels: {severity: critical, job: meshd, peer: "4"}
            exp_annotations: {summary: "Server 4 is unreachable from the other servers", action: *replace}
      - eval_time: 10m
        alertname: MeshProblem
        exp_alerts:
          - exp_labels: {severity: critical, job: meshd, kind: slow}
            exp_annotations:
              summary: "Calls are slow: host-e, db (node host-d), pay"
              action: "Run `meshctl problems` to see the cause, the evidence and the next step."
