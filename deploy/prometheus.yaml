# Scrapes the pods of kubernetes.yaml, and loads the alert rules. Add these entries to your own configuration.
rule_files: [alerts.yaml]

scrape_configs:
  # The alert rules expect this name.
  - job_name: wingbeat
    scrape_interval: 15s
    kubernetes_sd_configs:
      - role: pod
        # Each cluster of nodes needs a job of its own.
        namespaces: { names: [default] }
    relabel_configs:
      - action: keep
        source_labels: [__meta_kubernetes_pod_label_app_kubernetes_io_name, __meta_kubernetes_pod_container_port_name]
        regex: wingbeat;metrics
      - action: drop
        source_labels: [__meta_kubernetes_pod_phase]
        regex: Succeeded|Failed
      - source_labels: [__meta_kubernetes_pod_name]
        target_label: instance
