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
      - record: vhost:hubex_delivery_seconds:p99_5m
        expr: histogram_quantile(0.99, sum by (vhost, le) (rate(hubex_delivery_seconds_bucket[5m])))
      - record: vhost:hubex_confirm_seconds:p99_5m
        expr: histogram_quantile(0.99, sum by (vhost, le) (rate(hubex_confirm_seconds_bucket[5m])))

  - name: hub-depths
    rules:
      - record: queue:messages_ready:max
        # What a stream holds waits for nobody.
        expr: |
          max by (vhost, queue) (rabbitmq_detailed_queue_messages_ready{
            queue=~"(hub|dispatch)[.].+", queue!~"hub[.](directory|cases|events)"})
      - record: queue:consumers:max
        expr: max by (vhost, queue) (rabbitmq_detailed_queue_consumers{queue=~"(hub|dispatch)[.].+"})
      - record: inbox:messages:max
        expr: |
          max by (vhost, queue) (rabbitmq_detailed_queue_messages{
            queue=~".+[.](message|ack|info)", queue!~"(hub|dispatch)[.].*"})
      - record: inbox:consumers:max
        expr: |
          max by (vhost, queue) (rabbitmq_detailed_queue_consumers{
            queue=~".+[.](message|ack|info)", queue!~"(hub|dispatch)[.].*"})
