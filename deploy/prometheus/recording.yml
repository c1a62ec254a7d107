# What alerts and dashboards share. A quorum queue is told of by its leader's node; `max` is right while it moves.
groups:
  - name: hub-traffic
    rules:
      - record: vhost:hubex_received:rate5m
        expr: sum by (vhost) (rate(hubex_messages_received_total[5m]))
      - record: vhost:hubex_forwarded:rate5m
        expr: sum by (vhost) (rate(hubex_messages_forwarded_total[5m]))
      # Of what was sent. A dead letter (500) comes in a second time, and is its recipient's doing.
      - record: vhost:hubex_refused:ratio15m
        expr: |
          sum by (vhost) (rate(hubex_messages_refused_total{code!="500"}[15m]))
          / (sum by (vhost) (rate(hubex_messages_received_total[15m]))
            - sum by (vhost) (rate(hubex_messages_refused_total{code="500"}[15m])))
      # The range holds three scrapes, so that a flood shows at once and a single burst is soon forgotten.
      - record: sender:hubex_messages:rate45s
        expr: sum by (vhost, sender, party, traffic) (rate(hubex_sender_messages_total{outcome!="dead_letter"}[45s]))
      - record: flood:hubex_flooding:max
        expr: max by (vhost, sender, party, queue) (hubex_flooding)
      - record: quota:hubex_used_ratio:max
        expr: max by (vhost, sender, party, queue) (hubex_quota_used_ratio)
      # Without test clients and blocked ones, at either end. `last_over_time` bridges a restart of the workers.
      - record: quota:hubex_used_unmuted:max1m
        expr: |
          max by (vhost, sender, party, queue) (max_over_time(hubex_quota_used_ratio[1m]))
          unless on (sender) last_over_time(hubex_muted[5m]) > 0
          unless on (queue) label_replace(last_over_time(hubex_muted[5m]) > 0, "queue", "$1", "name", "(.+)")
      - record: vhost:hubex_delivery_seconds:p99_5m
        expr: histogram_quantile(0.99, sum by (vhost, le) (rate(hubex_delivery_seconds_bucket[5m])))
      - record: vhost:hubex_confirm_seconds:p99_5m
        expr: histogram_quantile(0.99, sum by (vhost, le) (rate(hubex_confirm_seconds_bucket[5m])))

  - name: hub-depths
    rules:
      - record: queue:messages_ready:max
        # What a stream or its copy holds waits for nobody.
        expr: |
          max by (vhost, queue) (rabbitmq_detailed_queue_messages_ready{
            queue=~"(hub|dispatch)[.].+", queue!~"hub[.](directory|cases|events|history|sandbox)([.].+)?"})
      - record: queue:consumers:max
        expr: max by (vhost, queue) (rabbitmq_detailed_queue_consumers{queue=~"(hub|dispatch)[.].+"})
      # The dispatch queues without a consumer, except those of test clients and blocked ones.
      - record: dispatch:consumers_unmuted:zero
        expr: |
          queue:consumers:max{queue=~"dispatch[.].+"} == 0
          unless on (queue) label_replace(last_over_time(hubex_muted[5m]) > 0, "queue", "dispatch.$1", "sender", "(.+)")
      - record: inbox:messages:max
        expr: |
          max by (vhost, queue) (rabbitmq_detailed_queue_messages{
            queue=~".+[.](message|ack|info)", queue!~"(hub|dispatch)[.].*"})
      - record: inbox:consumers:max
        expr: |
          max by (vhost, queue) (rabbitmq_detailed_queue_consumers{
            queue=~".+[.](message|ack|info)", queue!~"(hub|dispatch)[.].*"})
