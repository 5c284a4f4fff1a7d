# What Prometheus needs to watch a cluster. Add the entries of both lists to your own prometheus.yml, which also says
# where alerts go. The hosts are those of the six-machine plan.
# By default the daemons answer to their own host only: say http = "0.0.0.0:9425" and so on in varve.toml.
rule_files:
  - varve-rules.yml
scrape_configs:
  - job_name: varve # one name for each cluster
    # The alerts count on these, whatever your defaults are.
    scrape_interval: 10s
    scrape_timeout: 8s
    static_configs:
      - targets: [master1:9425, master2:9425]
        labels: {role: master}
      - targets: [metalogger:9427]
        labels: {role: metalogger}
      - targets: [chunk1:9428, chunk2:9428]
        labels: {role: chunkserver}
      # A mount answers when mount.http is set, and each further one of a host with its option http.
      # - targets: [client:9429, client:9430]
      #   labels: {role: mount}
