# Alerts for meshd. Respond to critical alerts immediately, and to warnings within days.
groups:
  - name: meshd-servers
    rules:
      # Servers that are down export nothing. Their targets' role remains, or else their last samples.
      - alert: MeshNoLeader
        expr: >-
          group by (job) (last_over_time(meshd_raft_leader[1h]) or up{job="meshd",role="server"})
          unless on (job) meshd_raft_leader == 1
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "The cluster has no leader, so writes fail"
          action: "Service traffic is not affected. Run `meshctl cluster status` on a server to find the missing servers. Restore a majority, or see `meshctl cluster recover --help`."
      - alert: MeshServerLost
        expr: min by (job, peer) (meshd_raft_peer_connected) == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: >-
            Server {{ with printf "meshd_raft_server_info{job=%q,peer=%q} == 1" $labels.job $labels.peer | query -}}
            {{ . | first | label "node" }}{{ else }}{{ $labels.peer }}{{ end }} is unreachable from the other servers
          action: "Start meshd-server on it, or see `meshctl cluster replace --help`. Another failure may cause quorum loss."
      - alert: MeshDiskFull
        expr: meshd_raft_disk_full == 1
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }}: the disk is full, so writes are rejected"
          action: "Free space on the file system of /var/lib/meshd. Writes resume within a second."
      - alert: MeshDiskSlow
        expr: meshd_raft_disk_slow == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: the disk is too slow for a leader"
          action: "Check meshd_raft_log_write_p99_seconds, and look for other processes that write to the disk."
      - alert: MeshRaftThreadBusy
        expr: rate(meshd_raft_loop_busy_seconds_total[5m]) > 0.7 or meshd_raft_loop_longest_turn_seconds > 0.15
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: the Raft thread is close to its limit, which can cause elections"
          action: "Check the write rate in meshd_raft_applied_index, and `meshctl history` for frequent changes. Reduce them or use faster CPUs. More servers do not help."
      - alert: MeshStateDamaged
        expr: meshd_raft_log_damaged == 1 or meshd_raft_state_damaged == 1 or meshd_raft_tables_damaged == 1 or meshd_raft_states_differ > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }}: corrupt data on disk was not repaired automatically"
          action: "Run `meshctl cluster status` to identify the server and the problem. Check its disk, then see `meshctl cluster replace --help`."
      - alert: MeshKeysNearlyFull
        expr: meshd_kv_bytes > 0.9 * meshd_kv_bytes_max
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: the KV store is nearly full at {{ $value | humanize1024 }}B"
          action: "Delete keys with `meshctl kv delete`, or raise limits.kv_mib (docs/reference/limits.md)."
      - alert: MeshSnapshotFails
        expr: increase(meshd_snapshot_failures_total[1d]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: an automatic snapshot failed"
          action: "Check the server log for the cause. Run `meshctl snapshot save FILE` to take a snapshot now."
      - alert: MeshReapingPaused
        expr: max by (job) (meshd_reaping_paused) == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Most hosts are unreachable, so the leader does not reap them"
          action: "Run `meshctl members`. Restore the network of the failed hosts, or run `meshctl cluster remove NODE` for those that are permanently gone."
      - alert: MeshJoinTokenEnds
        expr: max by (job) (meshd_join_tokens_ending) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} join token(s) in use are at or near their expiry or last use"
          action: "Run `meshctl problems` as root on a server to see each token and the command that replaces it."

  - name: meshd-hosts
    rules:
      - alert: MeshAgentDown
        expr: up{job="meshd"} == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }}: the agent does not respond"
          action: "Run `systemctl status meshd`, then `meshctl doctor`, on the host."
      - alert: MeshCertificateEnds
        expr: >-  # a shorter LeafCertTTL scales both thresholds
          (meshd_certificate_expires_seconds - time()) / 86400 < 4
          unless (meshd_certificate_expires_seconds - time()) / (meshd_certificate_expires_seconds - meshd_certificate_valid_from_seconds) > 4 / 7
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: the certificate of {{ or $labels.service \"the node\" }} expires in {{ $value | printf \"%.1f\" }} days and is not being renewed"
          action: "Renewal requires a reachable server. Run `meshctl doctor` on the host to find the cause."
      - alert: MeshCertificateEndsSoon
        expr: >-
          (meshd_certificate_expires_seconds - time()) / 3600 < 24
          unless (meshd_certificate_expires_seconds - time()) / (meshd_certificate_expires_seconds - meshd_certificate_valid_from_seconds) > 1 / 7
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }}: the certificate of {{ or $labels.service \"the node\" }} expires in {{ $value | printf \"%.0f\" }} hours"
          action: "Connections to other hosts will fail when it expires. Run `meshctl doctor` on the host now."
      - alert: MeshAuthorityEnds
        expr: (min(meshd_ca_expires_seconds) - time()) / 86400 < 30
        labels: {severity: warning}
        annotations:
          summary: "The mesh CA expires in {{ $value | printf \"%.0f\" }} days, and all certificates with it"
          action: "Rotate the CA; see `meshctl ca rotate --help`."
      - alert: MeshIngressCertificateEnds
        expr: (meshd_proxy_tls_file_expires_seconds - time()) / 86400 < 14
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: {{ $labels.file }} expires in {{ $value | printf \"%.0f\" }} days"
          action: "Replace the certificate file. The agent reloads it within 10 s."
      - alert: MeshCatalogOld
        expr: time() - meshd_catalog_current_seconds > 300
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: the agent's catalog is {{ $value | humanizeDuration }} old"
          action: "The agent cannot reach a server. Run `meshctl doctor` on the host."
      - alert: MeshSettingsUnusable
        expr: meshd_proxy_binds_failed > 0 or meshd_proxy_tls_files_unusable > 0 or meshd_gossip_namesakes > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: an address, a certificate file or the node name is unusable"
          action: "Run `meshctl doctor` on the host to identify it."
      - alert: MeshDaemonCrashed
        expr: meshd_last_crash_seconds > 0 and time() - meshd_last_crash_seconds < 3600
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: the daemon crashed, which reset the host's connections"
          action: "Run `meshctl debug` on the host to collect the crash report and the log."
      - alert: MeshWorkDropped
        expr: sum by (job, instance) (rate(meshd_proxy_closed_total{reason="OVERLOADED"}[5m])) > 0 or sum by (job, instance) (rate(meshd_log_dropped_total[5m]) + rate(meshd_mesh_tls_handshakes_dropped_total[5m])) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: connections, handshakes or log lines are being dropped"
          action: "Look up the metric's limit in docs/reference/limits.md. The agent log names the service; other services are not affected."

  - name: meshd-services
    rules:
      # Servers up to 0.3.0 lack meshd_problems_silenced, and those up to 0.4.0 meshd_problems_info.
      # The places are not labels, so that a problem whose cause moves does not restart the five minutes.
      - alert: MeshProblem
        expr: max by (job, severity, kind) (meshd_problems - (meshd_problems_silenced or meshd_problems * 0)) > 0
        for: 5m
        annotations:
          summary: >-
            {{ if eq $labels.kind "errors" }}Calls are failing{{ else if eq $labels.kind "slow" }}Calls are slow
            {{- else if eq $labels.kind "check" }}Health checks are failing
            {{- else if eq $labels.kind "host" }}A host has a problem{{ else }}The cluster has a problem{{ end }}
            {{- $places := printf "group by (service, node) (meshd_problems_info{job=%q,severity=%q,kind=%q} == 1 unless meshd_problems_info{service='',node=''})" $labels.job $labels.severity $labels.kind | query | sortByLabel "node" | sortByLabel "service" }}
            {{- range $i, $place := $places }}{{ if lt $i 5 }}{{ if $i }}, {{ else }}: {{ end }}
            {{- with $place.Labels }}{{ if and .service .node }}{{ .service }} (node {{ .node }}){{ else }}{{ or .service .node }}{{ end }}{{ end }}
            {{- end }}{{ end }}{{ if gt (len $places) 5 }} and others{{ end }}
          action: "Run `meshctl problems` to see the cause, the evidence and the next step."
      # Agents up to 0.2.0 lack meshd_proxy_calls_total, so their HTTP statuses are used instead.
      - alert: MeshRequestsFail
        expr: |
          sum by (job, source, destination) (
            rate(meshd_proxy_calls_total{direction="outbound",result!="succeeded"}[5m])
            or (rate(meshd_proxy_http_requests_total{direction="outbound",code=~"0|5.."}[5m]) unless on (job, instance) meshd_proxy_calls_total)
          ) / sum by (job, source, destination) (
            rate(meshd_proxy_calls_total{direction="outbound"}[5m])
            or (rate(meshd_proxy_http_requests_total{direction="outbound"}[5m]) unless on (job, instance) meshd_proxy_calls_total)
          ) > 0.05
          and sum by (job, source, destination) (
            rate(meshd_proxy_calls_total{direction="outbound"}[5m])
            or (rate(meshd_proxy_http_requests_total{direction="outbound"}[5m]) unless on (job, instance) meshd_proxy_calls_total)
          ) > 0.1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value | humanizePercentage }} of calls from {{ $labels.source }} to {{ $labels.destination }} are failing"
          action: "Run `meshctl problems` to see the cause. On a host of {{ $labels.source }}, `meshctl explain {{ $labels.source }} {{ $labels.destination }}` shows the route."
      - alert: MeshNobodyAnswers
        expr: sum by (job, source, destination) (rate(meshd_proxy_closed_total{direction="outbound",reason=~"NO_HEALTHY_INSTANCE|SERVICE_NOT_LOADED|CONNECT_REFUSED|CONNECT_TIMEOUT|HOST_UNREACHABLE|HOST_TIMEOUT"}[5m])) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "Connections from {{ $labels.source }} to {{ $labels.destination }} cannot reach an instance"
          action: "Run `meshctl services show {{ $labels.destination }}` to check the instances and their health."
      - alert: MeshPeeringFailing
        expr: max by (job, peer) (meshd_peering_failing) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The services imported from {{ $labels.peer }} are not being updated"
          action: "Run `meshctl doctor` in both clusters. The link may be down, or the peer may have no leader or exceed its quota."
      - alert: MeshCallsDenied
        expr: |
          sum by (job, source, destination) (rate(meshd_proxy_closed_total{reason=~"DENIED_.*|CALLER_.*|NO_IDENTITY"}[15m])) > 0
          or sum by (job, source, destination) (rate(meshd_proxy_http_failures_total{reason=~"DENIED_.*|CALLER_.*|NO_IDENTITY"}[15m])) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Calls from {{ $labels.source }} to {{ $labels.destination }} are repeatedly denied"
          action: "If the calls are legitimate, run `meshctl intentions allow {{ $labels.source }} {{ $labels.destination }}`. Otherwise contact the owner of {{ $labels.source }}."
      - alert: MeshAddsTime
        expr: histogram_quantile(0.99, sum by (job, source, destination, le) (rate(meshd_proxy_http_time_seconds_bucket{part="mesh"}[10m]))) > 0.02
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The mesh adds {{ $value | humanizeDuration }} of p99 latency from {{ $labels.source }} to {{ $labels.destination }}"
          action: "Run `meshctl tax` on both hosts. The agents may be short of CPU (meshd_proxy_cpu_seconds_total), or may be opening a connection per request."
