# Alerts for meshd. severity: critical wants somebody now, warning within days.
groups:
  - name: meshd-servers
    rules:
      - alert: MeshNoLeader
        expr: sum by (job) (meshd_raft_leader) == 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: No server leads, so nothing can be written
          action: "Traffic goes on. `meshctl cluster status` on a server says who is missing: bring back more than half of the servers, or see `meshctl cluster recover --help`."
      - alert: MeshServerLost
        expr: min by (job, peer) (meshd_raft_peer_connected) == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "Server {{ $labels.peer }} cannot be reached by the others"
          action: "Start meshd-server there, or replace it: `meshctl cluster replace --help`. The next failure may cost the majority."
      - alert: MeshDiskFull
        expr: meshd_raft_disk_full == 1
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }}: the disk is full, and writes are refused"
          action: "Make room in /var/lib/meshd or what shares its disk; writes are back within a second."
      - alert: MeshDiskSlow
        expr: meshd_raft_disk_slow == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: the disk is too slow to lead with"
          action: "See meshd_raft_log_write_p99_seconds, and what else writes to that disk."
      - alert: MeshStateDamaged
        expr: meshd_raft_log_damaged == 1 or meshd_raft_state_damaged == 1 or meshd_raft_tables_damaged == 1 or meshd_raft_states_differ > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }}: damage on disk that has not healed by itself"
          action: "`meshctl cluster status` names the server and the damage; check its disk, then `meshctl cluster replace --help`."
      - alert: MeshKeysNearlyFull
        expr: meshd_kv_bytes > 0.9 * meshd_kv_bytes_max
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: keys take {{ $value | humanize1024 }}B, and more will soon be refused"
          action: "Delete keys (`meshctl kv`), or raise the limit (docs/reference/limits.md)."
      - alert: MeshSnapshotFails
        expr: increase(meshd_snapshot_failures_total[1d]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: the saved state could not be kept"
          action: "The server's log says why; `meshctl snapshot save FILE` makes one by hand."

  - name: meshd-hosts
    rules:
      - alert: MeshAgentDown
        expr: up{job="meshd"} == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }}: the agent does not answer"
          action: "On that host: `systemctl status meshd`, then `meshctl doctor`."
      - alert: MeshCertificateEnds
        expr: (meshd_certificate_expires_seconds - time()) / 86400 < 4
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: the certificate of {{ or $labels.service \"the node\" }} ends in {{ $value | printf \"%.1f\" }} days and is not renewed"
          action: "It is renewed daily where a server answers: `meshctl doctor` on that host says what is in the way."
      - alert: MeshCertificateEndsSoon
        expr: (meshd_certificate_expires_seconds - time()) / 3600 < 24
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }}: {{ or $labels.service \"the node\" }} talks to no other host in {{ $value | printf \"%.0f\" }} hours"
          action: "As MeshCertificateEnds, now."
      - alert: MeshAuthorityEnds
        expr: (min(meshd_ca_expires_seconds) - time()) / 86400 < 30
        labels: {severity: warning}
        annotations:
          summary: "The mesh's authority ends in {{ $value | printf \"%.0f\" }} days, and all certificates with it"
          action: "Replace it: `meshctl ca rotate --help`."
      - alert: MeshIngressCertificateEnds
        expr: (meshd_proxy_tls_file_expires_seconds - time()) / 86400 < 14
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: {{ $labels.file }} ends in {{ $value | printf \"%.0f\" }} days"
          action: "Put a new certificate into the file; the agent takes it up within 10 s."
      - alert: MeshCatalogOld
        expr: time() - meshd_catalog_current_seconds > 300
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: the agent works by a catalog of {{ $value | humanizeDuration }} ago"
          action: "It reaches no server: `meshctl doctor` on that host."
      - alert: MeshSettingsUnusable
        expr: meshd_proxy_binds_failed > 0 or meshd_proxy_tls_files_unusable > 0 or meshd_gossip_namesakes > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: an address, a certificate file or the node's name cannot be used"
          action: "`meshctl doctor` on that host names it."
      - alert: MeshWorkDropped
        expr: sum by (job, instance) (rate(meshd_proxy_closed_total{reason="OVERLOADED"}[5m])) > 0 or sum by (job, instance) (rate(meshd_log_dropped_total[5m]) + rate(meshd_mesh_tls_handshakes_dropped_total[5m])) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: connections, handshakes or log lines are dropped"
          action: "docs/reference/limits.md says which limit each metric counts; the log names the service, and its neighbours are not concerned."

  - name: meshd-services
    rules:
      - alert: MeshRequestsFail
        expr: |
          sum by (job, source, destination) (rate(meshd_proxy_http_requests_total{direction="outbound",code=~"0|5.."}[5m]))
            / sum by (job, source, destination) (rate(meshd_proxy_http_requests_total{direction="outbound"}[5m])) > 0.05
          and sum by (job, source, destination) (rate(meshd_proxy_http_requests_total{direction="outbound"}[5m])) > 0.1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value | humanizePercentage }} of the requests of {{ $labels.source }} to {{ $labels.destination }} fail"
          action: "On a host of {{ $labels.source }}: `meshctl tap --to {{ $labels.destination }} --status 5xx` shows them, `meshctl explain {{ $labels.source }} {{ $labels.destination }}` the way they go."
      - alert: MeshNobodyAnswers
        expr: sum by (job, source, destination) (rate(meshd_proxy_closed_total{direction="outbound",reason=~"NO_HEALTHY_INSTANCE|CONNECT_REFUSED|CONNECT_TIMEOUT|HOST_UNREACHABLE|HOST_TIMEOUT"}[5m])) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "Connections of {{ $labels.source }} to {{ $labels.destination }} reach no instance"
          action: "`meshctl services show {{ $labels.destination }}` has the instances and their checks."
      - alert: MeshCallsDenied
        expr: |
          sum by (job, source, destination) (rate(meshd_proxy_closed_total{reason=~"DENIED_.*|CALLER_.*|NO_IDENTITY"}[15m])) > 0
          or sum by (job, source, destination) (rate(meshd_proxy_http_failures_total{reason=~"DENIED_.*|CALLER_.*|NO_IDENTITY"}[15m])) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.source }} goes on calling {{ $labels.destination }}, which it may not"
          action: "If it should: `meshctl intentions allow {{ $labels.source }} {{ $labels.destination }}`; else ask who runs {{ $labels.source }}."
      - alert: MeshAddsTime
        expr: histogram_quantile(0.99, sum by (job, source, destination, le) (rate(meshd_proxy_http_time_seconds_bucket{part="mesh"}[10m]))) > 0.02
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The mesh adds {{ $value | humanizeDuration }} to one in a hundred requests of {{ $labels.source }} to {{ $labels.destination }}"
          action: "`meshctl tax` on both hosts; the agents may lack CPU (meshd_proxy_cpu_seconds_total), or make a connection for each request."
